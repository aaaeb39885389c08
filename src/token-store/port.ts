import type { Token } from "../core/token.ts";

/** `namespace/name` of a FencedResource: the key of its sequence in every store. */
export type ResourceKey = `${string}/${string}`;

/**
 * The result of reserving a block of tokens.
 *
 * - `reserved`: the caller owns (base, ceiling]. The reservation is durable before it is returned.
 * - `exhausted`: no tokens remain.
 * - `sealed`: the other store issues the tokens, or a change of store is in progress.
 * - `not_ready`: the sequence is missing, unopened or a copy (its identity changed). The controller repairs it.
 * - `issuer_mismatch`: the sequence belongs to another cluster.
 * - `unavailable`: the store is unreachable or the outcome is unknown. Retry later: gaps between tokens are harmless.
 *
 * Every failure, and any `reserved` that did not move the ceiling, is based on a fresh read and never on a cache.
 */
export type Reservation =
  | { outcome: "reserved"; base: Token; ceiling: Token }
  | { outcome: "exhausted" }
  | { outcome: "sealed" }
  | { outcome: "not_ready"; reason: "missing" | "unopened" | "copied" }
  | { outcome: "issuer_mismatch"; issuer: string }
  | { outcome: "unavailable"; message: string };

/** The state of a sequence. `base` is its initial value; tokens above it may have been granted. */
export type SequenceState =
  /** `server` is set on a sealed FencedSequence that records the limit of a database (recorded-limit.ts). */
  | { state: "open"; base: Token; ceiling: Token; sealed: boolean; issuer: string; server?: string }
  | { state: "missing" }
  | { state: "unopened" }
  /**
   * The content was written for another object or row, so it is treated as unopened and rolled back. Tokens above
   * `ceiling` may already have been granted.
   */
  | { state: "copied"; ceiling: Token; issuer: string }
  | { state: "unavailable"; message: string };

/** Stores each resource's monotonically increasing token ceiling. All implementations pass the same contract suite. */
export interface SequenceStore {
  /**
   * Raises the ceiling by compare-and-set to max(ceiling, atLeast) + count and returns the reserved block. Near the
   * largest token the block can be smaller than `count`, but has at least one token. A `count` of 0 only raises the
   * ceiling. Rejects only with the signal's abort reason.
   */
  reserve(resource: ResourceKey, count: bigint, atLeast: Token, signal?: AbortSignal): Promise<Reservation>;

  read(resource: ResourceKey, signal?: AbortSignal): Promise<SequenceState>;

  /**
   * Creates the sequence if it is missing, and opens it at `at` in one write. A copy is reopened at the higher of `at`
   * and its ceiling, but another cluster's copy stays `copied`. An open sequence, sealed or not, is unchanged. Only the
   * controller calls this.
   */
  open(resource: ResourceKey, at: Token, signal?: AbortSignal): Promise<SequenceState>;

  /**
   * Stops reservations, which makes the ceiling final. A missing sequence is created sealed, at {@link standbyCeiling}.
   * Another cluster's sequence is unchanged, and a copy stays `copied`.
   */
  seal(resource: ResourceKey, signal?: AbortSignal): Promise<SequenceState>;

  /**
   * Resumes reservations above `at` and any recorded limit, but only if the sequence is sealed with a ceiling below `at`
   * and still has the `server` that was read. [R]
   */
  unseal(resource: ResourceKey, at: Token, signal?: AbortSignal, server?: string): Promise<SequenceState>;
}

/**
 * A store that a restore can roll back unnoticed. `server` changes whenever that may have happened, and a reservation
 * reports it atomically.
 */
export interface DatabaseStore extends Omit<SequenceStore, "reserve"> {
  reserve(
    ...args: Parameters<SequenceStore["reserve"]>
  ): Promise<Exclude<Reservation, { outcome: "reserved" }> | ServerBlock>;
}

export type ServerBlock = Extract<Reservation, { outcome: "reserved" }> & { server: string };

/** Above the base of 0, so that a standby sequence is never taken as proof that no token was granted. */
export const standbyCeiling = 1n as Token;
