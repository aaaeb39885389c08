/**
 * Replaces uncached reads by the order of the watch. All Leases of a namespace share one watch, so once it has delivered
 * a version of one Lease, it has delivered every earlier change of the others. The Lease cache cannot serve this
 * purpose, because it also stores the responses of writes.
 */
import { EventEmitter } from "node:events";
import type { LeaseView } from "../core/lease.ts";
import { lockId, type LockName } from "../kube/leases.ts";
import type { Reflector } from "../kube/reflector.ts";
import type { Clock } from "../runtime/clock.ts";

/** After this long, an uncached read is faster than the watch. */
const maxWaitMs = 250;

/** Resource versions are decimal and grow within one history of etcd (KEP-5504). */
export const newer = (a: string, b: string): boolean => BigInt(a) > BigInt(b);

type LeaseWatch = Pick<Reflector<never>, "expectEvent" | "reportRestore">;

export const makeWatchOrder = (clock: Pick<Clock, "timer">) => {
  const versions = new Map<string, LeaseView>();
  const deliveries = new EventEmitter().setMaxListeners(0);
  const watches = new Map<string | undefined, LeaseWatch>();
  /** Namespaces whose watch has delivered nothing since a wait timed out. */
  const stalled = new Set<string>();
  const confirmed = new Map<string | undefined, Set<string>>();
  /** The version for which a restore was last reported. */
  let undone: { id: string; resourceVersion: string; isListedAgain: boolean } | undefined;

  const watchOf = (namespace: string) => watches.get(namespace) ?? watches.get(undefined);
  const expectEvent = (namespace: string): void => watchOf(namespace)?.expectEvent();

  const isDelivered = (id: string, { uid, resourceVersion }: LeaseView): boolean => {
    const last = versions.get(id);
    return last?.uid === uid && !newer(resourceVersion, last.resourceVersion);
  };

  return {
    /** The last version that the watch delivered. */
    get: (lock: LockName): LeaseView | undefined => versions.get(lockId(lock)),

    /** `view` is undefined for a deletion. */
    watched(lock: LockName, view: LeaseView | undefined): void {
      const id = lockId(lock);
      if (view === undefined) versions.delete(id);
      else versions.set(id, view);
      if (undone?.id === id) undone.isListedAgain = view?.resourceVersion === undone.resourceVersion;
      stalled.delete(lock.namespace);
      deliveries.emit(id);
    },

    /** Call for each new connection of a watch. `namespace` is undefined for a cluster-wide one. */
    opened: (namespace: string | undefined): void => void confirmed.set(namespace, new Set()),

    /**
     * The locks for which an uncached read has confirmed the watch's version during its current connection. A watch that
     * continues after an unnoticed restore of etcd keeps versions that no longer exist, but it must connect again first.
     */
    confirmedIn: (namespace: string): Set<string> =>
      confirmed.get(namespace) ?? confirmed.get(undefined) ?? new Set(),

    clear(matches: (lockId: string) => boolean): void {
      for (const id of versions.keys()) if (matches(id)) versions.delete(id);
    },

    /** Reports that a write in this namespace has completed, and that its event has not arrived. */
    expectEvent,
    /** Has the watch deliver every Lease again, because a restore has undone this version. */
    reportRestore(lock: LockName, { resourceVersion }: LeaseView): void {
      // An API server that was not restarted keeps listing the old state, and every read would cause another list.
      if (undone?.isListedAgain === true) return;
      undone = { id: lockId(lock), resourceVersion, isListedAgain: false };
      watchOf(lock.namespace)?.reportRestore();
    },
    /** `namespace` is undefined for a cluster-wide watch. */
    attach: (namespace: string | undefined, watch: LeaseWatch): void => void watches.set(namespace, watch),

    /** Resolves with true once the watch has delivered this version or a later one, and with false if it is late. */
    async hasDelivered(lock: LockName, view: LeaseView): Promise<boolean> {
      const id = lockId(lock);
      if (isDelivered(id, view)) return true;
      expectEvent(lock.namespace);
      if (stalled.has(lock.namespace)) return false;
      const result = Promise.withResolvers<boolean>();
      const check = (): void => {
        if (isDelivered(id, view)) result.resolve(true);
      };
      const cancel = clock.timer(maxWaitMs, () => {
        stalled.add(lock.namespace);
        result.resolve(false);
      });
      deliveries.on(id, check);
      return result.promise.finally(() => {
        cancel();
        deliveries.off(id, check);
      });
    },
  };
};

export type WatchOrder = ReturnType<typeof makeWatchOrder>;
