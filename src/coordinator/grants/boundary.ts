/** Resolves the boundary that guards a Lease, and advances it before a token is returned (step 4 of acquire.ts). */
import type { KeyAdvance } from "../../boundary/port.ts";
import { type ReadyBoundary, recordedBoundary, requireKeyMarks } from "../../boundary/access.ts";
import { maxPlausibleGap, claim, grant, grantedToken, type LeaseView, lossReason } from "../../core/lease.ts";
import type { ResourceSpec } from "../../core/resource.ts";
import { elapsed } from "../../core/time.ts";
import { outageToleranceMs } from "../../core/resource.ts";
import { renewAfterMs } from "../../core/timing.ts";
import { higher, type Token } from "../../core/token.ts";
import { keyOf, lockId } from "../../kube/leases.ts";
import {
  type AcquireStep,
  describeBoundary,
  done,
  keyMismatch,
  unguarded,
  type Granted,
  type Rejection,
  reject,
  unknownResource,
} from "./responses.ts";
import { ceilingOf, reserveToken } from "./choose-token.ts";
import type { Acquisition, CoordinatorDeps, ResolvedBoundary } from "../deps.ts";
import { isStillBound, resolveKeyBoundary } from "./key-binding.ts";
import { type CachedLease, readFresh, renewalDurationSeconds } from "../lease-cache.ts";

/** An acquisition with the boundary that its grant applies to. */
export type BoundAcquisition = Acquisition & ResolvedBoundary;

/**
 * Returns the boundary if it matches the one recorded in the Lease. On a mismatch, the resource and its credential are
 * reread once, because a replica with a stale copy would advance the wrong database. [R]
 */
export const resolveBoundary = async (
  deps: CoordinatorDeps,
  { resource }: Pick<Acquisition, "resource">,
  view: LeaseView,
): Promise<ResolvedBoundary | Rejection> => {
  if (resource.key !== undefined) return resolveKeyBoundary(deps, resource);
  const of = async (spec: ResourceSpec, fresh: boolean) => ({
    spec,
    access: await deps.boundaries.find(spec, view.uid, { fresh }),
  });
  let seen = await of(resource, false);
  if (seen.access.kind === "unready" || seen.access.hash !== view.boundary) {
    const fresh = await deps.resources.fresh(resource);
    if (fresh === undefined || fresh.deleted) return unknownResource(keyOf(resource));
    const mismatch = keyMismatch(fresh, undefined);
    if (mismatch !== undefined) return mismatch;
    seen = await of(fresh, true);
  }
  if (seen.access.kind === "unready")
    return reject("not_ready", seen.access.message, { condition: `BoundaryGuarded/${seen.access.reason}` });
  if (seen.access.hash !== view.boundary) return unguarded(seen.spec);
  return { resource: { ...seen.spec, key: undefined }, access: seen.access };
};

/** Timeout for counting unresolved side effects. The grant is valid without the count. */
const effectCountTimeoutMs = 500;

/** Maximum boundary advances per request. After that, the caller must retry. */
const maxAdvanceTries = 4;

/** Long enough to terminate a transaction. With the wait for a slot, it is within the 10 s that clients allow. */
const minBlockedWaitMs = 4_000;

/**
 * Blocked advances take turns, so one can outlast its request, and a caller without a response would conclude that the
 * coordinator is unreachable. After `blocked` the advance continues, and the caller's retry joins it.
 */
const advanceMark = async (
  { clock }: CoordinatorDeps,
  { boundary, hash }: ReadyBoundary,
  { resource: { key }, me, slot, deadline, shareAdvance }: Acquisition,
  token: Token,
): Promise<KeyAdvance | { outcome: "blocked" }> => {
  const { blocked, result } = shareAdvance({ boundaryHash: hash, key, token, holder: me }, (onBlocked) =>
    key === undefined
      ? boundary.advance(token, me, undefined, onBlocked)
      : requireKeyMarks(boundary).advance(key, token, me, undefined, onBlocked),
  );
  const advancing = slot.wait(result);
  const unblocked = await Promise.race([advancing, blocked]);
  if (unblocked !== undefined) return unblocked;
  slot.free();
  const overdue = Promise.withResolvers<{ outcome: "blocked" }>();
  const waitMs = Math.max(minBlockedWaitMs, elapsed(clock.mono(), deadline));
  const cancel = clock.timer(waitMs, () => overdue.resolve({ outcome: "blocked" }));
  try {
    return await Promise.race([advancing, overdue.promise]);
  } finally {
    cancel();
  }
};

/**
 * Advances the boundary (step 4) and builds the response. Every path that returns a token must call this. [R]
 *
 * `committed` is the Lease version that names this attempt, as written or read. The cache is not used, because after a
 * slow write it may already show a later holder.
 */
export const advanceBoundary = async (
  deps: CoordinatorDeps,
  guarded: BoundAcquisition,
  committed: Pick<CachedLease, "lease">,
): Promise<AcquireStep> => {
  const { resource, me, access } = guarded;
  const key = keyOf(resource);
  let { view } = committed.lease;
  if (access.kind === "none" || !access.onGrant) return done(await confirmGrant(deps, guarded, view, false));
  for (let round = 0; round < maxAdvanceTries; round += 1) {
    const token = grantedToken(view);
    const started = deps.clock.mono();
    const boundary = recordedBoundary(access, guarded.boundBy ?? view);
    const advanced = await advanceMark(deps, { ...access, boundary }, guarded, token);
    deps.metrics.advanceDuration.observe(elapsed(started, deps.clock.mono()) / 1000);
    if (advanced.outcome === "ok") return done(await confirmGrant(deps, guarded, view, true));
    if (advanced.outcome === "closed")
      return done(
        reject(
          "boundary_closed",
          `the boundary of ${key} is closed until the controller reopens it${resource.boundary.failure === undefined ? "" : ` (${resource.boundary.failure})`}: retry with the same attempt`,
          { retryAfterMs: 1000 },
        ),
      );
    if (advanced.outcome === "issuer_mismatch")
      return done(
        reject(
          "issuer_mismatch",
          `the boundary of ${key} belongs to the cluster ${advanced.issuer}: take it over, or use another boundary`,
        ),
      );
    // The Lease names this attempt, so the code must make the caller retry it or release it.
    if (advanced.outcome === "denied")
      return done(
        reject("outcome_unknown", advanced.message, {
          condition: "BoundaryGuarded/AdvanceDenied",
          retryAfterMs: 1000,
        }),
      );
    if (advanced.outcome === "blocked")
      return done(
        reject(
          "outcome_unknown",
          `an open transaction under an earlier token still blocks the grant of ${lockId(resource)}: retry with the same attempt`,
          { retryAfterMs: 1000 },
        ),
      );
    if (advanced.outcome === "unknown")
      return done(
        reject(
          "outcome_unknown",
          `${describeBoundary(resource)} is not responding (${advanced.message}): start it, or correct its Secret, then retry with the same attempt`,
          { condition: "BoundaryGuarded/BoundaryUnreachable", retryAfterMs: 1000 },
        ),
      );
    const now = await readFresh(deps, resource);
    if (now === undefined || claim(now.lease.view, me).kind !== "mine")
      return done(
        reject("lost", "the lease was lost before the grant completed: acquire with a new attempt", {
          reason: now === undefined ? "deleted" : lossReason(now.lease.view, me),
        }),
      );
    if (resource.key === undefined && now.lease.view.boundary !== access.hash)
      return done(unguarded(resource));
    view = now.lease.view;
    if (grantedToken(view) !== token) continue;
    const raised = await grantAboveMark(deps, guarded, now, advanced);
    if ("outcome" in raised) return done(raised);
    view = raised;
  }
  return done(
    reject("outcome_unknown", `the high-water mark of ${key} keeps changing: retry with the same attempt`),
  );
};

/**
 * Commits a token above the high-water mark, after the boundary revealed a rollback of the Lease or the sequence. The
 * same step routinely lifts a key above the floor.
 */
const grantAboveMark = async (
  deps: CoordinatorDeps,
  { resource, me, note }: BoundAcquisition,
  now: CachedLease,
  rejection: Extract<KeyAdvance, { outcome: "rejected" | "below_mark_floor" }>,
): Promise<LeaseView | Rejection> => {
  const mark = rejection.outcome === "rejected" ? rejection.mark : rejection.markFloor;
  const key = keyOf(resource);
  const { view } = now.lease;
  if (mark > ceilingOf(view) + maxPlausibleGap)
    return reject(
      "not_ready",
      `the boundary of ${key} has high-water mark ${mark}, far above any granted token: correct the mark, or raise spec.tokens.floor to it, which requires the force verb`,
      {
        condition: "TokensConsistent/ImplausibleMark",
      },
    );
  if (rejection.outcome === "rejected")
    deps.log.warn(
      { resource: key, token: mark },
      "the high-water mark is ahead of the Lease; raising the sequence",
    );
  const block = await reserveToken(deps, resource, higher(mark, resource.tokenFloor));
  if ("outcome" in block) return block;
  const change = grant(view, me, block, resource.durationSeconds, deps.clock.wall(), note);
  // Do not shorten a lease that this attempt was granted under its previous token.
  change.durationSeconds = renewalDurationSeconds(deps, now, change.durationSeconds);
  const written = await deps.leases.write(resource, now.lease, change);
  if (written.outcome === "ok") {
    deps.cache.put(resource, written.object);
    return written.object.view;
  }
  const after = await readFresh(deps, resource);
  // Regardless of the write's outcome, continue with the current Lease if this attempt still holds it.
  return after !== undefined && claim(after.lease.view, me).kind === "mine"
    ? after.lease.view
    : reject("lost", "the lease was lost before the grant completed: acquire with a new attempt", {
        reason: after === undefined ? "deleted" : lossReason(after.lease.view, me),
      });
};

const confirmGrant = async (
  deps: CoordinatorDeps,
  guarded: BoundAcquisition,
  view: LeaseView,
  advanced: boolean,
): Promise<Granted | Rejection> => {
  const { resource, boundBy } = guarded;
  if (boundBy !== undefined && !(await isStillBound(deps, resource, view, boundBy)))
    return reject(
      "outcome_unknown",
      `${describeBoundary(resource)} was rebound during the grant: retry with the same attempt`,
      { retryAfterMs: 200 },
    );
  return buildGrant(guarded, view, advanced);
};

const buildGrant = async (
  { resource, me, access, slot }: BoundAcquisition,
  view: LeaseView,
  advanced: boolean,
): Promise<Granted> => {
  const duration = view.durationSeconds ?? resource.durationSeconds;
  // Count after the advance, when earlier holders can no longer start a side effect.
  const counting =
    access.kind === "ready"
      ? access.boundary.openEffects?.({ key: resource.key, withinMs: effectCountTimeoutMs })
      : undefined;
  const effects = counting && (await slot.wait(counting));
  return {
    outcome: "granted",
    holder: me,
    token: grantedToken(view),
    leaseDurationMs: duration * 1000,
    renewAfterMs: renewAfterMs(duration, resource),
    outageToleranceMs: outageToleranceMs(resource),
    configuredDurationMs: resource.durationSeconds * 1000,
    guarantee: resource.guarantee,
    advanced,
    boundary: resource.boundary.type,
    connectionTokens: resource.boundary.connectionTokens,
    fencedTransactions: resource.boundary.fencedTransactions,
    openEffects: effects?.open,
  };
};
