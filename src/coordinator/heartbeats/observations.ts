/**
 * Records when each heartbeat was last renewed, by UID. A bound key expires only after its heartbeat has (H2).
 *
 * | state | evidence | its time runs from |
 * | --- | --- | --- |
 * | live | any version | the last change |
 * | ended | the watch delivered its deletion, or this replica deleted the last version | the last change |
 * | missing | it no longer exists, and its last version is unknown | when it was found missing |
 *
 * An etcd restore can bring a heartbeat back under its UID, and always interrupts the watch. A takeover therefore
 * relies on a heartbeat's absence only in the epoch in which a deletion or a read proved it. [R]
 */
import { leaseAnnotations } from "../../api/names.ts";
import { type Observation, observeRecord } from "../../core/observation.ts";
import type { Heartbeat } from "../../kube/heartbeats.ts";
import type { Ref } from "../../kube/types.ts";
import type { Clock } from "../../runtime/clock.ts";

export type ObservedHeartbeat = { observation: Observation; goneInEpoch?: number | undefined } & (
  | { state: "live" | "ended"; heartbeat: Heartbeat }
  | { state: "missing"; heartbeat: Heartbeat | undefined }
);

const refId = ({ namespace, name }: Ref): string => `${namespace}/${name}`;

const versionOf = (heartbeat: Heartbeat | undefined): bigint => BigInt(heartbeat?.view.resourceVersion ?? -1);

/** The Lease cache applies interruptions of the watch when it reads these. */
export const makeHeartbeatObservations = (clock: Clock) => {
  const byUid = new Map<string, ObservedHeartbeat>();
  /** The newest UID under each name. */
  const byName = new Map<string, Heartbeat>();
  /** Kept apart from the entry, because `missing` replaces its observation and a later deletion event restores it. */
  const lastChange = new WeakMap<Heartbeat, Observation>();

  const observeVersion = (heartbeat: Heartbeat, epoch: number): Observation => {
    const previous = byUid.get(heartbeat.view.uid)?.heartbeat;
    const before = previous && lastChange.get(previous);
    const record = String(heartbeat.view.renewTime);
    const observation =
      before?.record === record ? before : observeRecord(before, record, epoch, clock.mono());
    lastChange.set(heartbeat, observation);
    return observation;
  };

  const store = (heartbeat: Heartbeat, state: "live" | "ended", epoch: number): void => {
    const observation = observeVersion(heartbeat, epoch);
    const goneInEpoch = state === "ended" ? epoch : undefined;
    byUid.set(heartbeat.view.uid, { state, heartbeat, observation, goneInEpoch });
    const id = refId(heartbeat.object.metadata);
    const isReplaced = byUid.get(byName.get(id)?.view.uid ?? "")?.state !== "live";
    if (isReplaced || versionOf(heartbeat) > versionOf(byName.get(id))) byName.set(id, heartbeat);
  };

  const forget = (uid: string): void => {
    const heartbeat = byUid.get(uid)?.heartbeat;
    byUid.delete(uid);
    const id = heartbeat && refId(heartbeat.object.metadata);
    if (id !== undefined && byName.get(id)?.view.uid === uid) byName.delete(id);
  };

  return {
    forget,

    get: (uid: string): ObservedHeartbeat | undefined => byUid.get(uid),

    /** The heartbeat that is believed to exist under this name. */
    named: (ref: Ref): Extract<ObservedHeartbeat, { heartbeat: Heartbeat }> | undefined => {
      const known = byUid.get(byName.get(refId(ref))?.view.uid ?? "");
      return known?.state === "live" ? known : undefined;
    },

    count: ({ namespace, name }: Ref): number => {
      const isCounted = ({ state, heartbeat }: ObservedHeartbeat): boolean =>
        state === "live" &&
        heartbeat.object.metadata.namespace === namespace &&
        heartbeat.object.metadata.annotations?.[leaseAnnotations.resource] === name;
      return [...byUid.values()].filter(isCounted).length;
    },

    /** Stores a version from a read, a write or the watch. Older versions are ignored. */
    put(heartbeat: Heartbeat, epoch: number): void {
      const known = byUid.get(heartbeat.view.uid);
      const mayBeRestored = known?.state !== "live" && known?.goneInEpoch !== epoch;
      if (mayBeRestored || versionOf(heartbeat) > versionOf(known?.heartbeat))
        store(heartbeat, heartbeat.view.terminating ? "ended" : "live", epoch);
    },

    /** `last` is the version that was deleted. */
    markEnded: (last: Heartbeat, epoch: number): void => store(last, "ended", epoch),

    /** `goneInEpoch` is undefined if the absence is only inferred. */
    markMissing(uid: string, goneInEpoch: number | undefined): void {
      const known = byUid.get(uid);
      if (known !== undefined && known.state !== "live")
        return void byUid.set(uid, { ...known, goneInEpoch });
      const observation = { record: "missing", epoch: 0, since: clock.mono() };
      byUid.set(uid, { state: "missing", heartbeat: known?.heartbeat, observation, goneInEpoch });
    },

    /** Forgets the heartbeats that no longer exist, unless a key is still bound to them. */
    prune(hasKeys: (uid: string) => boolean): void {
      for (const [uid, { state }] of byUid) if (state !== "live" && !hasKeys(uid)) forget(uid);
    },

    /** Forgets the heartbeats of one namespace or of all, and those whose namespace is unknown. */
    clear: (namespace: string | undefined): void => {
      for (const [uid, { heartbeat }] of byUid)
        if (namespace === undefined || (heartbeat?.object.metadata.namespace ?? namespace) === namespace)
          forget(uid);
    },
  };
};
