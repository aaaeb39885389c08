/**
 * Acquires leases from the coordinator, renews them in the background and releases them.
 *
 * A lease can expire during the work, before this process notices. Only the boundary can reject a late write, so send
 * the token with every write.
 */
import { hostname } from "node:os";
import type { Guarantee } from "../core/resource.ts";
import { makeCoordinatorClient } from "../holder/client.ts";
import { type Holder, type HolderAttempt as Hold, makeHolder, type ReleaseEnd } from "../holder/holder.ts";
import { HoldLost } from "../holder/lease.ts";
import type { NoGrant } from "../holder/wait.ts";
import { systemClock, systemRandom } from "../runtime/clock.ts";
import { findDev } from "../runtime/dev-server.ts";
import { makeHttpClient } from "../runtime/http/client.ts";
import { makeLineLogger } from "../runtime/line-logger.ts";
import { exitCodeOf, HoldBusy, HoldRefused, HoldUnreachable } from "./errors.ts";

export { exitCodeOf, HoldBusy, HoldLost, HoldRefused, HoldUnreachable };

/** Address and credentials of the coordinator. */
export interface ConnectOptions {
  /** The coordinator: `https://host:port`. */
  server: string;
  /** PEM file with the CA certificates, reloaded when it changes. Default: the CAs that Node trusts. */
  caFile?: string;
  /** File with a bearer token for the audience `fenceline`, reloaded when it changes. */
  tokenFile: string;
}

/** A connection to one coordinator. It can hold any number of leases. */
export interface Client extends Holder {
  /** Closes the keep-alive connections. Release all leases first. */
  close(): void;
}

/** Options of {@link acquire} and {@link withHolding}. */
export interface AcquireOptions {
  /** Milliseconds to wait while the resource is busy; 0 fails immediately. Default: no limit. */
  waitMs?: number;
  /** Milliseconds to wait for the coordinator's first response. Default: 10,000. */
  contactMs?: number;
  /** Display name of the holder, 1 to 128 printable characters. Default: the host or pod name. */
  label?: string;
  /** Called once per reason when something other than a holder delays the grant. Default: emits a process warning. */
  onTrouble?: (why: string) => void;
  /** Cancels the wait. */
  signal?: AbortSignal;
}

/** A lease with its fencing token. Pass it to `withFence`. `await using` releases it at the end of the block. */
export interface Holding extends AsyncDisposable {
  /** `namespace/name`. */
  readonly resource: string;
  readonly token: bigint;
  /** The guarantee that the boundary provided when the token was granted. */
  readonly guarantee: Guarantee;
  /** Number of unresolved side effects left by earlier holders. `openEffects()` lists them. */
  readonly openEffects?: number;
  /** Aborted with {@link HoldLost} when the lease is lost. A lost lease is never regained. */
  readonly lost: AbortSignal;
  /**
   * The current state. It checks the deadline first, so it is correct even after a pause that delayed the timers.
   * Start no new work while it is `uncertain`.
   */
  state(): "held" | "uncertain" | "lost" | "released";
  /** Stops renewing and releases the lease, within 2 s. Never rejects. Call it again to retry an `unknown` result. */
  release(): Promise<ReleaseEnd>;
}

const findDevServer = (): ConnectOptions => {
  const dev = findDev();
  if (dev !== undefined) return dev;
  throw new TypeError("no coordinator: pass server and tokenFile, or start fenceline dev on this machine");
};

/**
 * Creates a client without sending a request. With no options, it uses the `fenceline dev` running on this machine.
 *
 * @throws TypeError if `server` is not an HTTPS URL, `tokenFile` is missing, or there are no options and
 * `fenceline dev` is not running.
 * @example
 * ```ts
 * const client = connect({ server: "https://fenceline.fenceline-system:8443", caFile, tokenFile });
 * ```
 */
export const connect = (options?: ConnectOptions): Client => {
  const { server, caFile, tokenFile } = options ?? findDevServer();
  if (!server || !tokenFile)
    throw new TypeError("connect() needs server and tokenFile, or no options at all");
  const http = makeHttpClient({ server, caFile, bearerFile: tokenFile, clock: systemClock });
  const client = makeCoordinatorClient({ http, clock: systemClock });
  const log = makeLineLogger({ level: "silent", clock: systemClock });
  const holder = makeHolder({ client, clock: systemClock, random: systemRandom, log });
  let closed = false;
  return {
    hold(...args) {
      if (closed) throw new TypeError("this client was closed: call connect() again");
      return holder.hold(...args);
    },
    close() {
      closed = true;
      http.close();
    },
  };
};

const toAcquireError = (resource: string, end: NoGrant, signal: AbortSignal | undefined): unknown => {
  switch (end.kind) {
    case "busy":
      return new HoldBusy(resource, end.detail, end.holder);
    case "lost":
      return new HoldLost(resource, end.reason);
    case "refused":
      return new HoldRefused(resource, end.code, end.detail);
    case "unreachable":
      return new HoldUnreachable(resource, end.detail, end.code);
    case "given_up":
      return signal?.reason;
  }
};

const readState = (hold: Hold): ReturnType<Holding["state"]> => {
  const { state } = hold.view();
  // After the grant, only a release leads back to "waiting".
  return state === "waiting" ? "released" : state;
};

/** Without a warning, a misconfigured resource would look like a hung program. */
const warn = (resource: string) => (why: string) =>
  process.emitWarning(`${resource} is not granted yet, retrying: ${why}`, "FencelineWarning");

/**
 * Waits for the lease on `resource` and renews it until it is released or lost. Renewals keep the process alive.
 *
 * @throws {@link HoldBusy} if `waitMs` elapses.
 * @throws {@link HoldLost} if the lease was lost before the grant arrived.
 * @throws {@link HoldRefused} if the resource does not exist or access is denied.
 * @throws {@link HoldUnreachable} if the coordinator is unavailable.
 * @throws TypeError if `resource` is not `namespace/name`, or a timeout is not a number.
 * @throws The reason of `signal` if it is aborted.
 * @example
 * ```ts
 * await using holding = await acquire(client, "shop/orders");
 * await withFence(pool, holding, (tx) => tx.query("update orders set state = 'paid'"));
 * ```
 */
export const acquire = async (
  client: Client,
  resource: string,
  { waitMs, contactMs = 10_000, label = hostname(), onTrouble = warn(resource), signal }: AcquireOptions = {},
): Promise<Holding> => {
  if (!/^[^/]+\/[^/]+$/.test(resource))
    throw new TypeError(
      `${JSON.stringify(resource)} is not a valid resource name: write namespace/name, in lower case`,
    );
  for (const [name, value] of Object.entries({ waitMs, contactMs }))
    if (value !== undefined && isNaN(value))
      throw new TypeError(`cannot acquire ${resource}: ${name} is ${value}: pass a number of milliseconds`);
  signal?.throwIfAborted();
  const hold = client.hold({ resource, waitMs, contactMs, label }, signal);
  let reported: string | undefined;
  const unsubscribe = hold.subscribe((view) => {
    if (view.state !== "waiting" || view.trouble === undefined || view.trouble === reported) return;
    reported = view.trouble;
    onTrouble(reported);
  });
  const end = await hold.granted;
  unsubscribe();
  if (end.kind !== "granted") {
    // A grant that arrived after its deadline still has to be released.
    await hold.release();
    throw toAcquireError(resource, end, signal);
  }
  const { token, guarantee, openEffects } = end;
  return {
    resource,
    token,
    guarantee,
    ...(openEffects !== undefined && { openEffects }),
    lost: hold.lost,
    state: () => readState(hold),
    release: () => hold.release(),
    async [Symbol.asyncDispose]() {
      await hold.release();
    },
  };
};

/**
 * Acquires the lease, runs `work` and releases the lease once `work` settles. The signal passed to `work` is aborted
 * when the lease is lost or `options.signal` is aborted.
 *
 * @throws {@link HoldLost} if the lease was lost before `work` finished, even if `work` succeeded. An error from
 * `work` becomes its `cause`.
 * @throws Any error of {@link acquire} or of `work`.
 * @example
 * ```ts
 * await withHolding(client, "shop/orders", (holding, signal) => importOrders(holding, signal));
 * ```
 */
export const withHolding = async <Result>(
  client: Client,
  resource: string,
  work: (holding: Holding, signal: AbortSignal) => Promise<Result>,
  options: AcquireOptions = {},
): Promise<Result> => {
  const holding = await acquire(client, resource, options);
  const { lost } = holding;
  const signal = options.signal === undefined ? lost : AbortSignal.any([lost, options.signal]);
  const [outcome] = await Promise.allSettled([startWork(holding, signal, work)]);
  // Check the deadline now: a lease that expires during the release still covered the work.
  holding.state();
  const lostBefore: unknown = lost.reason;
  const end = await holding.release();
  const cause = outcome.status === "rejected" ? { cause: outcome.reason } : undefined;
  if (lostBefore instanceof HoldLost) throw new HoldLost(resource, lostBefore.reason, cause);
  if (end.kind === "gone" && end.reason !== "released") throw new HoldLost(resource, end.reason, cause);
  if (outcome.status === "rejected") throw outcome.reason;
  return outcome.value;
};

const startWork = async <Result>(
  holding: Holding,
  signal: AbortSignal,
  work: (holding: Holding, signal: AbortSignal) => Promise<Result>,
): Promise<Result> => {
  // Check the deadline, so that work never starts under an expired lease.
  holding.state();
  signal.throwIfAborted();
  return work(holding, signal);
};
