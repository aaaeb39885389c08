import type { ProblemCode, ProblemExtras } from "../api/problem.ts";
import type { HolderId, LeaseView } from "../core/lease.ts";
import type { Guarantee } from "../core/resource.ts";
import type { MonoTime } from "../core/time.ts";
import type { Token } from "../core/token.ts";
import { type FencedLease, keyOf, type ResourceName } from "../kube/leases.ts";
import type { WriteResult } from "../kube/types.ts";
import type { Logger } from "../runtime/logger.ts";

/** An expected rejection of a request, with the details for its error response. */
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
  refuse("forbidden", "this attempt belongs to another identity: use a new attempt ID");

export const formatTooNew = (key: string, format: number): Refusal =>
  refuse("not_ready", `the Lease of ${key} has format ${format}: upgrade this replica`, {
    condition: "LeaseBound/NewerFormat",
  });

/** A granted lease. Its duration counts from when the caller sent the request. */
export interface Granted {
  outcome: "granted";
  holder: HolderId;
  token: Token;
  leaseDurationMs: number;
  renewAfterMs: number;
  /** The duration that a renewal grants. The first one can be shorter. */
  configuredDurationMs: number;
  guarantee: Guarantee;
  /** Whether the boundary already rejects all lower tokens. */
  advanced: boolean;
  /** Number of unresolved side effects left by earlier holders. Undefined if no count is available. */
  openEffects: number | undefined;
}

export interface Renewed {
  outcome: "renewed";
  leaseDurationMs: number;
  renewAfterMs: number;
}

/** The result of a release or force-release. */
export type Released = { outcome: "released" } | { outcome: "unchanged"; reason: string };

/** An authenticated identity and one of its attempts. */
export interface Caller {
  identity: string;
  attempt: string;
}

/** The holder's display name. */
export const holderDisplayName = ({ holder, note }: LeaseView): string | undefined =>
  note?.label ?? note?.pod ?? holder;

/** The result of one acquire try. */
export type AcquireStep =
  | { step: "done"; answer: Granted | Refusal }
  /** The resource is unavailable until `until`, unless the Lease changes. */
  | { step: "wait"; until: MonoTime }
  /** The resource is free, but an earlier waiter has priority until `until`. */
  | { step: "yield"; until: MonoTime }
  /** The Lease changed concurrently. Discard the chosen token and retry. */
  | { step: "again" }
  /** The caller disconnected or the replica is draining. Nothing was committed. */
  | { step: "abandoned" };

export const again: AcquireStep = { step: "again" };
export const done = (answer: Granted | Refusal): AcquireStep => ({ step: "done", answer });

/** The error for a Lease write that was definitely not applied, whether the cause is transient or permanent. */
export const notWritten = (
  { log }: { log: Logger },
  resource: ResourceName,
  written: Extract<WriteResult<FencedLease>, { outcome: "refused" | "unavailable" }>,
): Refusal => {
  const key = keyOf(resource);
  if (written.outcome === "unavailable")
    return refuse("store_unavailable", `the API server is not accepting writes: ${written.message}`, {
      retryAfterMs: written.retryAfterMs ?? 1000,
    });
  log.error({ resource: key, error: written.message }, "the API server rejected a Lease write");
  return refuse(
    "store_unavailable",
    `the API server rejected a write to the Lease of ${key}: ${written.message}`,
  );
};
