/** The steps of acquiring a lease and working under it, shared by the public functions. */
import { hostname } from "node:os";
import { parseTraceId } from "../api/http/headers.ts";
import { describeLock, isLockKey, keyRequirement } from "../core/lock-key.ts";
import type { Guarantee } from "../core/resource.ts";
import type { Token } from "../core/token.ts";
import type { Holder, HolderAttempt, ReleaseEnd } from "../holder/holder.ts";
import { HoldLost } from "../holder/lease.ts";
import type { LockRef } from "../holder/lock-order.ts";
import type { NoGrant } from "../holder/wait.ts";
import { HoldBusy, HoldNested, HoldRefused, HoldUnreachable } from "./errors.ts";
import { type LeaseRequest, findOwnLease, runInScope, withDisposeScope } from "./nesting.ts";
import { registerAttempt } from "./tolerance.ts";

/** Options of `acquire` and `withHolding`. */
export interface AcquireOptions {
  /** Locks one key of a keyed resource, such as an account ID: 1 to 256 bytes of UTF-8. */
  key?: string | undefined;
  /** Milliseconds to wait while the resource is busy; 0 fails immediately. Default: no limit. */
  waitMs?: number | undefined;
  /** Milliseconds to wait for the coordinator's first response. Default: 10,000. */
  contactMs?: number;
  /** Display name of the holder, 1 to 128 printable characters. Default: the host or pod name. */
  label?: string;
  /** The caller's W3C `traceparent`. Its trace ID is logged with the grant, loss and effects. An invalid one is ignored. */
  traceparent?: string | undefined;
  /** Called once per reason when something other than a holder delays the grant. Default: emits a process warning. */
  onTrouble?: (why: string) => void;
  /** Cancels the wait. */
  signal?: AbortSignal | undefined;
}

/** A lease with its fencing token. Pass it to `withFence`. `await using` releases it at the end of the block. */
export interface Holding extends AsyncDisposable {
  /** `namespace/name`. */
  readonly resource: string;
  /** The locked key, if the resource has keys. */
  readonly key?: string;
  readonly token: bigint;
  /** The guarantee that the boundary provided when the token was granted. */
  readonly guarantee: Guarantee;
  /** Set if the resource accepts the token from `connectionOptions`. */
  readonly connectionTokens?: true;
  /** Set if the resource has `transactionRoles`, whatever the guarantee. */
  readonly fencedTransactions?: true;
  /** Number of unresolved side effects left by earlier holders. `openEffects()` lists them. */
  readonly openEffects?: number;
  /** The trace ID of the `traceparent` option, if that was valid. */
  readonly traceId?: string;
  /** Aborted with {@link HoldLost} when the lease is lost. A lost lease is never regained. */
  readonly lost: AbortSignal;
  /**
   * The current state. It checks the deadline first, so it is correct even after a pause that delayed the timers.
   * While it is `uncertain`, start no work that the boundary does not guard.
   */
  state(): "held" | "uncertain" | "lost" | "released";
  /** Stops renewing and releases the lease, within 2 s. Never rejects. Call it again to retry an `unknown` result. */
  release(): Promise<ReleaseEnd>;
}

/** A nested acquire waits this long first, because work may start its successor just before it returns. */
const nestedGraceMs = 2000;

const toAcquireError = (
  { resource, key }: LockRef,
  end: NoGrant,
  signal: AbortSignal | undefined,
): unknown => {
  const lock = describeLock(resource, key);
  switch (end.kind) {
    case "busy":
      return new HoldBusy(lock, end.detail, end.holder);
    case "lost":
      return new HoldLost(resource, end.reason, { key });
    case "rejected":
      return new HoldRefused(lock, end.code, end.detail);
    case "unreachable":
      return new HoldUnreachable(lock, end.detail, end.code);
    case "given_up":
      return signal?.reason;
  }
};

const readState = (hold: HolderAttempt): ReturnType<Holding["state"]> => {
  const { state } = hold.view();
  // After the grant, only a release leads back to "waiting".
  return state === "waiting" ? "released" : state;
};

/** Without a warning, a misconfigured resource would look like a hung program. */
const warn = (lock: string) => (why: string) =>
  process.emitWarning(`${lock} is not granted yet, retrying: ${why}`, "FencelineWarning");

/** Validates a request without sending it. */
export const prepareAcquisition = (
  client: Holder,
  { resource, key }: LockRef,
  { waitMs, contactMs }: AcquireOptions,
): LeaseRequest => {
  if (typeof resource !== "string" || !/^[^/]+\/[^/]+$/.test(resource))
    throw new TypeError(
      `${JSON.stringify(resource)} is not a valid resource name: write namespace/name, with lower-case letters, digits and dashes`,
    );
  for (const [name, value] of Object.entries({ waitMs, contactMs }))
    if (value !== undefined && isNaN(value))
      throw new TypeError(`cannot acquire ${resource}: ${name} is ${value}: pass a number of milliseconds`);
  if (key !== undefined && !isLockKey(key))
    throw new TypeError(`cannot acquire ${resource}: the key must be a string of ${keyRequirement}`);
  return { client, resource, key };
};

const waitForGrant = async (acquisition: LeaseRequest, options: AcquireOptions) => {
  const { client, resource, key } = acquisition;
  const lock = describeLock(resource, key);
  const { contactMs = 10_000, label = hostname(), onTrouble = warn(lock), signal } = options;
  const traceId = parseTraceId(options.traceparent);
  let reported: string | undefined;
  const wait = async (waitMs: number | undefined) => {
    signal?.throwIfAborted();
    const hold = client.hold({ resource, key, waitMs, contactMs, label, traceId }, signal);
    const unsubscribe = hold.subscribe((view) => {
      if (view.state !== "waiting" || view.trouble === undefined || view.trouble === reported) return;
      reported = view.trouble;
      onTrouble(reported);
    });
    const end = await hold.granted;
    unsubscribe();
    // A grant that arrived after its deadline still has to be released.
    if (end.kind !== "granted") await hold.release();
    return { hold, end };
  };
  if (options.waitMs === undefined && findOwnLease(acquisition) !== undefined) {
    const first = await wait(nestedGraceMs);
    if (first.end.kind === "granted") return first;
    signal?.throwIfAborted();
    const own = findOwnLease(acquisition);
    if (own?.scoped) throw new HoldNested(lock);
    if (own !== undefined)
      onTrouble(
        "an earlier acquire() of this client still holds it; this is a deadlock if that code waits for this call",
      );
  }
  return wait(options.waitMs);
};

/** Waits for the lease. `hold` and `token` are for task requests. */
export const acquireLease = async (
  acquisition: LeaseRequest,
  options: AcquireOptions,
): Promise<{ holding: Holding; hold: HolderAttempt; token: Token }> => {
  const { resource, key } = acquisition;
  const { hold, end } = await waitForGrant(acquisition, options);
  if (end.kind !== "granted") throw toAcquireError(acquisition, end, options.signal);
  const { token, guarantee, connectionTokens, fencedTransactions, openEffects } = end;
  const traceId = parseTraceId(options.traceparent);
  registerAttempt(hold);
  let releasing = false;
  acquisition.isHeld = () => !releasing && ["held", "uncertain"].includes(readState(hold));
  const holding = {
    resource,
    ...(key !== undefined && { key }),
    token,
    guarantee,
    ...(connectionTokens === true && { connectionTokens }),
    ...(fencedTransactions === true && { fencedTransactions }),
    ...(openEffects !== undefined && { openEffects }),
    ...(traceId !== undefined && { traceId }),
    lost: hold.lost,
    state: () => readState(hold),
    release() {
      releasing = true;
      return hold.release();
    },
  };
  return { holding: withDisposeScope(holding, [acquisition]), hold, token };
};

interface HeldLeases {
  acquisitions: readonly LeaseRequest[];
  holdings: readonly Holding[];
  signal: AbortSignal | undefined;
}

/** Calls `work` with a signal that is aborted when any lease is lost or the caller aborts. */
export const startWork = async <Result>(
  { acquisitions, holdings, signal }: HeldLeases,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> => {
  // Check the deadlines, so that work never starts under an expired lease.
  for (const holding of holdings) holding.state();
  const stop = AbortSignal.any([...holdings.map(({ lost }) => lost), ...(signal ? [signal] : [])]);
  stop.throwIfAborted();
  return runInScope(acquisitions, () => work(stop));
};

/** Releases the lease, and returns an error if it had been lost before. */
const releaseChecked = async (holding: Holding, options: ErrorOptions): Promise<HoldLost | undefined> => {
  const { resource, key } = holding;
  // Check the deadline now: a lease that expires during the release still covered the work.
  holding.state();
  const lostBefore: unknown = holding.lost.reason;
  const end = await holding.release();
  if (lostBefore instanceof HoldLost) return new HoldLost(resource, lostBefore.reason, { ...options, key });
  return end.kind === "gone" && end.reason !== "released"
    ? new HoldLost(resource, end.reason, { ...options, key })
    : undefined;
};

export const workAndRelease = async <Result>(
  leases: HeldLeases,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> => {
  const [outcome] = await Promise.allSettled([startWork(leases, work)]);
  const cause = outcome.status === "rejected" ? { cause: outcome.reason } : {};
  const losses = await Promise.all(leases.holdings.map((holding) => releaseChecked(holding, cause)));
  const loss = losses.find((one) => one !== undefined);
  if (loss !== undefined) throw loss;
  if (outcome.status === "rejected") throw outcome.reason;
  return outcome.value;
};
