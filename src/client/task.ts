/**
 * Runs one attempt of a FencedTask inside this process.
 *
 * | the work | recorded outcome | result |
 * | --- | --- | --- |
 * | returns | Succeeded, if the attempt is still current | `completed` |
 * | throws | Failed | its error |
 * | ends after the lease was lost or the caller aborted | Moved | HoldLost, or the abort reason |
 */
import { maxCheckpointBytes } from "../api/config/agent.ts";
import { after } from "../core/time.ts";
import { transientRetryMs } from "../holder/backoff.ts";
import { decodeCheckpoint, encodeCheckpoint } from "../holder/checkpoints.ts";
import type { Reply } from "../holder/client.ts";
import { HoldLost } from "../holder/lease.ts";
import { acquireInOrder, type LockRef } from "../holder/lock-order.ts";
import { beginAttempt, isAlreadyDone, isUnconfirmed, type RunningAttempt } from "../holder/task-attempt.ts";
import type { FailedReply } from "../holder/task-client.ts";
import {
  checkAdditionalLocks,
  describeBackoff,
  isTaskId,
  nameTask,
  openTask,
  type TaskSettings,
} from "../holder/task-open.ts";
import { sleepUnlessAborted } from "../holder/wait.ts";
import { systemClock, systemRandom } from "../runtime/clock.ts";
import {
  acquireLease,
  type AcquireOptions,
  type Holding,
  prepareAcquisition,
  startWork,
} from "./acquisition.ts";
import { HoldBusy, HoldUnreachable, TaskError } from "./errors.ts";
import type { Client } from "./holding.ts";
import type { LeaseRequest } from "./nesting.ts";
import { fenceRefusal, StaleToken } from "./refusal.ts";
import { makeTaskSteps, type RunStep } from "./task-steps.ts";

/** Identifies a task and its lock. The settings apply only when the task is created. */
export interface TaskDefinition extends LockRef, TaskSettings {
  /** Any text that is unique in the resource's namespace, such as `report-2026-12-01`. */
  id: string;
  /**
   * Up to 15 other locks of the same namespace to hold during the attempt, such as a gateway resource. Side effects under
   * their tokens belong to the task.
   */
  additionalLocks?: readonly (string | LockRef)[];
}

type TaskHolding = Omit<Holding, "release" | typeof Symbol.asyncDispose>;

/** The running attempt. Pass it wherever a holding is expected, such as to `withFence` and `runEffect`. */
export interface TaskRun<Checkpoint = unknown> extends TaskHolding {
  /** `namespace/name` of the FencedTask, for `fenceline tasks show`. */
  readonly name: string;
  /** One holding for each of `additionalLocks`, in the same order. */
  readonly additionalHoldings: readonly TaskHolding[];
  /** The last checkpoint that an earlier attempt saved. */
  readonly checkpoint: Checkpoint | undefined;
  /** Stores JSON of up to 16 KiB in the task. Work done after the last checkpoint runs again. Under an outage tolerance, it waits for the coordinator. */
  readonly saveCheckpoint: (checkpoint: Checkpoint) => Promise<void>;
  /** Like `withFence`, but skipped if an attempt of this task has committed a step of this name. */
  readonly step: RunStep;
}

/** `already_done`: an earlier call completed the task, and the work did not run. */
export type TaskResult<Result> = { status: "completed"; value: Result } | { status: "already_done" };

const toError = (task: string, { resource, key }: LockRef, reply: FailedReply): Error => {
  if (reply.kind === "silent") return new HoldUnreachable(`task ${task}`, reply.message);
  const { code, detail, holder, reason = "superseded" } = reply.problem;
  if (isUnconfirmed(reply)) return new HoldUnreachable(`task ${task}`, detail, code);
  if (code === "busy") return new HoldBusy(`task ${task}`, detail, holder);
  if (code === "lost" || code === "stale_fencing_token") return new HoldLost(resource, reason, { key });
  return new TaskError(
    task,
    code,
    code === "unknown_path" ? "the coordinator predates runTask: upgrade Fenceline" : detail,
  );
};

const makeTaskRun = <Checkpoint>(
  task: string,
  [holding, ...additionalHoldings]: readonly [Holding, ...Holding[]],
  attempt: RunningAttempt,
  step: RunStep,
): TaskRun<Checkpoint> => {
  const { resource, key, token, guarantee, connectionTokens, fencedTransactions, openEffects, lost } =
    holding;
  return {
    resource,
    ...(key !== undefined && { key }),
    token,
    guarantee,
    ...(connectionTokens && { connectionTokens }),
    ...(fencedTransactions && { fencedTransactions }),
    ...(openEffects !== undefined && { openEffects }),
    lost,
    state: () => holding.state(),
    name: task,
    additionalHoldings,
    checkpoint: decodeCheckpoint(attempt.checkpoint?.value) as Checkpoint | undefined,
    async saveCheckpoint(checkpoint) {
      const text = encodeCheckpoint(checkpoint);
      if (text === undefined)
        throw new TypeError(`task ${task}: a checkpoint must be JSON of at most ${maxCheckpointBytes} bytes`);
      const reply = await attempt.saveCheckpoint(text);
      if (reply.kind !== "ok") throw toError(task, holding, reply);
    },
    step,
  };
};

const prepareAdditional = (
  client: Client,
  own: LockRef,
  locks: NonNullable<TaskDefinition["additionalLocks"]>,
): LeaseRequest[] => {
  if (!Array.isArray(locks))
    throw new TypeError(`cannot run a task on ${own.resource}: pass additionalLocks as a list`);
  const requests = locks.map((lock) =>
    prepareAcquisition(client, typeof lock === "string" ? { resource: lock } : lock, {}),
  );
  const conflict = checkAdditionalLocks(own, requests);
  if (conflict !== undefined) throw new TypeError(`cannot run a task on ${own.resource}: ${conflict}`);
  return requests;
};

/** Waits out the backoff, then acquires the locks. `waitMs` covers both. */
const acquireAfter = async (
  task: string,
  backoffMs: number,
  acquisitions: readonly LeaseRequest[],
  options: AcquireOptions,
) => {
  const { waitMs, contactMs = transientRetryMs, signal = new AbortController().signal } = options;
  if (backoffMs > Math.max(0, waitMs ?? Infinity))
    throw new HoldBusy(`task ${task}`, describeBackoff(backoffMs), undefined);
  if (backoffMs > 0) await sleepUnlessAborted(systemClock, backoffMs, signal);
  const [own, ...others] = await acquireInOrder(
    acquisitions,
    { clock: systemClock, waitMs: waitMs && waitMs - backoffMs, signal },
    async (acquisition, limits) => {
      // The coordinator has responded to the request that opened the task.
      const lease = await acquireLease(acquisition, {
        ...options,
        ...limits,
        contactMs: Math.max(contactMs, limits.waitMs ?? Infinity),
      });
      return { ...lease, lost: lease.holding.lost, release: () => lease.holding.release() };
    },
  );
  if (own === undefined) throw new TypeError(`task ${task} has no lock`);
  return [own, ...others] as const;
};

/** Work that returns after its signal was aborted may have stopped early, so it is never recorded as successful. */
const classifyEnd = (
  outcome: PromiseSettledResult<unknown>,
  holdings: readonly Holding[],
  signal: AbortSignal | undefined,
) => {
  const error: unknown = outcome.status === "rejected" ? outcome.reason : undefined;
  const isLost = holdings.some((holding) => holding.state() === "lost");
  if (isLost || error instanceof HoldLost || fenceRefusal(error) instanceof StaleToken)
    return { outcome: "Moved", reason: "LeaseLost" } as const;
  if (signal?.aborted) return { outcome: "Moved", reason: "Interrupted" } as const;
  return outcome.status === "fulfilled"
    ? ({ outcome: "Succeeded" } as const)
    : ({ outcome: "Failed", reason: "Error" } as const);
};

/**
 * Creates or joins the task `id`, waits for its locks and runs `work` as one attempt. If the task has already succeeded,
 * `work` is not called. After an error or a crash, call it again to resume.
 *
 * @throws {@link TaskError} if the task has failed, is suspended or needs reconciliation, or access is denied.
 * @throws `HoldLost` if the lease was lost before the outcome was recorded.
 * @throws Any error of `acquire` or of `work`, or the reason of an aborted `signal`.
 * @example
 * ```ts
 * await runTask(client, { resource: "shop/orders", id: `fulfil-${id}` }, async (task) => {
 *   await task.step(pool, "reserve", (tx) => reserve(tx, id));
 *   const payment = await runEffect(pool, task, { name: "charge", id }, ({ key }) => charge(id, key));
 *   await task.step(pool, "ship", (tx) => ship(tx, id, payment.value));
 * });
 * ```
 */
export const runTask = async <Result, Checkpoint = unknown>(
  client: Client,
  { id, resource, key, additionalLocks = [], ...settings }: TaskDefinition,
  work: (task: TaskRun<Checkpoint>, signal: AbortSignal) => Promise<Result>,
  options: Omit<AcquireOptions, "key"> = {},
): Promise<TaskResult<Result>> => {
  const acquisition = prepareAcquisition(client, { resource, key }, options);
  if (!isTaskId(id) || typeof work !== "function")
    throw new TypeError(`cannot run a task on ${resource}: pass a non-empty string as id, and a function`);
  const acquisitions = [acquisition, ...prepareAdditional(client, acquisition, additionalLocks)];
  const tasks = client.tasks?.();
  if (tasks === undefined) throw new TypeError("runTask needs a client from connect()");
  const runner = { tasks, clock: systemClock, random: systemRandom };
  const { signal } = options;
  const task = nameTask(id, acquisition);

  signal?.throwIfAborted();
  const opened = await openTask(runner, task, { lock: acquisition, settings }, options);
  signal?.throwIfAborted();
  if (isAlreadyDone(opened)) return { status: "already_done" };
  if (opened.kind !== "ok") throw toError(task, acquisition, opened);

  // By default the caller's queue schedules the retries.
  const backoffMs = settings.backoffSeconds === undefined ? 0 : (opened.value.backoffMs ?? 0);
  const deadline = after(systemClock.mono(), options.waitMs ?? Infinity);
  const leases = await acquireAfter(task, backoffMs, acquisitions, options);
  const [own, ...others] = leases;
  const holdings = [own.holding, ...others.map(({ holding }) => holding)] as const;
  const leave = async (last: Reply<unknown>): Promise<void> => {
    if (isUnconfirmed(last)) own.hold.letGo();
    const released = leases.filter((lease) => lease !== own || !isUnconfirmed(last));
    await Promise.all(released.map((lease) => lease.release()));
  };

  const begun = await beginAttempt(runner, task, leases, { caller: signal, deadline });
  if (begun.kind !== "ok") {
    await leave(begun);
    if (isAlreadyDone(begun)) return { status: "already_done" };
    signal?.throwIfAborted();
    throw toError(task, acquisition, begun);
  }

  const { step, checkSettled, startRetention } = makeTaskSteps(task, opened.value, own.holding);
  const run = makeTaskRun<Checkpoint>(task, holdings, begun.value, step);
  const [outcome] = await Promise.allSettled([
    startWork({ acquisitions, holdings, signal }, async (stop) => {
      const value = await work(run, stop);
      checkSettled();
      return value;
    }),
  ]);
  const end = classifyEnd(outcome, holdings, signal);
  const loss: unknown = holdings.find(({ lost }) => lost.aborted)?.lost.reason;
  const ended = await begun.value.end(end);
  if (end.outcome === "Succeeded" && ended.kind === "ok") await startRetention();
  await leave(ended);

  if (loss instanceof HoldLost)
    throw new HoldLost(loss.resource, loss.reason, {
      key: loss.key,
      ...(outcome.status === "rejected" && { cause: outcome.reason }),
    });
  if (outcome.status === "rejected") throw outcome.reason;
  if (end.outcome === "Moved") throw signal?.reason;
  if (ended.kind !== "ok") throw toError(task, acquisition, ended);
  return { status: "completed", value: outcome.value };
};
