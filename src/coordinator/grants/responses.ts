import { keysField } from "../../api/crds/lost-fields.ts";
import type { ProblemCode, ProblemExtras } from "../../api/http/problem.ts";
import type { HolderId, LeaseView } from "../../core/lease.ts";
import type { Guarantee, ResourceSpec } from "../../core/resource.ts";
import type { MonoTime } from "../../core/time.ts";
import type { Token } from "../../core/token.ts";
import { type FencedLease, keyOf, lockId, type LockName } from "../../kube/leases.ts";
import type { WriteResult } from "../../kube/types.ts";
import type { Logger } from "../../runtime/logger.ts";

/** An expected rejection of a request, with the details for its error response. */
export interface Rejection {
  outcome: "rejected";
  code: ProblemCode;
  detail: string;
  extras: ProblemExtras;
}

export const reject = (code: ProblemCode, detail: string, extras: ProblemExtras = {}): Rejection => ({
  outcome: "rejected",
  code,
  detail,
  extras,
});

export const unknownResource = (key: string): Rejection =>
  reject("unknown_resource", `there is no FencedResource ${key}: apply one, or correct the name`);

/** A keyed resource requires a key, and no other resource accepts one. */
export const keyMismatch = (resource: ResourceSpec, key: string | undefined): Rejection | undefined => {
  if ((resource.keys === undefined) === (key === undefined)) return undefined;
  // Holders of keys must be able to renew and release. The boundary registry rejects every grant.
  if (resource.lostFields?.includes(keysField)) return undefined;
  const detail =
    key === undefined
      ? "has one lock per key (spec.keys): give a key"
      : "has no keys: omit the key, or use a FencedResource with spec.keys";
  return reject("invalid_request", `${keyOf(resource)} ${detail}`, { field: "key" });
};

export const notOwner = (): Rejection =>
  reject("forbidden", "this attempt belongs to another identity: use a new attempt ID");

export const formatTooNew = (key: string, format: number): Rejection =>
  reject("not_ready", `the Lease of ${key} has format ${format}: upgrade this replica`, {
    condition: "LeaseBound/NewerFormat",
  });

/** A granted lease. Its duration counts from when the caller sent the request. */
export interface Granted {
  outcome: "granted";
  holder: HolderId;
  token: Token;
  leaseDurationMs: number;
  renewAfterMs: number;
  outageToleranceMs?: number | undefined;
  /** The duration that a renewal grants. The first one can be shorter. */
  configuredDurationMs: number;
  guarantee: Guarantee;
  /** Whether the boundary already rejects all lower tokens. */
  advanced: boolean;
  /** The type of the boundary. */
  boundary: string;
  connectionTokens: boolean | undefined;
  fencedTransactions: boolean | undefined;
  /** Number of unresolved side effects left by earlier holders. Undefined if no count is available. */
  openEffects: number | undefined;
}

export interface Renewed {
  outcome: "renewed";
  leaseDurationMs: number;
  renewAfterMs: number;
  outageToleranceMs?: number | undefined;
  /** For a key: whether it is bound to the caller's heartbeat. */
  bound?: boolean;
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
  | { step: "done"; response: Granted | Rejection }
  /** The resource is unavailable until `until`, unless the Lease changes. */
  | { step: "wait"; until: MonoTime }
  /** The resource is free, but an earlier waiter has priority until `until`. */
  | { step: "yield"; until: MonoTime }
  /** The Lease changed concurrently. Discard the chosen token and retry. */
  | { step: "again" }
  /** The caller disconnected or the replica is draining. Nothing was committed. */
  | { step: "abandoned" };

export const again: AcquireStep = { step: "again" };
export const done = (response: Granted | Rejection): AcquireStep => ({ step: "done", response });

/** The error for a Lease write that was definitely not applied, whether the cause is transient or permanent. */
export const notWritten = (
  { log }: { log: Logger },
  resource: LockName,
  written: Extract<WriteResult<FencedLease>, { outcome: "rejected" | "unavailable" }>,
): Rejection => {
  const key = lockId(resource);
  if (written.outcome === "unavailable")
    return reject("store_unavailable", `the API server is not accepting writes: ${written.message}`, {
      retryAfterMs: written.retryAfterMs ?? 1000,
    });
  log.error({ resource: key, error: written.message }, "the API server rejected a Lease write");
  return reject(
    "store_unavailable",
    `the API server rejected a write to the Lease of ${key}: ${written.message}`,
  );
};

/** Describes a resource's boundary for messages. */
export const describeBoundary = (resource: ResourceSpec): string =>
  `the boundary of ${keyOf(resource)} (${resource.boundary.name})`;

/** The error for a boundary that is not guarded yet. It is retryable unless the controller has reported a problem. */
export const unguarded = (resource: ResourceSpec): Rejection => {
  const { failure } = resource.boundary;
  const condition = "BoundaryGuarded/BoundaryNotInstalled";
  return failure === undefined
    ? reject(
        "not_ready",
        `${describeBoundary(resource)} is not guarded for this Lease yet: wait for the controller to set it up`,
        {
          condition,
          retryAfterMs: 1000,
        },
      )
    : reject("not_ready", `${failure} (boundary: ${resource.boundary.name})`, { condition });
};
