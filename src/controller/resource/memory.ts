/** What the controller keeps of each resource between two reconciles, in this process alone. Safety needs none of it. */
import type { FencedResource, FencedResourceStatus } from "../../api/fenced-resource.ts";
import type { HistoryEntry } from "../../api/history.ts";
import type { BoundaryAccess } from "../../boundary/access.ts";
import type { Refusals } from "../../boundary/port.ts";
import { endedKept, type LeaseView } from "../../core/lease.ts";
import { type Observation, observe, takeableAt } from "../../core/observation.ts";
import { elapsed, type MonoTime } from "../../core/time.ts";
import { higher, noToken, type Token } from "../../core/token.ts";
import type { SequenceState } from "../../token-store/port.ts";
import type { Findings } from "./conditions.ts";
import { type Heartbeat, nameOf, type Names } from "./status-mirror.ts";
import type { PendingEvent } from "./events.ts";

export interface Memory {
  /** The resource as we last wrote it: the watch may be behind it. */
  written: FencedResource | undefined;
  writtenAt: MonoTime | undefined;
  /** Events of what was done, recorded with the next status write. */
  pendingEvents: readonly PendingEvent[];
  /** A status write that nobody answered, and what it stood for. */
  unanswered: { status: FencedResourceStatus; events: readonly PendingEvent[] } | undefined;
  /** Of the last holders seen, also of those who were gone before the status was written. */
  names: Names;
  /** Who took the resource away by force from whom, and why: the next grant wipes it off the Lease. */
  forcedBy: Names;
  /** As last recorded. */
  history: readonly HistoryEntry[] | undefined;
  /** Holders seen by the Lease watch that the status does not yet show in full, by token. */
  watchedHolders: Map<string, HistoryEntry>;
  /** The highest token ever added to `watchedHolders`. */
  watchedToken: Token;
  /** Entries that the database has not confirmed, by token. */
  unsavedHolders: Map<string, HistoryEntry>;
  observation: Observation | undefined;
  /** The Lease record last reported as expired: it counts as expired until the record changes. */
  expired: string | undefined;
  /** Since when the Lease has named this token, of this uid. */
  unchangedSince: { grant: string; since: MonoTime } | undefined;
  /** Highest token or ceiling that any Lease of this resource showed. */
  highest: Token;
  /** The last restore of the API server, by number, after which this resource's sequence was put right. */
  repaired: number;
  heartbeats: ReadonlyMap<string, Heartbeat>;
  /** The boundary as last asked for, and for what. */
  access: { of: string; found: BoundaryAccess; at: MonoTime } | undefined;
  /** What the last look at the boundary showed. */
  checked: { findings: Findings["boundary"]; mark: Token | undefined; at: MonoTime } | undefined;
  /** The sequence as last read, where no watch shows when it changes. */
  sequence: { state: SequenceState; at: MonoTime } | undefined;
  /** The boundary changed: it is looked at again whatever the time. */
  boundaryChanged: boolean;
  /** Seen since the status was last written. */
  observations: { verified: boolean; refusedStale: number };
  /** What the boundary had refused when it was last looked at. */
  refused: Refusals | undefined;
  /** Effects outside that need somebody, as last counted. */
  unknownEffects: number;
  proof: {
    /** The last answered trial of the guard: of which boundary, and which way around it was open. */
    last:
      | { hash: string; open: string | undefined; guarantee?: "Idempotent" | undefined; at: MonoTime }
      | undefined;
    /** When the guard was last repaired, and why. */
    repaired: { message: string; at: MonoTime } | undefined;
    /** When the status last said that it was tried. */
    shownAt: MonoTime | undefined;
  };
}

export const makeMemory = (): Memory => ({
  written: undefined,
  writtenAt: undefined,
  pendingEvents: [],
  unanswered: undefined,
  names: new Map(),
  forcedBy: new Map(),
  history: undefined,
  watchedHolders: new Map(),
  watchedToken: noToken,
  unsavedHolders: new Map(),
  observation: undefined,
  expired: undefined,
  unchangedSince: undefined,
  highest: noToken,
  repaired: 0,
  heartbeats: new Map(),
  access: undefined,
  checked: undefined,
  sequence: undefined,
  boundaryChanged: false,
  observations: { verified: false, refusedStale: 0 },
  refused: undefined,
  unknownEffects: 0,
  proof: { last: undefined, repaired: undefined, shownAt: undefined },
});

/** Takes note of a Lease as it is seen at `now`; `saidExpired`: the status says that this very grant ran out. */
export const noteLease = (
  memory: Memory,
  view: LeaseView,
  epoch: number,
  saidExpired: boolean,
  now: MonoTime,
): void => {
  const first = memory.observation === undefined;
  memory.observation = observe(memory.observation, view, epoch, now);
  // The leader before reported it as expired. If it was renewed since, the next renewal changes the record.
  if (first && saidExpired) memory.expired = memory.observation.record;
  if (view.ours) memory.highest = higher(memory.highest, view.credit?.ceiling ?? noToken);
  const grant = `${view.uid}/${view.holder ?? ""}/${view.credit?.token ?? ""}`;
  if (memory.unchangedSince?.grant === grant) return;
  memory.unchangedSince = { grant, since: now };
  const last = view.ended.at(-1);
  if (view.forced !== undefined && last?.reason === "forced")
    memory.forcedBy = new Map([...memory.forcedBy, [last.holder, view.forced] as const].slice(-endedKept));
  if (view.holder === undefined || view.note === undefined) return;
  const name = nameOf({ identity: view.holder, ...view.note });
  memory.names = new Map([...memory.names, [view.holder, name] as const].slice(-endedKept - 1));
};

export interface Expiry {
  expired: boolean;
  /** When it will be, if nothing happens. */
  dueAt: MonoTime | undefined;
}

/** Has the lease of the holder run out, by our own observation? Nobody frees it; it is only shown. */
export const expiryOf = (
  memory: Memory,
  view: LeaseView | undefined,
  durationSeconds: number,
  now: MonoTime,
): Expiry => {
  const { observation } = memory;
  if (view?.holder === undefined || observation === undefined) return { expired: false, dueAt: undefined };
  if (memory.expired === observation.record) return { expired: true, dueAt: undefined };
  const patience = { durationSeconds, lockDelaySeconds: 0, fenced: true };
  const dueAt = takeableAt(observation, view, true, patience);
  if (elapsed(dueAt, now) < 0) return { expired: false, dueAt };
  memory.expired = observation.record;
  return { expired: true, dueAt: undefined };
};
