/**
 * What has to be done for a task, and for the Jobs that make its attempts.
 *
 * | attempts and Jobs | and | plan |
 * | --- | --- | --- |
 * | an attempt is open | it has ended (see end.ts), or is not wanted any more | end |
 * | an attempt holds the resource | its app was seen to run | working |
 * | | it is over its time, or was cancelled | stop its Job, then end; where there is none, it loses the resource |
 * | a Job still runs | its attempt was ended while it waited for the resource | stop |
 * | an attempt is planned | its Job is not there | attempt: the same |
 * | | its Job has no pod for 30 s; or has one after all | blocked: the status says so |
 * | no attempt is open | Pending, not suspended, the back-off is over | attempt: the next |
 * | a Job has finished, and its template limits how long it stays | nobody has to look at it | expire |
 * | else | | wait |
 *
 * Each but `wait` is followed by another look. A Job that goes on without the pod of its last attempt, as one that Kueue
 * suspended and lets run again, is the attempt to come.
 */
import { jobNameLabel } from "../../api/names.ts";
import type { FencedTask } from "../../api/fenced-task.ts";
import type { AttemptPod, JobObject } from "../../api/k8s.ts";
import { type Block, hasEnded, isWorking, type Task, type TaskAttempt } from "../../core/task.ts";
import type { Token } from "../../core/token.ts";
import { endOf, isIdle, jobState, type SeenEnd, type SeenRight, unseenMs, workOf } from "./end.ts";
import { isOwned, templateOf } from "./job.ts";

export interface TaskView {
  object: FencedTask;
  task: Task;
  jobs: readonly JobObject[];
  pods: readonly AttemptPod[];
  /** What the Lease says of the attempt that counts. */
  right: SeenRight;
  /** For how long, in milliseconds, by this process's own clock. */
  since: {
    /** … the Lease has said so. */
    right: number;
    /** … the attempt that counts has held the resource. */
    held: number;
    checkpoint: number;
    /** … the Job of the attempt to come could have made a pod. */
    job: number;
    /** … the last attempt has been over. */
    end: number;
  };
  /** Milliseconds until the Lease has run out, unless it is renewed. */
  leaseMs: number;
  /** Milliseconds for which no Job is made: the last one was refused, or vanished. */
  pauseMs: number;
}

export type TaskPlan =
  | { kind: "wait"; ms: number }
  /** `revokes`: the resource is taken away from it first. */
  | { kind: "end"; attempt: TaskAttempt; end: SeenEnd; revokes?: boolean }
  | { kind: "working"; token: Token }
  | { kind: "stop" | "expire"; job: JobObject; change: { [field: string]: number } }
  | { kind: "attempt"; id: string }
  | { kind: "blocked"; id: string; why: Block | undefined };

const wait = (ms = Infinity): TaskPlan => ({ kind: "wait", ms });

/** Why an attempt that waited for the resource was ended, although its Job may go on: it is stopped. */
const unwanted: readonly string[] = ["NotNeeded", "Suspended"];

/** A Job that is to end at once gets this deadline: it stays as a record, unlike one that is deleted. */
const overNow = 1;
const stop = (job: JobObject): TaskPlan => ({
  kind: "stop",
  job,
  change: { activeDeadlineSeconds: overNow },
});

/** Neither finished nor told to end. */
const isRunning = (job: JobObject): boolean =>
  jobState(job) === "unfinished" && job.spec.activeDeadlineSeconds !== overNow;

const left = (seconds = Infinity, passedMs: number): number => seconds * 1000 - passedMs;

/** How long the attempt that holds the resource may go on, and what it is guilty of then. */
const deadlineOf = ({ object, since }: TaskView): { leftMs: number; late: string } => {
  const { spec } = object;
  const active = left(spec.activeDeadlineSeconds ?? templateOf(object).activeDeadlineSeconds, since.held);
  const progress = left(spec.progressDeadlineSeconds, since.checkpoint);
  return active <= progress
    ? { leftMs: active, late: "DeadlineExceeded" }
    : { leftMs: progress, late: "ProgressDeadlineExceeded" };
};

const podOf = ({ id, held }: TaskAttempt, pods: readonly AttemptPod[]): AttemptPod | undefined =>
  pods.findLast(({ metadata }) =>
    held === undefined
      ? metadata.labels?.[jobNameLabel] === id
      : held.owner.startsWith(`pod:${metadata.uid}/`),
  );

/** A Job that may run has its pod sooner. */
const podMs = 30_000;

const planPod = ({ object, task, since }: TaskView, id: string, isMissing: boolean): TaskPlan => {
  const reason = "PodMissing";
  if (isMissing === (task.reason === reason)) return wait();
  if (!isMissing) return { kind: "blocked", id, why: undefined };
  const look = `kubectl describe job ${id} -n ${object.metadata.namespace}`;
  return since.job < podMs
    ? wait(podMs - since.job)
    : { kind: "blocked", id, why: { reason, message: `the Job ${id} has no pod: ${look} says why` } };
};

const planOpen = (view: TaskView, attempt: TaskAttempt): TaskPlan => {
  const { object, task, jobs, pods, right, since } = view;
  const end = (end: SeenEnd | undefined): TaskPlan =>
    end === undefined ? wait() : { kind: "end", attempt, end };
  const moved = (reason: string) => end({ outcome: "Moved", reason });
  const job = jobs.find(({ metadata }) => metadata.name === attempt.id);
  const work = workOf(podOf(attempt, pods), job);
  if (attempt.held === undefined) {
    if (hasEnded(task)) return moved("NotNeeded");
    if (object.spec.suspend) return moved("Suspended");
    if (work.kind === "failed") return end({ outcome: "Failed", reason: work.reason });
    if (work.kind === "moved") return moved(work.reason);
    if (work.kind === "done") return moved("NotStarted");
    return planPod(view, attempt.id, work.kind === "gone" && work.goesOn && job?.spec.suspend !== true);
  }
  const isNamed = right === "held" || right === "expired";
  /** It may go on: what it works with goes first. */
  const halt = (why: SeenEnd): TaskPlan =>
    job !== undefined && isRunning(job)
      ? stop(job)
      : { kind: "end", attempt, end: why, revokes: job === undefined && isNamed };
  if (!isWorking(task)) return halt({ outcome: "Moved", reason: "Cancelled" });
  const { leftMs, late } = deadlineOf(view);
  const seen = endOf(work, right, { late: leftMs <= 0 ? late : undefined, rightMs: since.right });
  if (seen !== undefined) return seen.outcome === "Failed" && seen.reason === late ? halt(seen) : end(seen);
  if (task.state === "Leased" && work.kind === "working" && work.started)
    return { kind: "working", token: attempt.held.token };
  const quiet = work.kind === "gone" || isIdle(work, right) ? Math.max(0, unseenMs - since.right) : Infinity;
  return wait(Math.min(leftMs, right === "held" ? view.leaseMs : quiet));
};

/** The number that comes next; a Job from elsewhere may have had it. */
const nextId = ({ metadata }: FencedTask, { attempts, attemptsStarted }: Task): string => {
  let number = attemptsStarted + 1;
  while (attempts.some(({ id }) => id === `${metadata.name}-${number}`)) number += 1;
  return `${metadata.name}-${number}`;
};

const planNext = ({ object, task, jobs, pods, since, pauseMs }: TaskView): TaskPlan => {
  const { spec } = object;
  if (task.state !== "Pending" || spec.jobTemplate === undefined || spec.suspend) return wait();
  const planned = task.attempts.find(({ end }) => end === undefined);
  const own = jobs.filter((job) => isOwned(job, object));
  if (planned === undefined) {
    const last = task.attempts.at(-1);
    const goesOn = own.some((job) => job.metadata.name === last?.id && isRunning(job));
    if (goesOn && last !== undefined && podOf(last, pods) === undefined) return wait();
    const first = task.attempts.length === 0 || task.reason === "Retried";
    const backoffMs = first ? 0 : spec.backoffSeconds * 1000 - since.end;
    return backoffMs > 0 ? wait(backoffMs) : { kind: "attempt", id: nextId(object, task) };
  }
  if (own.some((job) => job.metadata.name === planned.id)) return wait();
  return pauseMs > 0 ? wait(pauseMs) : { kind: "attempt", id: planned.id };
};

const planJobs = ({ object, task, jobs }: TaskView): TaskPlan => {
  const isUnwanted = ({ metadata }: JobObject): boolean => {
    const last = task.attempts.findLast(({ id }) => id === metadata.name);
    return last?.held === undefined && unwanted.includes(last?.end?.reason ?? "");
  };
  const running = jobs.find((job) => isRunning(job) && isUnwanted(job));
  if (running !== undefined) return stop(running);
  const { ttlSecondsAfterFinished } = templateOf(object);
  if (ttlSecondsAfterFinished === undefined || task.state === "NeedsReconciliation") return wait();
  const isOpen = ({ metadata }: JobObject) =>
    task.attempts.some(({ id, end }) => id === metadata.name && end === undefined);
  const over = jobs.find(
    (job) =>
      isOwned(job, object) &&
      jobState(job) !== "unfinished" &&
      job.spec.ttlSecondsAfterFinished === undefined &&
      !isOpen(job),
  );
  return over === undefined ? wait() : { kind: "expire", job: over, change: { ttlSecondsAfterFinished } };
};

/** The next thing to do. */
export const planTask = (view: TaskView): TaskPlan => {
  const { object, task } = view;
  // Its Jobs go with it.
  if (object.metadata.deletionTimestamp !== undefined) return wait();
  const open = task.attempts.filter(({ end }) => end === undefined);
  const plans = [...open.map((attempt) => planOpen(view, attempt)), planJobs(view), planNext(view)];
  return (
    plans.find(({ kind }) => kind !== "wait") ??
    wait(Math.min(...plans.map((plan) => (plan.kind === "wait" ? plan.ms : Infinity))))
  );
};
