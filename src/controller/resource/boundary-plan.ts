/**
 * What has to be done to the boundary of a resource.
 *
 * | boundary | and | plan |
 * | --- | --- | --- |
 * | cannot be reached, or is not installed | | stuck |
 * | none | the Lease is bound to one | bind |
 * | none | else | none |
 * | guarded | Lease or sequence are not in order | guarded if the Lease is bound to it, else stuck |
 * | guarded | it lost its past and is closed | reopen |
 * | guarded | the Lease is bound to another one | bind |
 * | guarded | its mark is below the token of a Lease that stands still | advance |
 * | guarded | else | guarded |
 *
 * Bind, in this order [R]: the target is guarded; the Lease is read; the target's mark is raised to the (token, holder)
 * of that version; the hash is written on condition of that version, else all of it begins anew. Where the credit is
 * void, or the mark is above the Lease's token, tokens are reserved after that read, above the mark, and the fresh
 * credit is written in the same update.
 *
 * Reopen: its closing id is seen; only then the Lease is read [R]; fresh credit, where it takes some, is written first;
 * then it is opened at the (token, holder) of that version, if it is still closed by the same id.
 */
import type { BoundaryAccess, BoundaryTrouble } from "../../boundary/access.ts";
import type { Refusals } from "../../boundary/port.ts";
import { drained, type HolderId, type LeaseChange, type LeaseView, validCredit } from "../../core/lease.ts";
import type { WallTime } from "../../core/time.ts";
import { noToken, type Token } from "../../core/token.ts";

/** What a look at the boundary showed. */
export type BoundaryCheck =
  | { kind: "marks"; granted: Token; refused: Refusals; closing: string | undefined }
  | ({ kind: "trouble" } & BoundaryTrouble);

export interface BoundaryInput {
  access: BoundaryAccess;
  /** Undefined where there is none that could be looked at. */
  check: BoundaryCheck | undefined;
  /** The Lease; undefined while it or the sequence is not in order. */
  lease: LeaseView | undefined;
  /** Hash of the boundary that the Lease is bound to, in order or not. */
  boundTo: string | undefined;
  /** For how long the Lease has named its token, in milliseconds. */
  unchangedMs: number;
}

export type BoundaryPlan =
  | { kind: "none" }
  | { kind: "guarded" }
  | ({ kind: "stuck" } & BoundaryTrouble)
  | { kind: "bind" }
  | { kind: "reopen"; closing: string }
  | { kind: "advance"; to: MarkTarget };

/** The next thing to do. Each but `none`, `guarded` and `stuck` is followed by another look. */
export const planBoundary = ({ access, check, lease, boundTo, unchangedMs }: BoundaryInput): BoundaryPlan => {
  if (access.kind === "unready") return { kind: "stuck", reason: access.reason, message: access.message };
  if (access.kind === "none")
    return lease !== undefined && boundTo !== undefined ? { kind: "bind" } : { kind: "none" };
  if (check === undefined) return { kind: "guarded" };
  if (check.kind === "trouble") return { kind: "stuck", reason: check.reason, message: check.message };
  const isBound = boundTo === access.hash;
  if (lease === undefined)
    return isBound
      ? { kind: "guarded" }
      : {
          kind: "stuck",
          reason: "BoundaryNotInstalled",
          message: "it is not guarded yet: first correct what LeaseBound and TokensConsistent report",
        };
  if (check.closing !== undefined) return { kind: "reopen", closing: check.closing };
  if (!isBound) return { kind: "bind" };
  const to = markTarget(lease, check.granted);
  return access.onGrant && to !== undefined && isBehind(lease, check.granted, unchangedMs)
    ? { kind: "advance", to }
    : { kind: "guarded" };
};

/** The holder of a mark whose token nobody holds; no attempt has this id. */
export const nobody: HolderId = "nobody/0";

/** What the mark is raised to for one version of the Lease. */
export interface MarkTarget {
  token: Token;
  holder: HolderId;
}

/** The (token, holder) of this version, or undefined where it takes fresh credit above `mark`. */
export const markTarget = (view: LeaseView, mark: Token): MarkTarget | undefined => {
  const credit = validCredit(view);
  return credit === undefined || mark > credit.token
    ? undefined
    : { token: credit.token, holder: view.holder ?? nobody };
};

/** The (token, holder) after a new block was reserved: its first token if somebody holds the Lease, else none of it. */
export const freshMarkTarget = (view: LeaseView, block: { base: Token; ceiling: Token }): MarkTarget =>
  view.holder === undefined || block.ceiling === block.base
    ? { token: block.base, holder: view.holder ?? nobody }
    : { token: (block.base + 1n) as Token, holder: view.holder };

/** The Lease under another boundary, under fresh credit where some was reserved. Holder and the rest stay. */
export const rebindLease = (
  view: LeaseView,
  boundary: string | undefined,
  fresh: { token: Token; ceiling: Token } | undefined,
  now: WallTime,
): LeaseChange => ({
  ...drained(view, now),
  boundary,
  credit: fresh === undefined ? view.credit : { uid: view.uid, ...fresh },
});

/** For this long after a grant the mark may be below the Lease's token: the coordinator is about to raise it. */
const advanceBoundMs = 15_000;

/** Did the mark of a boundary that learns of each grant fall behind a Lease whose token stood still for `stoodMs`? */
export const isBehind = (view: LeaseView, mark: Token, stoodMs: number): boolean => {
  const token = validCredit(view)?.token ?? noToken;
  return mark < token && stoodMs >= advanceBoundMs;
};
