/**
 * Parses the coordinator's responses without a schema library, to keep the sidecar small. src/api defines the shapes
 * and codes. Parsers return undefined for invalid input and never throw.
 */
import type { ProblemCode } from "../api/http/problem-codes.ts";
import { type LossReason, parseLossReason } from "../core/loss.ts";
import { type Guarantee, guarantees } from "../core/resource.ts";
import { parseToken, type Token } from "../core/token.ts";
import { isFields, textOf } from "../core/unknown.ts";

/** Lease timings, measured from when the request was sent. */
export interface LeaseTiming {
  leaseDurationMs: number;
  renewAfterMs: number;
  /** How long the holder may work past its deadline. Each response replaces the previous value. */
  outageToleranceMs?: number | undefined;
}

export interface RenewResult extends LeaseTiming {
  /** Whether the key is bound to the caller's heartbeat. Older coordinators omit it. */
  bound?: boolean;
}

export interface HeartbeatResult extends LeaseTiming {
  /** The slots of the keys that were renewed. */
  slots: ReadonlySet<unknown>;
}

export interface Grant extends LeaseTiming {
  token: Token;
  /** The Lease's holderIdentity: `pod:<uid>/<attempt>` or `user:<hash>/<attempt>`. */
  holder: string;
  /** The resource's lease duration. Older coordinators omit it. */
  configuredDurationMs?: number | undefined;
  guarantee: Guarantee;
  /** Number of unresolved side effects at the time of the grant. */
  openEffects?: number | undefined;
  /** The type of the resource's boundary. Older coordinators omit it. */
  boundary?: string | undefined;
  /** Whether the boundary accepts tokens in connection options. */
  connectionTokens?: boolean | undefined;
  /** Whether the resource sets `transactionRoles`. Unlike the guarantee, this does not depend on a probe. */
  fencedTransactions?: boolean | undefined;
}

/** Whether the lease was released, or why it had already ended. */
export type ReleaseResult = { released: true } | { released: false; reason: LossReason };

export interface ForceResult {
  /** False if there was no holder. */
  released: boolean;
  holderName: string | undefined;
  token: string | undefined;
}

/** An error response. Unknown codes from a newer coordinator are preserved. */
export interface ProblemResponse {
  code: ProblemCode | (string & {});
  detail: string;
  holder?: string | undefined;
  /** The holder's display name. */
  holderName?: string | undefined;
  ahead?: number | undefined;
  reason?: LossReason | undefined;
  taskState?: string | undefined;
  retryAfterMs?: number | undefined;
  /** Added by the S3 relay: the remaining outage tolerance of its lease. */
  toleratedForMs?: number | undefined;
  /** This replica predates the request. During a rolling upgrade, another one can serve it. */
  outdated?: true;
}

const countOf = (value: unknown): number | undefined =>
  typeof value === "number" && Number.isFinite(value) && value >= 0 ? value : undefined;

const timingOf = (body: Record<string, unknown>): LeaseTiming | undefined => {
  const leaseDurationMs = countOf(body["leaseDurationMs"]);
  const renewAfterMs = countOf(body["renewAfterMs"]);
  return leaseDurationMs === undefined || renewAfterMs === undefined
    ? undefined
    : { leaseDurationMs, renewAfterMs, outageToleranceMs: countOf(body["outageToleranceMs"]) };
};

/** Parses an acquire response. An unknown guarantee is treated as `Advisory`. */
export const readGrant = (body: unknown): Grant | undefined => {
  if (!isFields(body)) return undefined;
  const timing = timingOf(body);
  const token = parseToken(textOf(body["token"]) ?? "");
  const holder = textOf(body["holder"]);
  if (timing === undefined || token === undefined || token === 0n || holder === undefined) return undefined;
  return {
    ...timing,
    token,
    holder,
    configuredDurationMs: countOf(body["configuredDurationMs"]),
    guarantee: guarantees.find((known) => known === body["guarantee"]) ?? "Advisory",
    openEffects: countOf(body["openEffects"]),
    boundary: textOf(body["boundary"]),
    connectionTokens: body["connectionTokens"] === true || undefined,
    fencedTransactions: body["fencedTransactions"] === true || undefined,
  };
};

export const readTiming = (body: unknown): RenewResult | undefined => {
  if (!isFields(body)) return undefined;
  const timing = timingOf(body);
  const bound = body["bound"];
  return timing && typeof bound === "boolean" ? { ...timing, bound } : timing;
};

export const readHeartbeat = (body: unknown): HeartbeatResult | undefined => {
  if (!isFields(body) || !Array.isArray(body["slots"])) return undefined;
  const timing = timingOf(body);
  return timing && { ...timing, slots: new Set(body["slots"]) };
};

export const readRelease = (body: unknown): ReleaseResult | undefined => {
  if (!isFields(body)) return undefined;
  if (body["released"] === true) return { released: true };
  if (body["released"] !== false) return undefined;
  return { released: false, reason: parseLossReason(body["reason"]) ?? "superseded" };
};

/** The current holder of a resource and the highest token granted. */
export interface Owner {
  holder: string | undefined;
  token: Token;
  expired: boolean;
}

export const readOwner = (body: unknown): Owner | undefined => {
  if (!isFields(body)) return undefined;
  const token = parseToken(textOf(body["highestToken"]) ?? "");
  return token === undefined
    ? undefined
    : { holder: textOf(body["holder"]), token, expired: body["expired"] === true };
};

export const readForce = (body: unknown): ForceResult | undefined => {
  if (!isFields(body) || typeof body["released"] !== "boolean") return undefined;
  return {
    released: body["released"],
    holderName: textOf(body["holderName"]) ?? textOf(body["holder"]),
    token: textOf(body["token"]),
  };
};

/** Request fields that an older replica rejects, and the feature that needs each. */
const newerFields = new Map([
  ["key", "keys"],
  ["additionalLocks", "tasks with several locks"],
  ["backoffSeconds", "backoffSeconds for tasks without Jobs"],
]);

/** Parses `application/problem+json`. Returns undefined if the error is not Fenceline's. */
export const readProblem = (body: unknown): ProblemResponse | undefined => {
  if (!isFields(body)) return undefined;
  const code = textOf(body["code"]);
  if (code === undefined || body["type"] !== `urn:fenceline:problem:${code}`) return undefined;
  const detail = textOf(body["detail"]) ?? textOf(body["title"]) ?? code;
  const feature = newerFields.get(/^unknown field (\w+):/.exec(detail)?.[1] ?? "");
  if (code === "invalid_request" && feature !== undefined)
    return {
      code,
      detail: `the coordinator predates ${feature}: upgrade Fenceline on all replicas`,
      outdated: true,
    };
  return {
    code,
    detail,
    holder: textOf(body["holder"]),
    holderName: textOf(body["holderName"]),
    ahead: countOf(body["aheadOnThisReplica"]),
    reason: parseLossReason(body["reason"]),
    taskState: textOf(body["taskState"]),
    retryAfterMs: countOf(body["retryAfterMs"]),
    toleratedForMs: countOf(body["toleratedForMs"]),
  };
};
