import type { HolderId } from "../core/lease.ts";
import type { Decision } from "../core/effect.ts";
import type { BoundaryActivity } from "../core/task-retry.ts";
import type { Token } from "../core/token.ts";

/**
 * - `ok`: the mark stands at exactly this token of this attempt.
 * - `refused`: the mark is above, or at the same token of another attempt.
 * - `closed`: the boundary lost its past and lets nobody in until it is re-opened with this closing id.
 * - `unknown`: no answer, or none in time. The mark may or may not have moved.
 */
export type Advance =
  | { outcome: "ok" }
  | { outcome: "refused"; mark: Token }
  | { outcome: "closed"; closing: string }
  | { outcome: "issuer_mismatch"; issuer: string }
  | { outcome: "unknown"; message: string };

/** How many operations a boundary refused so far. */
export interface Refusals {
  stale: bigint;
  missing: bigint;
}

/** The closing id of a boundary for which no cluster issued yet: it is opened before its first grant, and was never shut. */
export const unissued = "unissued";

export type Marks =
  | {
      outcome: "ok";
      /** Highest token announced. */
      granted: Token;
      refused: Refusals;
      /** Set while closed. */
      closing: string | undefined;
    }
  | { outcome: "missing" }
  | { outcome: "issuer_mismatch"; issuer: string }
  /** The controller's login lacks its role; `command` gives it. */
  | { outcome: "forbidden"; command: string }
  | { outcome: "unknown"; message: string };

/**
 * What a look at the guard itself showed.
 *
 * - `proven`: a stale and a missing token were refused just now, and no way past the guard is known.
 * - `open`: `message` says which way past the guard is open, and what closes it.
 */
export type Verification =
  | { outcome: "proven" /** Where that makes less true than `Fenced`. */; guarantee?: "Idempotent" }
  | { outcome: "open"; message: string }
  | { outcome: "unknown"; message: string };

export type Installed = { outcome: "ok" } | { outcome: "failed"; message: string };

/**
 * `open`: intended, `sent` and on their way, or unknown. Of `unknown` ones somebody has to find out what became of them.
 */
export interface OpenEffects {
  open: number;
  sent: number;
  unknown: number;
}

/** The place where tokens are compared. One per resource, made for one exact boundary spec. */
/** The reconciliation of one side effect. */
export interface EffectDecision {
  name: string;
  id: string;
  decision: Decision;
}

export interface Boundary {
  /** Strict: only if `token` is above the mark, or the mark is exactly (token, holder). Never lowers, never opens. */
  advance(token: Token, holder: HolderId, signal?: AbortSignal): Promise<Advance>;
  marks(signal?: AbortSignal): Promise<Marks>;
  /** Opens it if it is still closed by `closing`, at max(mark, token) for `holder`. */
  reopen(token: Token, holder: HolderId | undefined, closing: string, signal?: AbortSignal): Promise<Advance>;
  /** Tries it, without leaving a trace, and looks for ways around it. */
  verify(signal?: AbortSignal): Promise<Verification>;
  /** Effects outside that have no known end; undefined where that cannot be asked. */
  openEffects?: (options?: { withinMs?: number; signal?: AbortSignal }) => Promise<OpenEffects | undefined>;
  /** Returns each reconciliation once, so that the controller can emit an event for it. */
  takeDecisions?: (signal?: AbortSignal) => Promise<EffectDecision[]>;
  /** Unresolved side effects and checkpoints, with their tokens. Undefined if the query fails. */
  taskActivity?: () => Promise<BoundaryActivity | undefined>;
  /** How many effects outside were done under these tokens, each once; undefined where that cannot be asked. */
  adoptedEffects?: (tokens: readonly Token[]) => Promise<number | undefined>;
  /** How long ago a checkpoint was committed with its data, in milliseconds; undefined where there is none. */
  checkpointMs?: (signal?: AbortSignal) => Promise<number | undefined>;
  /** Installs or repairs the guard. Left out where that is left to people. */
  install?: (signal?: AbortSignal) => Promise<Installed>;
}
