/** What a replica knows about heartbeats: when each was renewed, and which keys are bound to it. */
import { resourceLabel } from "../../api/names.ts";
import { elapsed, type MonoTime } from "../../core/time.ts";
import type { Heartbeat } from "../../kube/heartbeats.ts";
import type { LockName } from "../../kube/leases.ts";
import type { Clock } from "../../runtime/clock.ts";
import { type BoundKey, makeBoundKeys } from "./bound-keys.ts";
import { makeHeartbeatObservations, type ObservedHeartbeat } from "./observations.ts";

interface HeartbeatCacheDeps {
  clock: Clock;
  /** The current uninterrupted period of the watch. */
  epoch: () => number;
  /** Wakes the waiters for a key. */
  wake: (lock: LockName) => void;
}

export const makeHeartbeatCache = ({ clock, epoch, wake }: HeartbeatCacheDeps) => {
  const observations = makeHeartbeatObservations(clock);
  const keys = makeBoundKeys();
  /** The UIDs that exist according to the watch. */
  const delivered = new Set<string>();
  /** The heartbeats that only a response has shown, with the time of the first one. */
  const undelivered = new Map<string, { namespace: string; since: MonoTime }>();

  const put = (heartbeat: Heartbeat): void => {
    const { uid, namespace = "", labels } = heartbeat.object.metadata;
    observations.put(heartbeat, epoch());
    // The watch never delivers a heartbeat that has lost its label.
    if (labels?.[resourceLabel] !== undefined && !delivered.has(uid) && !undelivered.has(uid))
      undelivered.set(uid, { namespace, since: clock.mono() });
  };

  const markEnded = (last: Heartbeat): void => {
    observations.markEnded(last, epoch());
    // A waiter that found the heartbeat missing no longer has to wait another duration.
    for (const { lock } of keys.list(last.view.uid)) wake(lock);
  };

  return {
    get: observations.get,
    named: observations.named,
    count: observations.count,
    clear: observations.clear,
    keys: keys.list,
    isKeyWatched: (leaseUid: string): boolean => keys.heartbeatOf(leaseUid) !== undefined,
    onDelivered: keys.onDelivered,
    put,
    markEnded,
    isGone: (observed: ObservedHeartbeat | undefined): boolean => observed?.goneInEpoch === epoch(),

    /** Stores the result of reading the heartbeat with this UID by its name. */
    putRead(uid: string, found: Heartbeat | undefined): void {
      if (found?.view.uid !== uid) observations.markMissing(uid, epoch());
      if (found !== undefined) put(found);
    },

    watched(heartbeat: Heartbeat, isDeleted: boolean): void {
      undelivered.delete(heartbeat.view.uid);
      if (isDeleted) {
        delivered.delete(heartbeat.view.uid);
        markEnded(heartbeat);
        observations.prune(keys.has);
        return;
      }
      delivered.add(heartbeat.view.uid);
      put(heartbeat);
      keys.delivered(heartbeat.view);
    },

    forgetUndelivered(maxMs: number, isSynced: (of: { namespace: string }) => boolean): void {
      for (const [uid, entry] of undelivered) {
        if (!isSynced(entry) || elapsed(entry.since, clock.mono()) <= maxMs) continue;
        undelivered.delete(uid);
        observations.forget(uid);
      }
    },

    keyWatched(key: BoundKey, isDeleted: boolean): void {
      const { uid, heartbeat } = key.lease.view;
      const previous = keys.heartbeatOf(uid);
      if (isDeleted) keys.remove(uid);
      else keys.put(key);
      if (previous !== undefined && !keys.has(previous)) observations.prune(keys.has);
      // The watch delivers a heartbeat before the keys that are bound to it, or in the same list.
      if (!isDeleted && heartbeat !== undefined && observations.get(heartbeat.uid) === undefined)
        observations.markMissing(heartbeat.uid, undefined);
    },
  };
};

export type HeartbeatCache = ReturnType<typeof makeHeartbeatCache>;
