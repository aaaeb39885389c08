/** The watches that coordinator and controller share: FencedResources, their sequences and their Leases. */
import type { ControllerConfig } from "../api/config/controller.ts";
import type { FencedResource } from "../api/crds/fenced-resource.ts";
import type { FencedSequence } from "../api/crds/fenced-sequence.ts";
import type { LeaseObject } from "../api/kubernetes/lease.ts";
import { resourceLabel } from "../api/names.ts";
import type { LeaseCache } from "../coordinator/lease-cache.ts";
import type { LeaseView } from "../core/lease.ts";
import type { Change } from "../kube/cache.ts";
import { fencedResourceKind, fencedSequenceKind, leaseKind } from "../kube/kinds.ts";
import { keyOf, type LockName } from "../kube/leases.ts";
import type { OutageDetector } from "../kube/outages.ts";
import { makeReflector } from "../kube/reflector.ts";
import { watchIn, watchKind } from "../kube/scoped.ts";
import type { Transport } from "../kube/types.ts";
import type { RuntimeDeps } from "../runtime/deps.ts";
import type { Metrics } from "../runtime/metrics.ts";

export interface WatchDeps extends RuntimeDeps {
  config: ControllerConfig;
  metrics: Metrics;
  transport: Transport;
}

interface Listeners {
  /** A resource, its Lease or its sequence changed. */
  changed(resource: `${string}/${string}`): void;
  /** The Lease of a resource or key changed. */
  leaseChanged(lock: LockName, lease: LeaseView): void;
  /** The Lease of a key changed. */
  keyChanged(lock: LockName, lease: LeaseView, change: Change<LeaseObject>): void;
  /** There is a FencedResource in this namespace. */
  inNamespace(namespace: string): void;
  /** The API server was restored to an earlier state. */
  regressed(): void;
}

export const makeWatches = (
  { config, transport, clock, random, log, metrics }: WatchDeps,
  { cache, outages }: { cache: LeaseCache; outages: Pick<OutageDetector, "track"> },
  on: Listeners,
) => {
  const watched = { transport, clock, random, log, sharesParts: true };
  const resources = watchKind<FencedResource>(watched, config.watchNamespaces, {
    sharesParts: true,
    kind: fencedResourceKind,
    onChange(change) {
      const { object } = change;
      outages.track(change);
      on.changed(keyOf(object.metadata));
      on.inNamespace(object.metadata.namespace ?? "");
    },
  });
  const sequences = makeReflector<FencedSequence>({
    ...watched,
    kind: fencedSequenceKind,
    onChange({ object }) {
      const [namespace = "", name = ""] = object.spec.resource.split("/");
      on.changed(keyOf({ namespace, name }));
    },
  });
  const leases = watchIn(config.watchNamespaces, (namespace) => {
    const reflector = makeReflector<LeaseObject>({
      ...watched,
      namespace,
      kind: leaseKind,
      labelSelector: resourceLabel,
      onChange(change) {
        const stored = cache.watched(change);
        if (stored === undefined) return;
        const { lock, lease } = stored;
        on.leaseChanged(lock, lease.view);
        if (lock.key === undefined) on.changed(keyOf(lock));
        else on.keyChanged(lock, lease.view, change);
      },
      onInterrupted() {
        metrics.watchRestartsTotal.inc();
        cache.interrupted(namespace);
      },
      onOpened: () => cache.opened(namespace),
      onResumed: () => cache.resumed(namespace),
      onRegressed() {
        cache.regressed(namespace);
        on.regressed();
      },
    });
    cache.watch.attach(namespace, reflector);
    return reflector;
  });
  return { resources, sequences, leases };
};

export type Watches = ReturnType<typeof makeWatches>;
