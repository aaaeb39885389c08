/**
 * What happens to a right after its grant: renewed, given back, taken away.
 *
 * Each is one conditional write. A cached Lease is enough to try it; a refusal needs a fresh read. [R]
 */
import {
  believable,
  forced,
  type HolderId,
  holderId,
  leaseFormat,
  type LeaseChange,
  lossReason,
  released,
  type Renewal,
  renewal,
  renewed,
  grantedToken,
  validCredit,
} from "../core/lease.ts";
import type { ResourceSpec } from "../core/resource.ts";
import { elapsed } from "../core/time.ts";
import { renewAfterMs } from "../core/timing.ts";
import type { Token } from "../core/token.ts";
import { type FencedLease, heldSeconds, keyOf, type ResourceName } from "../kube/leases.ts";
import { raiseAbove } from "../token-store/raise.ts";
import {
  type Caller,
  formatTooNew,
  nameOf,
  notOwner,
  type Refusal,
  refuse,
  type Released,
  type Renewed,
  notWritten,
} from "./responses.ts";
import { type CachedLease, retryJitterMs, readFresh, termAfter } from "./lease-cache.ts";
import type { CoordinatorDeps } from "./deps.ts";

/** How often one request tries again after a conflict or an answer that got lost. */
const rounds = 5;

const busyWriting = (key: string): Refusal =>
  refuse(
    "outcome_unknown",
    `the Lease of ${key} keeps changing, or the API server loses its answers: ask again`,
    {
      retryAfterMs: 200,
    },
  );

const renewedAnswer = (resource: ResourceSpec, termSeconds: number): Renewed => ({
  outcome: "renewed",
  leaseDurationMs: termSeconds * 1000,
  renewAfterMs: renewAfterMs(termSeconds, resource),
});

/** Renews for a whole term, if attempt and token are the Lease's. */
export const renew = async (
  deps: CoordinatorDeps,
  resource: ResourceSpec,
  caller: Caller,
  token: Token,
): Promise<Renewed | Refusal> => {
  const me = holderId(caller.identity, caller.attempt);
  for (let round = 0; round < rounds; round += 1) {
    if (round > 1) await deps.clock.sleep(retryJitterMs(deps.random));
    const cached = round === 0 ? deps.cache.get(resource) : undefined;
    const hopeful = cached !== undefined && renewal(cached.lease.view, me, token).kind === "renew";
    const known = hopeful ? cached : await readFresh(deps, resource);
    if (known === undefined)
      return refuseRenewal(deps, resource, known, { kind: "lost", reason: "deleted" }, token);
    const decided = renewal(known.lease.view, me, token);
    if (decided.kind !== "renew") return refuseRenewal(deps, resource, known, decided, token);
    const termSeconds = termAfter(deps, known, resource.durationSeconds);
    const change = renewed(known.lease.view, termSeconds, deps.clock.wall());
    const written = await deps.leases.write(resource, known.lease, change);
    if (written.outcome === "ok") {
      deps.metrics.leaseAge.observe(elapsed(known.observation.since, deps.clock.mono()) / 1000);
      deps.cache.put(resource, written.object);
      return renewedAnswer(resource, termSeconds);
    }
    if (written.outcome === "refused" || written.outcome === "unavailable")
      return notWritten(deps, resource, written);
    if (written.outcome === "unknown") {
      const now = await readFresh(deps, resource);
      const applied = now !== undefined && now.lease.view.renewTime === change.renewTime;
      if (applied && renewal(now.lease.view, me, token).kind === "renew")
        return renewedAnswer(resource, termSeconds);
    }
  }
  return busyWriting(keyOf(resource));
};

const refuseRenewal = async (
  deps: CoordinatorDeps,
  resource: ResourceSpec,
  known: CachedLease | undefined,
  decided: Exclude<Renewal, { kind: "renew" }>,
  token: Token,
): Promise<Refusal> => {
  const lost = (reason: string) => {
    const view = known?.lease.view;
    // Kept of the last one alone.
    const by = reason === "forced" && view && grantedToken(view) === token ? view.forced : undefined;
    const detail =
      by === undefined
        ? `this attempt does not hold ${keyOf(resource)} any more: acquire with a new one`
        : `taken away by ${by}`;
    return refuse("lost", detail, { reason });
  };
  switch (decided.kind) {
    case "newer":
      return formatTooNew(keyOf(resource), decided.format);
    case "forbidden":
      return notOwner();
    case "regressed":
      return (await checkHigherToken(deps, resource, known, decided.ceiling, token)) ?? lost(decided.reason);
    case "lost": {
      if (decided.reason !== "deleted") return lost(decided.reason);
      // No Lease, or no valid credit in it: mostly it was deleted. Only a token above the sequence proves a restore.
      const sequence = await deps.storeOf(resource)?.read(keyOf(resource));
      const restored = sequence?.state === "open" && token > sequence.ceiling;
      const invalid = restored
        ? await checkHigherToken(deps, resource, known, sequence.ceiling, token)
        : undefined;
      return invalid ?? lost(decided.reason);
    }
  }
};

/**
 * A caller presents a token above `ceiling`, the highest that may have been granted. Up to {@link believable} above it
 * this proves a restore, and the sequence is raised; beyond that the request is refused as invalid.
 */
const checkHigherToken = async (
  deps: CoordinatorDeps,
  resource: ResourceSpec,
  known: CachedLease | undefined,
  ceiling: Token,
  token: Token,
): Promise<Refusal | undefined> => {
  if (token > ceiling + believable)
    return refuse(
      "invalid_request",
      `token ${token} was never granted for ${keyOf(resource)}: send the one of your own grant`,
      {
        field: "token",
      },
    );
  await raiseSequence(deps, resource, known?.lease, token);
  return undefined;
};

/**
 * Somebody holds a token that this Lease never granted, so the Lease went back in time: nobody is granted anything before
 * the sequence stands above it. Where that fails this replica remembers, and its next grant does it.
 */
const raiseSequence = async (
  deps: CoordinatorDeps,
  resource: ResourceSpec,
  lease: FencedLease | undefined,
  seen: Token,
): Promise<void> => {
  const key = keyOf(resource);
  deps.log.warn(
    { resource: key, token: seen },
    "a caller holds a token above the Lease; raising the sequence",
  );
  const suspect = deps.cache.reportHigherToken(resource, seen);
  const store = deps.storeOf(resource);
  if (store === undefined) return;
  const raised = await raiseAbove(deps, store, resource, lease, suspect.seen);
  if (raised.outcome !== "raised") return;
  if (raised.lease !== undefined) deps.cache.put(resource, raised.lease);
  deps.cache.repaired(resource, suspect);
};

/** Gives the right back. Late or repeated it changes nothing and says why. */
export const release = async (
  deps: CoordinatorDeps,
  resource: ResourceName,
  caller: Caller,
  token: Token,
): Promise<Released | Refusal> => {
  const me = holderId(caller.identity, caller.attempt);
  return vacate(deps, resource, {
    may: (known) => {
      const decided = renewal(known.lease.view, me, token);
      if (decided.kind === "forbidden") return notOwner();
      if (decided.kind === "newer") return formatTooNew(keyOf(resource), decided.format);
      if (decided.kind === "renew") return true;
      return { outcome: "unchanged", reason: decided.reason };
    },
    change: (known) => released(known.lease.view, deps.clock.wall()),
    done: (known) => hasEnded(known, me, "released"),
    absent: "deleted",
    fromCache: true,
  });
};

const nobody = "nobody holds it";

/** Whom the right was taken from. */
interface Taken {
  holder?: HolderId;
  holderName?: string | undefined;
  token?: Token | undefined;
}

/** An operator takes the right away; `why` names who and for what reason. */
export const force = async (
  deps: CoordinatorDeps,
  resource: ResourceName,
  why: string,
): Promise<(Released & Taken) | Refusal> => {
  let taken: Taken = {};
  const result = await vacate(deps, resource, {
    may: (known) => {
      const { view } = known.lease;
      if (view.holder === undefined || !view.ours || view.terminating)
        return { outcome: "unchanged", reason: nobody };
      if (view.format > leaseFormat) return formatTooNew(keyOf(resource), view.format);
      const token = validCredit(view)?.token;
      taken = { holder: view.holder, holderName: nameOf(view), token };
      return true;
    },
    change: (known) => forced(known.lease.view, why, deps.clock.wall()),
    done: (known) => taken.holder !== undefined && hasEnded(known, taken.holder, "forced"),
    absent: nobody,
    fromCache: false,
  });
  return result.outcome === "released" ? { ...result, ...taken } : result;
};

const hasEnded = (known: CachedLease, holder: HolderId, reason: string): boolean =>
  known.lease.view.holder !== holder && lossReason(known.lease.view, holder) === reason;

interface Vacating {
  may(known: CachedLease): true | Released | Refusal;
  change(known: CachedLease): LeaseChange;
  /** A write of ours whose answer was lost turned out to be there. */
  done(known: CachedLease): boolean;
  /** Why nothing was changed where there is no Lease. */
  absent: string;
  fromCache: boolean;
}

/** Takes the holder out of the Lease: the loop behind release and force. */
const vacate = async (
  deps: CoordinatorDeps,
  resource: ResourceName,
  how: Vacating,
): Promise<Released | Refusal> => {
  let wrote = false;
  for (let round = 0; round < rounds; round += 1) {
    if (round > 1) await deps.clock.sleep(retryJitterMs(deps.random));
    const cached = round === 0 && how.fromCache ? deps.cache.get(resource) : undefined;
    const hopeful = cached !== undefined && how.may(cached) === true;
    const known = hopeful ? cached : await readFresh(deps, resource);
    if (known === undefined) return { outcome: "unchanged", reason: how.absent };
    if (wrote && how.done(known)) return { outcome: "released" };
    const may = how.may(known);
    if (may !== true) return may;
    const written = await deps.leases.write(resource, known.lease, how.change(known));
    if (written.outcome === "ok") {
      deps.metrics.holdDuration.observe(heldSeconds(known.lease, deps.clock.wall()));
      deps.cache.put(resource, written.object);
      return { outcome: "released" };
    }
    if (written.outcome === "refused" || written.outcome === "unavailable")
      return notWritten(deps, resource, written);
    wrote ||= written.outcome === "unknown";
  }
  return busyWriting(keyOf(resource));
};
