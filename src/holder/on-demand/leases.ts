/**
 * The leases of one lock request, all or none. After (1) reserving room for them, each lock in order goes through:
 * (2) wait for its previous release, (3) wait for the grant, and later (4) release.
 *
 * | After | Result | Next |
 * | --- | --- | --- |
 * | step 1 | too many locks | `overloaded` |
 * | step 3 | granted | step 2 of the next lock, or respond |
 * | | busy | long-poll as a waiter; with too many waiters, `overloaded` |
 * | | no grant | step 4 for every lock of the request, then its error |
 * | step 4 | unknown | repeat in the background; the lock counts until the lease has expired |
 */
import { describeLock } from "../../core/lock-key.ts";
import { after } from "../../core/time.ts";
import { type Clock, waitAtMost } from "../../runtime/clock.ts";
import type { RuntimeDeps } from "../../runtime/deps.ts";
import { acquireRetryMs, releaseMs, transientRetryMs } from "../backoff.ts";
import type { CoordinatorClient } from "../client.ts";
import { type Holder, type HolderAttempt, makeHolder, type ReleaseEnd } from "../holder.ts";
import { HoldLost } from "../lease.ts";
import { acquireInOrder, type LockRef } from "../lock-order.ts";
import { type NoGrant, sleepUnlessAborted, unreachableCause } from "../wait.ts";
import type { Grant } from "../wire.ts";
import { makeLeaseClient } from "./lanes.ts";
import { lockLimits } from "./limits.ts";
import { LockProblem } from "./problem.ts";

export interface HeldLease extends LockRef {
  readonly holding: HolderAttempt;
  readonly grant: Grant;
  readonly lost: AbortSignal;
  readonly traceId?: string | undefined;
  /** Resolves after the first try. A release with an unknown outcome is repeated until the lease has expired. */
  release(): Promise<ReleaseEnd>;
  /** Stops renewing, and leaves the lease to expire. */
  abandon(): void;
}

interface LockRequestOptions {
  waitMs: number | undefined;
  label: string;
  /** From the caller's `traceparent`. */
  traceId?: string | undefined;
  /** Called once per cause when something other than a holder delays a lock. */
  onTrouble?: ((lock: LockRef, trouble: string) => void) | undefined;
  signal: AbortSignal | undefined;
}

export interface LeasePool {
  /**
   * Counts `count` locks toward the limit until `run` has settled.
   * @throws LockProblem if that exceeds the limit.
   */
  whileReserved<T>(count: number, run: () => Promise<T>): Promise<T>;
  /** @throws LockProblem once everything that the request acquired has been released. */
  acquire(locks: readonly LockRef[], options: LockRequestOptions): Promise<HeldLease[]>;
}

interface Pool extends RuntimeDeps {
  holder: Holder;
  /** Ends the retries of releases. */
  stopped: AbortSignal;
  /** The releases in flight, by lock. */
  releasing: Map<string, Promise<unknown>>;
  /** Locks that are requested, held or being released. */
  lockCount: number;
  /** Requests that long-poll. */
  waiterCount: number;
}

/** The response to a request that did not get this lock. */
export const toProblem = ({ resource, key }: LockRef, end: NoGrant): LockProblem => {
  const lock = describeLock(resource, key);
  const members = { resource, key };
  switch (end.kind) {
    case "busy":
      return new LockProblem("busy", end.detail, { ...members, holder: end.holder });
    case "lost":
      return new LockProblem(
        "lost",
        `${lock} was lost (${end.reason}) before the request had all of its locks: request them again`,
        { ...members, reason: end.reason },
      );
    case "rejected":
      return new LockProblem(end.code, end.detail, members);
    case "unreachable":
      return new LockProblem("not_ready", `${lock}: ${unreachableCause(end.code)}: ${end.detail}`, members);
    case "given_up":
      return new LockProblem(
        "not_ready",
        `${lock}: the lock server is stopping: request the lock again`,
        members,
      );
  }
};

/** `stopped` ends the retries of releases. */
export const makeLeasePool = (
  deps: RuntimeDeps & { client: CoordinatorClient },
  stopped: AbortSignal,
): LeasePool => {
  const holder = makeHolder({ ...deps, client: makeLeaseClient(deps) });
  const pool: Pool = { ...deps, holder, stopped, releasing: new Map(), lockCount: 0, waiterCount: 0 };
  return {
    async whileReserved(count, run) {
      reserve(pool, count);
      return run().finally(() => (pool.lockCount -= count));
    },
    acquire: (locks, options) => acquireAll(pool, locks, options),
  };
};

const acquireAll = async (pool: Pool, locks: readonly LockRef[], options: LockRequestOptions) => {
  reserve(pool, locks.length);
  // Each granted lease takes over its part of the count.
  let pending = locks.length;
  try {
    return await acquireInOrder(locks, { ...options, clock: pool.clock }, async (lock, limits) => {
      await waitForRelease(pool, lock);
      const lease = await waitForGrant(pool, lock, { ...options, ...limits });
      pending -= 1;
      return lease;
    });
  } catch (error) {
    throw error instanceof HoldLost ? toProblem(error, { kind: "lost", reason: error.reason }) : error;
  } finally {
    pool.lockCount -= pending;
  }
};

/** Step 1. */
const reserve = (pool: Pool, count: number): void => {
  if (pool.lockCount + count > lockLimits.maxLocks)
    throw new LockProblem(
      "overloaded",
      `${pool.lockCount} locks are held or requested, and the limit is ${lockLimits.maxLocks}: release some, or add replicas`,
    );
  pool.lockCount += count;
};

/** Step 2, or a caller would find the lock busy that it has just closed. A release may be queued, so this is bounded. */
const waitForRelease = async ({ releasing, clock }: Pool, { resource, key }: LockRef): Promise<void> => {
  const sent = releasing.get(describeLock(resource, key));
  if (sent !== undefined) await waitAtMost(clock, releaseMs, sent);
};

/** Step 3. Only a busy lock makes a request a waiter, or a burst for free locks would exceed the limit. */
const waitForGrant = async (
  pool: Pool,
  lock: LockRef,
  { label, traceId, waitMs, onTrouble, signal }: LockRequestOptions,
): Promise<HeldLease> => {
  let isAdmitted: boolean | undefined;
  const admitWaiter = (): boolean => {
    isAdmitted = pool.waiterCount < lockLimits.maxWaiters;
    if (isAdmitted) pool.waiterCount += 1;
    return isAdmitted;
  };
  const contactMs = waitMs === undefined ? undefined : Math.max(waitMs, transientRetryMs);
  const holding = pool.holder.hold({ ...lock, label, traceId, waitMs, contactMs, admitWaiter }, signal);
  let reported: string | undefined;
  const unsubscribe = holding.subscribe(({ state, trouble }) => {
    if (state !== "waiting" || trouble === undefined || trouble === reported) return;
    reported = trouble;
    onTrouble?.(lock, trouble);
  });
  const end = await holding.granted;
  unsubscribe();
  if (isAdmitted) pool.waiterCount -= 1;
  if (end.kind === "granted") return { ...lock, traceId, ...trackLease(pool, holding, end) };
  await releaseOnce(pool, holding);
  if (isAdmitted !== false) throw toProblem(lock, end);
  throw new LockProblem(
    "overloaded",
    `${describeLock(lock.resource, lock.key)} is not available, and ${lockLimits.maxWaiters} requests are already waiting: retry later, or lower the concurrency`,
  );
};

/** The lease counts toward the limit until it is abandoned or its release has ended. */
const trackLease = (pool: Pool, holding: HolderAttempt, grant: Grant) => {
  let ended: Promise<ReleaseEnd> | undefined;
  return {
    holding,
    grant,
    lost: holding.lost,
    release: () => (ended ??= release(pool, holding, grant)),
    abandon() {
      if (ended !== undefined) return;
      ended = Promise.resolve({ kind: "gone", reason: "deadline" });
      holding.letGo();
      pool.lockCount -= 1;
    },
  };
};

/** Step 4. */
const release = async (pool: Pool, holding: HolderAttempt, grant: Grant): Promise<ReleaseEnd> => {
  const end = await releaseOnce(pool, holding);
  if (end.kind === "unknown") {
    pool.log.warn({ resource: holding.resource, error: end.detail }, "a release failed; retrying");
    void retryRelease(pool, holding, grant).finally(() => (pool.lockCount -= 1));
  } else pool.lockCount -= 1;
  return end;
};

const releaseOnce = async ({ releasing }: Pool, holding: HolderAttempt): Promise<ReleaseEnd> => {
  const id = describeLock(holding.resource, holding.key);
  const sent = holding.release();
  releasing.set(id, sent);
  const end = await sent;
  if (releasing.get(id) === sent) releasing.delete(id);
  return end;
};

const retryRelease = async (
  { clock, random, stopped }: Pool,
  holding: HolderAttempt,
  grant: Grant,
): Promise<void> => {
  const expiry = after(
    clock.mono(),
    (grant.configuredDurationMs ?? grant.leaseDurationMs) + (grant.outageToleranceMs ?? 0),
  );
  for (let failures = 1; clock.mono() < expiry && !stopped.aborted; failures += 1) {
    await sleepUnlessAborted(clock, acquireRetryMs(failures, undefined, random), stopped);
    if ((await holding.release()).kind !== "unknown") return;
  }
};

/**
 * Resolves when all leases are `held` at once. One can become uncertain, or pass its deadline, while the request waits
 * for another lock or for its task, and its token must not be given out then.
 *
 * @throws LockProblem if a lease is lost, or is still uncertain after `timeoutMs` or when `signal` is aborted.
 */
export const confirmHeld = async (
  leases: readonly HeldLease[],
  { clock, timeoutMs, signal }: { clock: Clock; timeoutMs: number; signal: AbortSignal },
): Promise<void> => {
  let changed = Promise.withResolvers<void>();
  let isLate = false;
  const wake = (): void => changed.resolve();
  signal.addEventListener("abort", wake);
  const cleanups = [
    () => signal.removeEventListener("abort", wake),
    clock.timer(timeoutMs, () => {
      isLate = true;
      wake();
    }),
    ...leases.map(({ holding }) => holding.subscribe(wake)),
  ];
  try {
    for (;;) {
      const views = leases.map((lease) => ({ lease, ...lease.holding.view() }));
      const lost = views.find(({ state }) => state === "lost");
      if (lost !== undefined)
        throw toProblem(lost.lease, { kind: "lost", reason: lost.reason ?? "deadline" });
      const uncertain = views.find(({ state }) => state !== "held");
      if (uncertain === undefined) return;
      const { resource, key } = uncertain.lease;
      if (isLate || signal.aborted)
        throw new LockProblem(
          "not_ready",
          `${describeLock(resource, key)} cannot be renewed: ${uncertain.trouble ?? "a renewal is late"}: request the locks again`,
          { resource, key },
        );
      changed = Promise.withResolvers<void>();
      await changed.promise;
    }
  } finally {
    for (const cleanup of cleanups) cleanup();
  }
};
