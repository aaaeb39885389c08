/**
 * The FencedResource controller. Only the leader reconciles.
 *
 * | event | leader | standby |
 * | --- | --- | --- |
 * | an object changed | records it and reconciles | records it |
 * | the API server was restored | records it and reconciles all resources | records it |
 * | shutdown or loss of leadership | aborts running reconciles and stops writing | no action |
 */
import { once } from "node:events";
import { resourceSpec } from "../../api/crds/resource-spec.ts";
import type { LeaseObject } from "../../api/kubernetes/lease.ts";
import type { LeaseView } from "../../core/lease.ts";
import { laneOf } from "../../core/resource.ts";
import type { Change } from "../../kube/cache.ts";
import { keyOf, type LockName } from "../../kube/leases.ts";
import { makeQueue, type Queue, type Reconciled } from "../../kube/work-queue.ts";
import type { ExternalWait } from "../../runtime/external-wait.ts";
import { withStoreWait } from "../../token-store/external-wait.ts";
import { cachedLease, type ControllerDeps } from "./context.ts";
import { makeHistoryWriter } from "./history-writer.ts";
import { startKeyCleanup } from "./key-cleanup.ts";
import { findKeyEnd } from "./key-history.ts";
import { makeLaneOutages } from "./lane-outages.ts";
import { observeLease } from "./lease.ts";
import { afterDeletion, makeMemory, type ResourceMemory } from "./memory/resource.ts";
import { reconcileResource } from "./reconcile.ts";
import { prepareStandbys } from "./sequence-standby.ts";

export interface Controller {
  /** Reconciles until `signal` is aborted. Resolves once running reconciles have ended, and writes nothing afterwards. */
  run(signal: AbortSignal): Promise<void>;
  /** Call on every replica when a resource, its Lease or its sequence changes or is deleted. */
  changed(resource: `${string}/${string}`): void;
  /** Call on every replica for each version of the Lease of a key. Only the key's history causes a reconcile. */
  keyChanged(lock: LockName, lease: LeaseView, change: Change<LeaseObject>): void;
  /** Triggers an immediate boundary check. Safe to call on a standby. */
  boundaryChanged(resource: `${string}/${string}`): void;
  /** Whether the last check of the resource's boundary found it unusable. */
  isBoundaryFailing(resource: `${string}/${string}`): boolean;
  /** The installation's database accepts writes again: sequences and boundaries in it may need reopening. */
  databaseRecovered(): void;
  /** Call on every replica when an API server restore is detected. */
  regressed(): void;
}

/** Workers, and reconciles in progress per lane. A worker spends most of its time waiting for the API server. */
const concurrency = 16;

export const makeController = (deps: ControllerDeps): Controller => {
  const { caches, clock, random, log, metrics } = deps;
  const memories = new Map<string, ResourceMemory>();
  const saveHistory = deps.saveHistory && makeHistoryWriter(deps.saveHistory);
  const outages = makeLaneOutages(clock);
  let restores = 0;
  let queue: Queue | undefined;
  let keyCleanup: ReturnType<typeof startKeyCleanup> | undefined;

  const getMemory = (key: string): ResourceMemory => {
    const known = memories.get(key) ?? makeMemory();
    memories.set(key, known);
    return known;
  };

  const forget = (key: string): void => {
    const memory = memories.get(key);
    if (memory === undefined) return;
    memories.delete(key);
    metrics.reconciliationPending.dec(memory.effects.unknown);
    const kept = afterDeletion(memory, restores);
    if (kept !== undefined) memories.set(key, kept);
    for (const kind of ["granted", "ceiling", "mark"]) metrics.resourceToken?.remove({ resource: key, kind });
  };

  const find = (key: string) => {
    const [namespace, name = ""] = key.split("/");
    const object = caches.resources.get({ namespace, name });
    return object === undefined || object.metadata.deletionTimestamp !== undefined ? undefined : object;
  };

  const reconcile = async (key: string, signal: AbortSignal, wait: ExternalWait): Promise<Reconciled> => {
    const seen = find(key);
    if (seen === undefined) {
      forget(key);
      return {};
    }
    const memory = getMemory(key);
    const object = memory.status.latest(seen);
    const own = { ...withStoreWait(deps, wait), saveHistory };
    const resource = resourceSpec(object);
    return reconcileResource({ deps: own, object, resource, restores, signal, wait, outages }, memory);
  };

  const findLane = (key: string): string => {
    const object = find(key);
    return object === undefined ? "" : laneOf(resourceSpec(object));
  };

  return {
    changed(key) {
      const object = find(key);
      if (object === undefined) forget(key);
      else {
        const resource = resourceSpec(object);
        if (resource.keys !== undefined) keyCleanup?.track(resource);
        const lease = cachedLease(caches, resource);
        const memory = getMemory(key);
        if (lease !== undefined) observeLease({ deps, object }, memory, lease);
        if (!memory.settled.recordChange(lease?.view, clock.mono())) return;
      }
      queue?.add(key);
    },

    keyChanged(lock, lease, change) {
      keyCleanup?.track(lock);
      const memory = memories.get(keyOf(lock));
      if (memory === undefined) return;
      memory.lease.recordCeiling(lease);
      const end = findKeyEnd(deps, lock, lease, change);
      if (end !== undefined) memory.keyEnds.add(end);
      else if (!memory.keyEnds.recordSuccessor(lock.key ?? "", lease)) return;
      queue?.add(keyOf(lock));
    },

    boundaryChanged(key) {
      if (find(key) === undefined) return;
      outages.reset(findLane(key));
      getMemory(key).boundary.requestCheck();
      queue?.add(key);
    },

    isBoundaryFailing: (key) => typeof memories.get(key)?.boundary.lastCheck?.findings === "object",

    databaseRecovered() {
      for (const [key, memory] of memories) {
        outages.reset(findLane(key));
        memory.sequence.invalidate();
        memory.boundary.requestCheck();
        queue?.add(key);
      }
    },

    regressed() {
      restores += 1;
      for (const memory of memories.values()) memory.status.dropWritten();
      for (const key of memories.keys()) queue?.add(key);
    },

    async run(signal) {
      if (signal.aborted) return;
      const ended = once(signal, "abort");
      await Promise.race([Promise.all(Object.values(caches).map((cache) => cache.synced())), ended]);
      if (signal.aborted) return;
      const working = makeQueue({
        name: "fencedresources",
        reconcile: (key, _, wait) => reconcile(key, signal, wait),
        concurrency,
        laneOf: findLane,
        clock,
        random,
        log,
        metrics,
        duration: metrics.reconcileDuration,
      });
      queue = working;
      for (const { metadata } of caches.resources.list())
        working.add(`${metadata.namespace}/${metadata.name}`);
      const cleaning = startKeyCleanup(deps, signal);
      keyCleanup = cleaning;
      const onPrepared = (key: string) => {
        getMemory(key).sequence.recordStandby();
        working.add(key);
      };
      await Promise.all([ended, prepareStandbys(deps, onPrepared, signal)]);
      keyCleanup = undefined;
      queue = undefined;
      await Promise.all([working.drain(signal), cleaning.drain()]);
      // The next leader exports this gauge.
      for (const memory of memories.values()) memory.effects.reset();
      metrics.reconciliationPending.set(0);
    },
  };
};
