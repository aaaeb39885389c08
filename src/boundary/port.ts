import type { HolderId } from "../core/lease.ts";
import type { Correction, Decision } from "../core/effect.ts";
import type { GrantEvidence } from "../core/evidence.ts";
import type { Server } from "../core/servers.ts";
import type { BoundaryActivity } from "../core/task-retry.ts";
import type { Token } from "../core/token.ts";

/**
 * The result of raising the high-water mark.
 *
 * - `ok`: the mark is exactly this token and attempt.
 * - `rejected`: the mark is higher, or has the same token for another attempt.
 * - `closed`: the boundary may have lost state, and rejects all tokens until it is reopened with this closing id.
 * - `denied`: the protected system denies the change until an operator applies the fix in `message`.
 * - `unknown`: the request failed or timed out. The mark may have changed. `isStuck`: it timed out behind a
 *   transaction that could not be terminated.
 */
export type Advance =
  | { outcome: "ok" }
  | { outcome: "rejected"; mark: Token }
  | { outcome: "closed"; closing: string }
  | { outcome: "issuer_mismatch"; issuer: string }
  | { outcome: "denied"; message: string }
  | { outcome: "unknown"; message: string; isStuck?: true };

/** Cumulative counts of the operations that a boundary has rejected. */
export interface RejectionCounts {
  stale: bigint;
  missing: bigint;
}

/** The closing id of a new boundary that has no issuer yet. It is opened before the first grant. */
export const unissued = "unissued";

export type Marks =
  | {
      outcome: "ok";
      /** The high-water mark of granted tokens. With keys: the maximum of the mark floor and all marks. */
      granted: Token;
      rejections: RejectionCounts;
      /** The closing id, set while the boundary is closed. */
      closing: string | undefined;
      /** The ID of the server that responded. Omitted if the type has no servers. */
      server?: string;
    }
  | { outcome: "missing" }
  | { outcome: "issuer_mismatch"; issuer: string }
  /** The controller's database role is not a member of fenceline_issuer; `command` grants it. */
  | { outcome: "forbidden"; command: string }
  | { outcome: "unknown"; message: string };

/** The login roles that need a token, and those that write without one. */
export interface RoleScope {
  fenced: string[];
  exempt: string[];
}

/** The guarantees below `Fenced` that a probe can prove. */
export type WeakerGuarantee = "Transactional" | "Idempotent";

/**
 * The result of probing the guard.
 *
 * - `proven`: it rejected a stale token and a missing token, and has no known bypass.
 * - `open`: `message` describes a bypass and how to close it. The spec requests an `intended` one, so it is not repaired.
 *   `consequence` is set if the fault is not that a stale write may get through.
 *   `cause` is the bypass alone, for events, if the remedy is long. `guarantee` is set if one survives the bypass.
 */
export type Verification =
  | { outcome: "proven" /** Set if weaker than `Fenced`. */; guarantee?: WeakerGuarantee; scope?: RoleScope }
  | {
      outcome: "open";
      message: string;
      cause?: string;
      consequence?: string;
      intended?: true;
      guarantee?: WeakerGuarantee;
      scope?: RoleScope;
    }
  | { outcome: "unknown"; message: string };

export type InstallResult = { outcome: "ok" } | { outcome: "failed"; message: string };

/** Side effect counts. `open` covers intended, `sent` (in flight) and `unknown` (needs reconciliation). */
export interface OpenEffects {
  open: number;
  sent: number;
  unknown: number;
}

/** The reconciliation of one side effect. */
export interface EffectDecision {
  name: string;
  id: string;
  /** `key` is set if the effect belongs to a key. */
  decision: Omit<Decision, "state"> & { state: Correction["outcome"]; key?: string };
}

/** The sessions that block a resource's workers in the protected system. */
export interface Blockers {
  /** Names a session that still blocks, and the remedy. */
  remaining: string | undefined;
  /** Describes each superseded session that was terminated since the last call. */
  terminated: string[];
}

/** Recent grants, newest first. `unsupported`: the installed guard records none. `unknown`: the request failed. */
export type Evidence = { outcome: "ok"; grants: GrantEvidence[] } | { outcome: "unsupported" | "unknown" };

/** The high-water mark of one key. */
export interface KeyMark {
  key: string;
  token: Token;
}

/** `below_mark_floor`: the key has no mark, and the token is not above the mark floor. This is routine, unlike `rejected`. */
export type KeyAdvance = Advance | { outcome: "below_mark_floor"; markFloor: Token };

/**
 * The marks of a keyed resource. A write needs a token equal to its key's mark; a key without a mark accepts none. One
 * mark floor per resource, which never decreases, stands in for all removed marks.
 *
 * `list`, `remove` and `raiseMarkFloor` throw if they fail. They are safe to repeat.
 */
export interface KeyMarks {
  /**
   * Like {@link Boundary.advance} if the key has a mark, regardless of the mark floor. Otherwise creates the mark if `token`
   * is above the mark floor, atomically with respect to everything that raises the mark floor. [R]
   */
  advance(
    key: string,
    token: Token,
    holder: HolderId,
    signal?: AbortSignal,
    onBlocked?: () => void,
  ): Promise<KeyAdvance>;
  list(signal?: AbortSignal): Promise<KeyMark[]>;
  /**
   * Deletes each of up to 200 marks if it still has the given token, and atomically raises the mark floor to that token. [R]
   * Skips a mark that a transaction is using, without waiting.
   */
  remove(marks: readonly KeyMark[], signal?: AbortSignal): Promise<void>;
  /** After this returns, `list` shows every mark that will ever be created at or below `markFloor`. */
  raiseMarkFloor(markFloor: Token, signal?: AbortSignal): Promise<void>;
  /**
   * Replaces {@link Boundary.reopen}. If the closing id is still `closing`, does the following atomically: applies each
   * of `held` by the rules of `advance` under the previous mark floor, ignoring rejections; removes the marks of all other
   * keys; raises the mark floor to `markFloor`; and opens the boundary. [R]
   *
   * With `fenceSingleLock`, it also advances the mark of the single lock to `markFloor`, which must be an unused token.
   */
  reopen(
    markFloor: Token,
    held: readonly (KeyMark & { holder: HolderId })[],
    closing: string,
    signal?: AbortSignal,
    fenceSingleLock?: boolean,
  ): Promise<Advance>;
  /** Whether an earlier resource of this name without keys left a mark that accepts a token. Throws if it fails. */
  hasSingleLock?(signal?: AbortSignal): Promise<boolean>;
}

/** The servers behind one address, of which several can accept writes after a failover. */
export interface Servers {
  /** A hash of the address. */
  address: string;
  /** The boundary on one server. A call that reaches another changes nothing, and an advance reports `closed`. [R] */
  boundaryOn(id: string): Boundary;
  /** Throws if the request fails or reaches another server. */
  describe(id: string, signal?: AbortSignal): Promise<Server>;
}

/** The system that checks fencing tokens. Each instance serves one resource and one version of its boundary spec. */
export interface Boundary {
  /**
   * Succeeds only if `token` is above the high-water mark, or the mark is exactly (token, holder). Never lowers the
   * mark or reopens the boundary. Calls `onBlocked` if the boundary responds but an open transaction delays the advance.
   */
  advance(token: Token, holder: HolderId, signal?: AbortSignal, onBlocked?: () => void): Promise<Advance>;
  marks(signal?: AbortSignal): Promise<Marks>;
  /** Reopens the boundary at max(mark, token) for `holder`, if its closing id is still `closing`. */
  reopen(token: Token, holder: HolderId | undefined, closing: string, signal?: AbortSignal): Promise<Advance>;
  /** Omitted if the type does not support keys. */
  keys?: KeyMarks;
  /** For a resource without keys: the open key marks of an earlier resource of this name, and their highest token. */
  formerKeys?(signal?: AbortSignal): Promise<{ marks: KeyMarks; granted: Token } | undefined>;
  /** Probes the guard without changing data, and checks for bypasses. */
  verify(signal?: AbortSignal): Promise<Verification>;
  /** Tries the next advance without applying it. The result is only reported: no grant depends on it. */
  probeAdvance?(signal?: AbortSignal): Promise<Extract<Advance, { outcome: "ok" | "denied" | "unknown" }>>;
  /** Counts side effects without a known outcome, of one key or of all. Undefined if the query fails. */
  openEffects?: (options?: {
    key?: string | undefined;
    withinMs?: number;
    signal?: AbortSignal;
  }) => Promise<OpenEffects | undefined>;
  /** Whether up to `count` recent grants have presented their tokens so far. Omitted if the type cannot tell. */
  evidence?: (count: number, signal?: AbortSignal) => Promise<Evidence>;
  /** Returns what the driver's own polling found, without any I/O. */
  takeBlockers?: () => Promise<Blockers>;
  /** Returns each reconciliation once, so that the controller can emit an event for it. */
  takeDecisions?: (signal?: AbortSignal) => Promise<EffectDecision[]>;
  /**
   * Unresolved side effects and checkpoints, with their tokens. Undefined if the database never had a ledger.
   *
   * @throws if the query fails for another reason.
   */
  taskActivity?: (key?: string, withCheckpoints?: boolean) => Promise<BoundaryActivity | undefined>;
  /** Counts the distinct side effects completed under these tokens. Undefined if the query fails. */
  adoptedEffects?: (tokens: readonly Token[]) => Promise<number | undefined>;
  /** Age of the last transactional checkpoint in milliseconds. Undefined if there is none. */
  checkpointMs?: (signal?: AbortSignal, key?: string) => Promise<number | undefined>;
  /** Installs or repairs the guard. Omitted if the user manages the guard. */
  install?: (signal?: AbortSignal) => Promise<InstallResult>;
}
