import { type Decision, type Effect, endSend } from "../core/effect.ts";
import { FencelineError } from "../core/error.ts";
import type { Token } from "../core/token.ts";

/** For ever the same for one act: no attempt, token, time or content is in it. */
export interface EffectName {
  /** `namespace/name` of the fenced resource. */
  resource: string;
  /** What is done, as `charge`. */
  name: string;
  /** The caller's own word for which one, as the number of an order. */
  id: string;
}

/** What programs write in place of a value that they do not have: it would be one act for all who lack it. */
export const missingValue =
  /^(?:undefined|null|NULL|NaN|nan|None|nil|<nil>|\(null\)|%!\w\(<nil>\)|\[object \w+\])$/;

/** JSON. */
export type Answer = unknown;

export interface LedgerEntry extends EffectName {
  /** Changes with every write; 0 before the first. */
  version: bigint;
  effect: Effect<Answer>;
  /** It had an answer that is kept no more. */
  answerGone: boolean;
  /** A sender that wrote nothing for this long, in milliseconds, is gone. */
  leaseMs: number;
  /** By the ledger's clock; undefined before the first send. */
  firstSentMs: number | undefined;
  /** Since the last write, by the ledger's clock: for people. */
  changedMs: number;
}

export const listMost = 1000;

/**
 * The effect as people have to take it: what a sender that is gone has sent is unknown, also before somebody has written
 * that down. Judged by the ledger's clock: no other sender may trust in it.
 */
export const standingOf = ({ effect, changedMs, leaseMs }: LedgerEntry): Effect<Answer> =>
  (effect.state === "sent" && changedMs > leaseMs
    ? endSend(effect, effect.sends.length - 1, "unknown")
    : undefined) ?? effect;

export interface Write extends EffectName {
  /** The version that was read; 0: there was none. */
  expected: bigint;
  effect: Effect<Answer>;
  /** Compared with the mark where something new is intended or sent. */
  token: Token;
  leaseMs: number;
  /** How long the answer is kept. */
  keepMs: number;
}

/** Nobody knows what became of a write: the connection or the ledger went away. */
export class OutcomeUnknown extends FencelineError {
  override readonly name: string = "OutcomeUnknown";
  readonly code = "outcome_unknown";
}

/** Nothing has even left for the ledger: surely nothing was written. */
export class LedgerUnreachable extends OutcomeUnknown {
  override readonly name = "LedgerUnreachable";
}

/**
 * Where effects are kept. A write replaces exactly the version that was read, and is durable when it resolves. Rejects
 * with {@link OutcomeUnknown}, and with whatever refused, as a stale token.
 */
export interface Ledger {
  read(name: EffectName): Promise<LedgerEntry | undefined>;
  /** What there is; where there is nothing it writes this first, as {@link write} does. Most effects are new. */
  claim(write: Omit<Write, "expected">): Promise<LedgerEntry>;
  /** The new version; undefined where another write was faster. */
  write(write: Write): Promise<bigint | undefined>;
  /** Newest first, at most 1,000; of one resource or of all; `open`: those without a known end. */
  list(filter: { resource?: string | undefined; open: boolean }): Promise<LedgerEntry[]>;
  /** False where it is not unknown (any more), see {@link standingOf}, or was changed meanwhile. */
  decide(entry: LedgerEntry, decision: Omit<Decision, "by" | "at">): Promise<boolean>;
}
