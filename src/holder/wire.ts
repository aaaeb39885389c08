/**
 * The coordinator's answers, read by hand: an agent beside every pod has no room for a schema library. Shapes and codes
 * are those of src/api; what is not understood is `undefined`, never an error.
 */
import type { ProblemCode } from "../api/problem-codes.ts";
import { type LossReason, parseLossReason } from "../core/loss.ts";
import { type Guarantee, guarantees } from "../core/resource.ts";
import { parseToken, type Token } from "../core/token.ts";

/** A right for one term, which counts from the moment its request was sent. */
export interface Term {
  leaseDurationMs: number;
  renewAfterMs: number;
}

export interface Grant extends Term {
  token: Token;
  /** `pod:<uid>/<attempt>` or `user:<hash>/<attempt>`: as the Lease names it. */
  holder: string;
  /** The resource's lease duration. Older coordinators omit it. */
  configuredDurationMs?: number | undefined;
  guarantee: Guarantee;
  /** Effects outside without a known end when it was granted. */
  openEffects?: number | undefined;
}

/** Given back, or why there was nothing to give back. */
export type ReleaseResult = { released: true } | { released: false; reason: LossReason };

export interface ForceResult {
  /** False: nobody held it. */
  released: boolean;
  holderName: string | undefined;
  token: string | undefined;
}

/** An error answer. A code that a newer coordinator made up is kept as it came. */
export interface ProblemAnswer {
  code: ProblemCode | (string & {});
  detail: string;
  holder?: string | undefined;
  /** The holder as people know him. */
  holderName?: string | undefined;
  ahead?: number | undefined;
  reason?: LossReason | undefined;
  retryAfterMs?: number | undefined;
}

type JsonFields = Record<string, unknown>;

export const isFields = (value: unknown): value is JsonFields => typeof value === "object" && value !== null;
const textOf = (value: unknown): string | undefined => (typeof value === "string" ? value : undefined);
const countOf = (value: unknown): number | undefined =>
  typeof value === "number" && Number.isFinite(value) && value >= 0 ? value : undefined;

const termOf = (body: JsonFields): Term | undefined => {
  const leaseDurationMs = countOf(body["leaseDurationMs"]);
  const renewAfterMs = countOf(body["renewAfterMs"]);
  return leaseDurationMs === undefined || renewAfterMs === undefined
    ? undefined
    : { leaseDurationMs, renewAfterMs };
};

/** Reads an answer of acquire. A guarantee that is not known is no guarantee: `Advisory`. */
export const readGrant = (body: unknown): Grant | undefined => {
  if (!isFields(body)) return undefined;
  const term = termOf(body);
  const token = parseToken(textOf(body["token"]) ?? "");
  const holder = textOf(body["holder"]);
  if (term === undefined || token === undefined || token === 0n || holder === undefined) return undefined;
  return {
    ...term,
    token,
    holder,
    configuredDurationMs: countOf(body["configuredDurationMs"]),
    guarantee: guarantees.find((known) => known === body["guarantee"]) ?? "Advisory",
    openEffects: countOf(body["openEffects"]),
  };
};

export const readTerm = (body: unknown): Term | undefined => (isFields(body) ? termOf(body) : undefined);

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

/** Reads `application/problem+json`; undefined for an error of somebody else. */
export const readProblem = (body: unknown): ProblemAnswer | undefined => {
  if (!isFields(body)) return undefined;
  const code = textOf(body["code"]);
  if (code === undefined || body["type"] !== `urn:fenceline:problem:${code}`) return undefined;
  return {
    code,
    detail: textOf(body["detail"]) ?? textOf(body["title"]) ?? code,
    holder: textOf(body["holder"]),
    holderName: textOf(body["holderName"]),
    ahead: countOf(body["aheadOnThisReplica"]),
    reason: parseLossReason(body["reason"]),
    retryAfterMs: countOf(body["retryAfterMs"]),
  };
};
