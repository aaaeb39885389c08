/**
 * Caches the newest version of each Lease from the watch, writes and uncached reads, and when it last changed.
 *
 * Every grant is a compare-and-set on the cached version, so a stale entry causes a conflict, never a wrong holder.
 */
import { EventEmitter } from "node:events";
import type { LeaseObject } from "../api/kubernetes/lease.ts";
import { resourceLabel } from "../api/names.ts";
import { grantedToken, holderId, renewedSeconds } from "../core/lease.ts";
import { observe, type Observation } from "../core/observation.ts";
import { after, elapsed, type MonoTime } from "../core/time.ts";
import { higher, noToken, type Token } from "../core/token.ts";
import type { Change } from "../kube/cache.ts";
import { heartbeatOf } from "../kube/heartbeats.ts";
import {
  type FencedLease,
  keyOf,
  type Leases,
  lockId,
  type LockName,
  lockOfLease,
  readLease,
  type ResourceName,
} from "../kube/leases.ts";
import { excludeOutages, type Outages } from "../kube/outages.ts";
import type { Clock, Random } from "../runtime/clock.ts";
import type { Logger } from "../runtime/logger.ts";
import { type HeartbeatCache, makeHeartbeatCache } from "./heartbeats/cache.ts";
import type { ObservedHeartbeat } from "./heartbeats/observations.ts";
import { makeRenewalMonitor, type RenewalMonitor } from "./renewal-monitor.ts";
import { makeSpareRanges, type SpareRangeCache } from "./spare-ranges.ts";
import { makeWatchOrder, newer, type WatchOrder } from "./watch-order.ts";

/** If the heartbeat of a bound key expires later than the key, the times and the duration are the heartbeat's. */
export interface CachedLease {
  lease: FencedLease;
  /** For a bound key. Undefined if this replica has not read the heartbeat yet. */
  heartbeat?: ObservedHeartbeat | undefined;
  /** Starts after any watch interruption, and after any outage that the resource tolerates. */
  observation: Observation;
  /** Why the observation starts later, if the Lease would otherwise have expired. */
  postponedBecause?: string | undefined;
}

export interface LeaseCache {
  get(resource: LockName): CachedLease | undefined;
  /** The keys of a resource that have a Lease, least recently changed first. */
  keys(resource: ResourceName): ReadonlySet<string>;
  /** Moves a key to the end of {@link keys}, which a heartbeat does not do. */
  markInUse(lock: LockName & { key: string }): void;
  /** Whether the watch is synced. While it is not, use uncached reads; no lease expires. */
  isSynced(resource: ResourceName): boolean;
  /** Stores a version from a read, a write or the watch. Older versions are ignored. */
  put(resource: LockName, lease: FencedLease): CachedLease;
  /** Stores a change from the watch. Returns undefined unless the Lease is that of a resource or key. */
  watched(change: Change<LeaseObject>): { lock: LockName; lease: FencedLease } | undefined;
  heartbeats: HeartbeatCache;
  renewals: RenewalMonitor;
  watch: WatchOrder;
  spareRanges: SpareRangeCache;
  /** Removes a deleted Lease. With `uid`, a Lease with another UID is kept. */
  drop(resource: LockName, uid?: string): void;
  /** Invalidates observation times until the watch is {@link resumed}. Pass `namespace` for a per-namespace watch. */
  interrupted(namespace?: string): void;
  resumed(namespace?: string): void;
  /** Call for each new connection of a watch. Also forgets the Leases that the watch has failed to deliver. */
  opened(namespace?: string): void;
  /** Handles a rollback of the API server's state: discards the versions but keeps the highest tokens. */
  regressed(namespace?: string): void;
  /** Calls `wake` when the resource's entry changes. Returns a function that unsubscribes. */
  onChange(resource: LockName, wake: () => void): () => void;
  /** Defined while the resource's Lease or sequence may have been rolled back. */
  regression(resource: ResourceName): Regression | undefined;
  /** Records that a caller presented a token above the Lease's, and returns the resulting regression. */
  reportHigherToken(resource: ResourceName, token: Token): Regression;
  /** Records that the sequence was raised for this regression. Later restores and reports remain unrepaired. */
  repaired(resource: ResourceName, suspicion: Regression): void;
}

/** A suspected rollback: tokens may have been granted that the API server no longer records. */
export interface Regression {
  /** Highest token observed. New tokens must exceed it by the safety jump. */
  seen: Token;
  /** Number of restores and higher-token reports so far. */
  reasons: number;
}

/** Kept per resource, and shared by its keys. */
interface CacheEntry {
  keys: Set<string> | undefined;
  /** Highest token observed for this resource, across all versions and restores. */
  highest: Token;
  /** Number of times a caller presented a token above the Lease's. */
  reports: number;
  /** Number of restores and reports for which the sequence has been raised. */
  repaired: number;
}

/**
 * A synced watch delivers a write within this time. It never does if a restore has undone the write, or if the response
 * arrived after the Lease's deletion.
 */
const maxUndeliveredMs = 10_000;

export const makeLeaseCache = (clock: Clock, outages: Outages): LeaseCache => {
  const entries = new Map<string, CacheEntry>();
  const leases = new Map<string, CachedLease>();
  /** The Leases that only a response has shown, with the time of the first one. */
  const undelivered = new Map<string, { lock: LockName; since: MonoTime }>();
  const changes = new EventEmitter().setMaxListeners(0);
  const renewals = makeRenewalMonitor(clock);
  const watch = makeWatchOrder(clock);
  const spareRanges = makeSpareRanges(clock);
  let epoch = 0;
  let restartedAt = clock.mono();
  let restores = 0;
  /** Namespaces whose watch is interrupted. Undefined represents the cluster-wide watch. */
  const interruptedWatches = new Set<string | undefined>();

  const getOrCreateEntry = (key: string): CacheEntry => {
    let entry = entries.get(key);
    if (entry === undefined) {
      entry = { keys: undefined, highest: noToken, reports: 0, repaired: 0 };
      entries.set(key, entry);
    }
    return entry;
  };

  const recordObservation = (
    key: string,
    lease: FencedLease,
    previous: CachedLease | undefined,
  ): CachedLease => {
    const known = { lease, observation: observe(previous?.observation, lease.view, epoch, clock.mono()) };
    leases.set(key, known);
    return known;
  };

  const wakeAll = () => {
    for (const key of changes.eventNames()) changes.emit(key);
  };

  /** After this, each Lease must remain unchanged for a full duration before it expires. */
  const restartObservations = () => {
    epoch += 1;
    restartedAt = clock.mono();
    renewals.reset();
    spareRanges.clear();
    for (const [key, known] of leases) recordObservation(key, known.lease, known);
    wakeAll();
  };

  const isSynced = ({ namespace }: Pick<ResourceName, "namespace">): boolean =>
    !interruptedWatches.has(undefined) && !interruptedWatches.has(namespace);

  /** While the watch is interrupted each record counts as just seen, so that no lease expires. */
  const excludeInterruptions = (resource: ResourceName, known: CachedLease): CachedLease => {
    if (!isSynced(resource)) return { ...known, observation: { ...known.observation, since: clock.mono() } };
    const observation = excludeOutages(outages, resource, known.lease.view, known.observation);
    if (observation === known.observation) return known;
    const isOverdue =
      elapsed(known.observation.since, clock.mono()) >= (known.lease.view.durationSeconds ?? 0) * 1000;
    return {
      ...known,
      observation,
      postponedBecause: isOverdue ? outages.describeCause(resource) : undefined,
    };
  };

  const heartbeats = makeHeartbeatCache({
    clock,
    epoch: () => epoch,
    wake: (lock) => changes.emit(lockId(lock)),
  });

  /** A bound key expires when both Leases have (H2). */
  const withSyncedObservation = (resource: ResourceName, known: CachedLease): CachedLease => {
    const own = excludeInterruptions(resource, known);
    const { view } = known.lease;
    const heartbeat = view.heartbeat && heartbeats.get(view.heartbeat.uid);
    if (heartbeat === undefined) return own;
    // No renewal promises more than the key's own duration, which therefore covers a version that was not seen.
    const last = heartbeat.state === "missing" ? undefined : heartbeat.heartbeat.view;
    const { durationSeconds = view.durationSeconds, renewTime } = last ?? {};
    // The next write must still follow the key's own timestamp.
    const isLater = (renewTime ?? 0n) > (view.renewTime ?? 0n);
    const renewedView = { ...view, durationSeconds, renewTime: isLater ? renewTime : view.renewTime };
    const { observation } = heartbeat;
    const shared = excludeInterruptions(resource, {
      lease: { ...known.lease, view: renewedView },
      observation: {
        ...observation,
        since: observation.since > restartedAt ? observation.since : restartedAt,
      },
    });
    return { ...(expiresAt(shared) > expiresAt(own) ? shared : own), heartbeat };
  };

  const cache: LeaseCache = {
    heartbeats,
    renewals,
    watch,
    spareRanges,

    watched({ type, object }) {
      const heartbeat = heartbeatOf(object);
      const { namespace = "" } = object.metadata;
      if (heartbeat !== undefined) {
        const { view } = heartbeat;
        renewals.watched(namespace, { ...view, holder: holderId(view.name, view.uid) }, type === "deleted");
        heartbeats.watched(heartbeat, type === "deleted");
        return undefined;
      }
      const lock = lockOfLease(object);
      if (lock === undefined) return undefined;
      const lease = readLease(object, lock);
      renewals.watched(namespace, lease.view, type === "deleted");
      if (lock.key !== undefined) heartbeats.keyWatched({ lock, lease }, type === "deleted");
      if (type === "deleted") {
        spareRanges.deleted(lock, lease.view.reservedRange?.ceiling ?? noToken);
        cache.drop(lock, object.metadata.uid);
      } else cache.put(lock, lease);
      watch.watched(lock, type === "deleted" ? undefined : lease.view);
      if (leases.get(lockId(lock))?.lease.view.uid === lease.view.uid) undelivered.delete(lockId(lock));
      return { lock, lease };
    },

    get(resource) {
      const known = leases.get(lockId(resource));
      return known === undefined ? undefined : withSyncedObservation(resource, known);
    },

    keys: (resource) => entries.get(keyOf(resource))?.keys ?? new Set(),

    markInUse(lock) {
      const keys = entries.get(keyOf(lock))?.keys;
      if (keys?.delete(lock.key)) keys.add(lock.key);
    },

    isSynced,

    put(resource, lease) {
      const key = lockId(resource);
      const previous = leases.get(key);
      if (previous !== undefined && !newer(lease.view.resourceVersion, previous.lease.view.resourceVersion))
        return withSyncedObservation(resource, previous);
      const known = recordObservation(key, lease, previous);
      const isNew =
        previous?.lease.view.uid !== lease.view.uid && watch.get(resource)?.uid !== lease.view.uid;
      // The watch never delivers a Lease that has lost its label, and forgetting it would keep postponing its expiry.
      if (isNew && lease.object.metadata.labels?.[resourceLabel] !== undefined)
        undelivered.set(key, { lock: resource, since: clock.mono() });
      const entry = getOrCreateEntry(keyOf(resource));
      entry.highest = higher(entry.highest, grantedToken(lease.view));
      if (resource.key !== undefined) {
        entry.keys ??= new Set();
        entry.keys.delete(resource.key);
        entry.keys.add(resource.key);
      }
      changes.emit(key);
      return withSyncedObservation(resource, known);
    },

    drop(resource, uid) {
      const key = lockId(resource);
      const known = leases.get(key);
      if (known === undefined || (uid !== undefined && known.lease.view.uid !== uid)) return;
      leases.delete(key);
      undelivered.delete(key);
      if (resource.key !== undefined) entries.get(keyOf(resource))?.keys?.delete(resource.key);
      changes.emit(key);
    },

    interrupted(namespace) {
      interruptedWatches.add(namespace);
      restartObservations();
    },

    resumed(namespace) {
      interruptedWatches.delete(namespace);
      restartObservations();
    },

    opened(namespace) {
      watch.opened(namespace);
      for (const { lock, since } of undelivered.values())
        if (isSynced(lock) && elapsed(since, clock.mono()) > maxUndeliveredMs) cache.drop(lock);
      heartbeats.forgetUndelivered(maxUndeliveredMs, isSynced);
    },

    regressed(namespace) {
      // Each watch delivers only its own Leases again, so those of other namespaces must stay.
      const isAffected = (id: string) => namespace === undefined || id.startsWith(`${namespace}/`);
      restores += 1;
      for (const id of leases.keys()) {
        if (!isAffected(id)) continue;
        leases.delete(id);
        undelivered.delete(id);
      }
      heartbeats.clear(namespace);
      watch.clear(isAffected);
      for (const [id, { keys }] of entries) if (isAffected(id)) keys?.clear();
      restartObservations();
    },

    onChange(resource, wake) {
      const key = lockId(resource);
      changes.on(key, wake);
      return () => changes.off(key, wake);
    },

    regression(resource) {
      const { highest, reports, repaired } = getOrCreateEntry(keyOf(resource));
      const reasons = restores + reports;
      return repaired < reasons ? { seen: highest, reasons } : undefined;
    },

    reportHigherToken(resource, token) {
      const entry = getOrCreateEntry(keyOf(resource));
      entry.highest = higher(entry.highest, token);
      entry.reports += 1;
      return { seen: entry.highest, reasons: restores + entry.reports };
    },

    repaired(resource, { reasons }) {
      const entry = getOrCreateEntry(keyOf(resource));
      entry.repaired = Math.max(entry.repaired, reasons);
    },
  };
  return cache;
};

export const expiresAt = ({ lease, observation }: CachedLease): number =>
  after(observation.since, (lease.view.durationSeconds ?? 0) * 1000);

/**
 * Reads a Lease from the API server and caches it. A version older than the one cached before the request proves that
 * the API server's state was rolled back.
 */
export const readFresh = async (
  { leases, cache, log }: { leases: Pick<Leases, "get">; cache: LeaseCache; log: Logger },
  resource: LockName,
  signal?: AbortSignal,
): Promise<CachedLease | undefined> => {
  const before = cache.get(resource)?.lease.view;
  const lease: FencedLease | undefined = await leases.get(resource, signal);
  if (lease === undefined) {
    cache.drop(resource);
    return undefined;
  }
  if (before !== undefined && newer(before.resourceVersion, lease.view.resourceVersion)) {
    log.warn({ resource: keyOf(resource) }, "the API server's state was rolled back");
    cache.regressed(resource.namespace);
    cache.watch.reportRestore(resource, before);
  }
  return cache.put(resource, lease);
};

/** Computes {@link renewedSeconds} from the time since this replica observed the Lease's last change. */
export const renewalDurationSeconds = (
  { clock }: { clock: Clock },
  { lease, observation }: CachedLease,
  durationSeconds: number,
): number => renewedSeconds(lease.view, elapsed(observation.since, clock.mono()), durationSeconds);

/** Jitter of 0 to 50 ms, so that two replicas do not keep conflicting on one Lease. */
export const retryJitterMs = (random: Random): number => random.float() * 50;
