/**
 * What this replica knows of the Leases: the watch, its own writes and its own fresh reads, whichever is newest, and
 * since when each record has stood unchanged.
 *
 * It decides nothing: every grant is a compare-and-set on the version that was read here, so a stale entry costs a
 * conflict and never a wrong owner.
 */
import { EventEmitter } from "node:events";
import { grantedToken, renewedSeconds } from "../core/lease.ts";
import { observe, type Observation } from "../core/observation.ts";
import { elapsed } from "../core/time.ts";
import { higher, noToken, type Token } from "../core/token.ts";
import { type FencedLease, keyOf, type Leases, type ResourceName } from "../kube/leases.ts";
import type { Clock, Random } from "../runtime/clock.ts";
import type { Logger } from "../runtime/logger.ts";

export interface CachedLease {
  lease: FencedLease;
  observation: Observation;
}

export interface LeaseCache {
  get(resource: ResourceName): CachedLease | undefined;
  /** Whether the watch shows what there is. If not, only a fresh read does, and nobody's time runs out. */
  isSynced(resource: ResourceName): boolean;
  /** Notes a version that was read fresh, written by us, or seen by the watch. Older ones change nothing. */
  put(resource: ResourceName, lease: FencedLease): CachedLease;
  /** Notes that there is no Lease; `uid` is the one that is gone, where that is known. */
  drop(resource: ResourceName, uid?: string): void;
  /**
   * The watch was interrupted: nothing seen so far counts as observed, and nothing will until it is {@link resumed}.
   * `namespace` where each has a watch of its own.
   */
  interrupted(namespace?: string): void;
  resumed(namespace?: string): void;
  /** The API server went back in time: forget every version, remember every token. */
  regressed(): void;
  /** Calls `wake` whenever what is known of the resource changed. Returns what ends it. */
  onChange(resource: ResourceName, wake: () => void): () => void;
  /** Set while the Lease or the sequence of a resource may have gone back in time. */
  regression(resource: ResourceName): Regression | undefined;
  /** A caller showed a token above what the Lease grants: what is suspected from now on. */
  reportHigherToken(resource: ResourceName, token: Token): Regression;
  /** The sequence was raised for this suspicion. Restores and reports since then stay open. */
  repaired(resource: ResourceName, suspicion: Regression): void;
}

/** Somebody may have been granted more than the API server remembers. */
export interface Regression {
  /** Highest token seen: nothing up to it, and a safety jump more, may be granted again. */
  seen: Token;
  /** How many restores and reports there were by then. */
  reasons: number;
}

interface CacheEntry {
  known: CachedLease | undefined;
  /** Highest token seen of this resource, over all versions and restores. */
  highest: Token;
  /** How often a caller showed a token above the Lease. */
  reports: number;
  /** For how many restores and reports the sequence was raised. */
  repaired: number;
}

/** Resource versions are decimal and grow within one history of etcd (KEP-5504). */
export const newer = (a: string, b: string): boolean => BigInt(a) > BigInt(b);

export const makeLeaseCache = (clock: Clock): LeaseCache => {
  const entries = new Map<string, CacheEntry>();
  const changes = new EventEmitter().setMaxListeners(0);
  let epoch = 0;
  let restores = 0;
  /** Namespaces whose watch is interrupted; undefined: the one watch of all namespaces. */
  const interruptedWatches = new Set<string | undefined>();

  const entryOf = (key: string): CacheEntry => {
    let entry = entries.get(key);
    if (entry === undefined) {
      entry = { known: undefined, highest: noToken, reports: 0, repaired: 0 };
      entries.set(key, entry);
    }
    return entry;
  };

  const observed = (key: string, lease: FencedLease, previous: CachedLease | undefined): CachedLease => {
    const known = { lease, observation: observe(previous?.observation, lease.view, epoch, clock.mono()) };
    const entry = entryOf(key);
    entry.known = known;
    entry.highest = higher(entry.highest, grantedToken(lease.view));
    return known;
  };

  /** Every lease has to stand unchanged for its whole duration again. */
  const restartObservations = () => {
    epoch += 1;
    for (const [key, entry] of entries) {
      if (entry.known !== undefined) observed(key, entry.known.lease, entry.known);
      changes.emit(key);
    }
  };

  const isSynced = ({ namespace }: ResourceName): boolean =>
    !interruptedWatches.has(undefined) && !interruptedWatches.has(namespace);

  /** While the watch is interrupted each record counts as just seen, so that no lease expires. */
  const shown = (resource: ResourceName, known: CachedLease): CachedLease =>
    isSynced(resource) ? known : { ...known, observation: { ...known.observation, since: clock.mono() } };

  return {
    get(resource) {
      const known = entries.get(keyOf(resource))?.known;
      return known === undefined ? undefined : shown(resource, known);
    },

    isSynced,

    put(resource, lease) {
      const key = keyOf(resource);
      const previous = entries.get(key)?.known;
      if (previous !== undefined && !newer(lease.view.resourceVersion, previous.lease.view.resourceVersion))
        return shown(resource, previous);
      const known = observed(key, lease, previous);
      changes.emit(key);
      return shown(resource, known);
    },

    drop(resource, uid) {
      const key = keyOf(resource);
      const entry = entries.get(key);
      if (entry?.known === undefined || (uid !== undefined && entry.known.lease.view.uid !== uid)) return;
      entry.known = undefined;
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

    regressed() {
      restores += 1;
      epoch += 1;
      for (const [key, entry] of entries) {
        entry.known = undefined;
        changes.emit(key);
      }
    },

    onChange(resource, wake) {
      const key = keyOf(resource);
      changes.on(key, wake);
      return () => changes.off(key, wake);
    },

    regression(resource) {
      const { highest, reports, repaired } = entryOf(keyOf(resource));
      const reasons = restores + reports;
      return repaired < reasons ? { seen: highest, reasons } : undefined;
    },

    reportHigherToken(resource, token) {
      const entry = entryOf(keyOf(resource));
      entry.highest = higher(entry.highest, token);
      entry.reports += 1;
      return { seen: entry.highest, reasons: restores + entry.reports };
    },

    repaired(resource, { reasons }) {
      const entry = entryOf(keyOf(resource));
      entry.repaired = Math.max(entry.repaired, reasons);
    },
  };
};

/**
 * Reads a Lease now and notes it. A version older than one that was known before the question was asked proves that the
 * API server went back in time.
 */
export const readFresh = async (
  { leases, cache, log }: { leases: Leases; cache: LeaseCache; log: Logger },
  resource: ResourceName,
  signal?: AbortSignal,
): Promise<CachedLease | undefined> => {
  const before = cache.get(resource)?.lease.view.resourceVersion;
  const lease: FencedLease | undefined = await leases.get(resource, signal);
  if (lease === undefined) {
    cache.drop(resource);
    return undefined;
  }
  if (before !== undefined && newer(before, lease.view.resourceVersion)) {
    log.warn({ resource: keyOf(resource) }, "the API server went back in time");
    cache.regressed();
  }
  return cache.put(resource, lease);
};

/** As {@link renewedSeconds}, by when this replica first saw the Lease as it is. */
export const termAfter = (
  { clock }: { clock: Clock },
  { lease, observation }: CachedLease,
  durationSeconds: number,
): number => renewedSeconds(lease.view, elapsed(observation.since, clock.mono()), durationSeconds);

/** Two replicas that met at one Lease part for a moment: 0 to 50 ms. */
export const retryJitterMs = (random: Random): number => random.float() * 50;
