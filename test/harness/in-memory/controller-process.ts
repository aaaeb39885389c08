/** Wires a coordinator and controller to shared watches, like src/server/parts.ts. */
import type { FencedResource } from "../../../src/api/crds/fenced-resource.ts";
import type { FencedSequence } from "../../../src/api/crds/fenced-sequence.ts";
import type { LeaseObject } from "../../../src/api/kubernetes/lease.ts";
import { leaderLease, resourceLabel, systemNamespace } from "../../../src/api/names.ts";
import { resourceSpec } from "../../../src/api/crds/resource-spec.ts";
import type { Boundaries } from "../../../src/boundary/access.ts";
import { type Controller, makeController } from "../../../src/controller/resource/controller.ts";
import { makeLeaseCache } from "../../../src/coordinator/lease-cache.ts";
import { type CoordinatorOptions, makeCoordinator } from "../../../src/coordinator/coordinator.ts";
import type { CoordinatorDeps } from "../../../src/coordinator/deps.ts";
import { makePeerWaiters } from "../../../src/coordinator/waiting/peer-waiters.ts";
import { makeStateReader } from "../../../src/coordinator/resources.ts";
import { makeWaiterStatus } from "../../../src/coordinator/waiting/waiter-status.ts";
import { makeWaitingEvents } from "../../../src/coordinator/waiting/events.ts";
import type { ResourceSpec } from "../../../src/core/resource.ts";
import { makeKubeClient } from "../../../src/kube/client.ts";
import type { EventRecorder } from "../../../src/kube/events.ts";
import { fencedResourceKind, fencedSequenceKind, leaseKind } from "../../../src/kube/kinds.ts";
import { makeElection } from "../../../src/kube/leader.ts";
import { keyOf, makeLeases } from "../../../src/kube/leases.ts";
import { makeOutageDetector } from "../../../src/kube/outages.ts";
import { makeReflector } from "../../../src/kube/reflector.ts";
import type { Transport } from "../../../src/kube/types.ts";
import type { Clock, Random } from "../../../src/runtime/clock.ts";
import { silentLogger } from "../../../src/runtime/logger.ts";
import { makeMetrics } from "../../../src/runtime/metrics.ts";
import type { DatabaseStore } from "../../../src/token-store/port.ts";
import { withRecordedLimit } from "../../../src/token-store/recorded-limit.ts";
import { makeStatusStore } from "../../../src/token-store/status.ts";

export interface ProcessOptions {
  name: string;
  transport: Transport;
  clock: Clock;
  random: Random;
  issuer: string;
  boundaries: Boundaries;
  /** Runs while leading, and calls `changed` for each resource whose boundary state changed. */
  watch?: (changed: Controller["boundaryChanged"], signal: AbortSignal) => Promise<void>;
  events: Pick<EventRecorder, "record">;
  /** `elected` uses leader election. `always` skips it, to simulate two concurrent leaders. */
  leads: "elected" | "always" | "never";
  /** Reserves without the watch cache, as if it lagged. Otherwise reservations would rarely conflict. */
  hasStaleSequences?: boolean;
  /** The installation's database. */
  database?: DatabaseStore | undefined;
  limits?: CoordinatorOptions["limits"];
}

export const startProcess = (options: ProcessOptions) => {
  const { name, transport, clock, random, issuer, boundaries, events, leads, limits } = options;
  const log = silentLogger;
  const metrics = makeMetrics({ perResource: false });
  const client = makeKubeClient(transport);
  const outages = makeOutageDetector({ client, namespace: systemNamespace, clock, log });
  const cache = makeLeaseCache(clock, outages);
  const watched = { transport, clock, random, log, sharesParts: true };
  const resources = makeReflector<FencedResource>({
    ...watched,
    kind: fencedResourceKind,
    onChange(change) {
      const { object } = change;
      outages.track(change);
      peers.update(keyOf(object.metadata));
      controller.changed(keyOf(object.metadata));
    },
  });
  const sequences = makeReflector<FencedSequence>({
    ...watched,
    kind: fencedSequenceKind,
    onChange({ object }) {
      const [namespace = "", name = ""] = object.spec.resource.split("/");
      controller.changed(keyOf({ namespace, name }));
    },
  });
  const leases = makeReflector<LeaseObject>({
    ...watched,
    kind: leaseKind,
    labelSelector: resourceLabel,
    onChange(change) {
      const stored = cache.watched(change);
      if (stored === undefined) return;
      const { lock, lease } = stored;
      if (lock.key !== undefined) return controller.keyChanged(lock, lease.view, change);
      peers.update(keyOf(lock));
      controller.changed(keyOf(lock));
    },
    onInterrupted: () => cache.interrupted(),
    onOpened: () => cache.opened(),
    onResumed: () => cache.resumed(),
    onRegressed() {
      cache.regressed();
      controller.regressed();
    },
  });
  cache.watch.attach(undefined, leases);
  const store = makeStatusStore({
    client,
    issuer,
    clock,
    random,
    ...(!options.hasStaleSequences && { watched: sequences }),
  });
  const postgres = options.database && withRecordedLimit(options.database, { client, issuer, log });
  const storeOf = (spec: Pick<ResourceSpec, "store">) => (spec.store === "Status" ? store : postgres);
  const shared = { leases: makeLeases(client), outages, storeOf, boundaries, clock, random, log, metrics };
  const controller = makeController({
    ...shared,
    client,
    events,
    issuer,
    caches: { resources, leases, sequences },
  });
  const mirror = makeWaiterStatus({ client, clock, random, log, replica: name });
  const reading: CoordinatorDeps = {
    ...shared,
    resources: {
      cached(resource) {
        const found = resources.get(resource);
        return found === undefined ? undefined : resourceSpec(found);
      },
      async fresh(resource, signal) {
        const found = await client.get(fencedResourceKind, resource, signal);
        return found.outcome === "found" ? resourceSpec(found.object) : undefined;
      },
    },
    cache,
  };
  const peers = makePeerWaiters({ replica: name, clock, cache, resources });
  const coordinator = makeCoordinator(reading, {
    ...(limits !== undefined && { limits }),
    peers,
    onWaiting: mirror.note,
    onWait: makeWaitingEvents({ events, resources }),
  });
  const reflectors = [resources, leases, sequences];
  const watches = new AbortController();
  const running = reflectors.map((reflector) => reflector.start(watches.signal));
  const healthy = () => reflectors.every((reflector) => reflector.healthy());
  running.push(outages.run(healthy, watches.signal));
  const candidacy = new AbortController();
  const lead = async (signal: AbortSignal) => {
    await Promise.all([
      controller.run(signal),
      options.watch?.((resource) => controller.boundaryChanged(resource), signal),
    ]);
  };
  const ref = { namespace: systemNamespace, name: leaderLease };
  const election = makeElection({
    client,
    ref,
    outages,
    identity: `${name}/${random.uuid()}`,
    lead,
    clock,
    random,
    log,
  });
  const candidate =
    leads === "never"
      ? Promise.resolve()
      : leads === "always"
        ? lead(candidacy.signal)
        : election.run(candidacy.signal);

  return {
    coordinator,
    state: makeStateReader(
      { client, watched: resources, namespaces: undefined },
      { cache, clock, coordinator },
    ),
    /** The coordinator's dependencies. */
    reading,
    cache,
    outages,
    metrics,
    /** Settled once the process may serve. */
    ready: Promise.all(reflectors.map((reflector) => reflector.synced())),
    healthy,
    isLeader: () => leads === "always" || election.isLeader(),
    /** Shuts down gracefully, as on SIGTERM. */
    async stop() {
      coordinator.drain();
      await clock.sleep(5_000);
      candidacy.abort(new Error("the process is ending"));
      await candidate;
      const limit = new AbortController();
      const cancel = clock.timer(2_000, () => limit.abort());
      await mirror.clear(limit.signal);
      cancel();
      watches.abort(new Error("the process is ending"));
      await Promise.all(running);
    },
  };
};

export type Process = ReturnType<typeof startProcess>;
