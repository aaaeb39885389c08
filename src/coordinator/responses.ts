import type { ProblemCode, ProblemExtras } from "../api/problem.ts";
import type { HolderId, LeaseView } from "../core/lease.ts";
import type { Guarantee } from "../core/resource.ts";
import type { MonoTime } from "../core/time.ts";
import type { Token } from "../core/token.ts";
import { type FencedLease, keyOf, type ResourceName } from "../kube/leases.ts";
import type { WriteResult } from "../kube/types.ts";
import type { Logger } from "../runtime/logger.ts";

/** A request that was understood and refused: an expected result, with what the caller should know. */
export interface Refusal {
  outcome: "refused";
  code: ProblemCode;
  detail: string;
  extras: ProblemExtras;
}

export const refuse = (code: ProblemCode, detail: string, extras: ProblemExtras = {}): Refusal => ({
  outcome: "refused",
  code,
  detail,
  extras,
});

export const unknownResource = (key: string): Refusal =>
  refuse("unknown_resource", `there is no FencedResource ${key}: apply one, or correct the name`);

export const notOwner = (): Refusal =>
  refuse("forbidden", "this attempt was made by another identity: choose an attempt of your own");

export const formatTooNew = (key: string, format: number): Refusal =>
  refuse("not_ready", `the Lease of ${key} has format ${format}: upgrade this replica`, {
    condition: "LeaseBound/NewerFormat",
  });

/** A right for one term, counted from the moment the caller sent its request. */
export interface Granted {
  outcome: "granted";
  holder: HolderId;
  token: Token;
  leaseDurationMs: number;
  renewAfterMs: number;
  /** The duration that a renewal grants. The first one can be shorter. */
  configuredDurationMs: number;
  guarantee: Guarantee;
  /** The boundary refuses every lower token from now on. */
  advanced: boolean;
  /** Effects outside without a known end: what owners before may have left. Undefined where nobody counts them. */
  openEffects: number | undefined;
}

export interface Renewed {
  outcome: "renewed";
  leaseDurationMs: number;
  renewAfterMs: number;
}

/** A release or a take-away: done, or changed nothing and says why. */
export type Released = { outcome: "released" } | { outcome: "unchanged"; reason: string };

/** Who asks: an identity that was authenticated, and one attempt of it. */
export interface Caller {
  identity: string;
  attempt: string;
}

/** A holder as people know him. */
export const nameOf = ({ holder, note }: LeaseView): string | undefined => note?.label ?? note?.pod ?? holder;

/** What one try to acquire comes to. */
export type AcquireStep =
  | { step: "done"; answer: Granted | Refusal }
  /** Somebody has it, at the longest until `until`. */
  | { step: "wait"; until: MonoTime }
  /** The resource is free, but an earlier waiter has priority until `until`. */
  | { step: "yield"; until: MonoTime }
  /** The Lease moved under us; what was chosen is thrown away. */
  | { step: "again" }
  /** The caller, or this replica, went away; nothing was committed. */
  | { step: "abandoned" };

export const again: AcquireStep = { step: "again" };
export const done = (answer: Granted | Refusal): AcquireStep => ({ step: "done", answer });

/** A Lease write that surely did not happen: not now, or never as it stands. */
export const notWritten = (
  { log }: { log: Logger },
  resource: ResourceName,
  written: Extract<WriteResult<FencedLease>, { outcome: "refused" | "unavailable" }>,
): Refusal => {
  const key = keyOf(resource);
  if (written.outcome === "unavailable")
    return refuse("store_unavailable", `the API server does not take writes: ${written.message}`, {
      retryAfterMs: written.retryAfterMs ?? 1000,
    });
  log.error({ resource: key, error: written.message }, "the API server refused a Lease write");
  return refuse(
    "store_unavailable",
    `the API server refused to write the Lease of ${key}: ${written.message}`,
  );
};
