/** Calls about a FencedTask, by who holds its resource or decides about it. Read by hand, as in wire.ts. */
import type { TaskState } from "../core/task.ts";
import { elapsed } from "../core/time.ts";
import type { Clock, Random } from "../runtime/clock.ts";
import { acquireRetryMs } from "./backoff.ts";
import { call, type ClientDeps, type HeldBody, heldJson, pathOf, type Reply } from "./client.ts";
import { slept } from "./wait.ts";
import { isFields } from "./wire.ts";

export interface TaskCheckpoint {
  /** Grows with each one. */
  sequence: number;
  value: string;
}

export interface TaskSeen {
  /** `namespace/name` of what each attempt holds. */
  resource: string;
  state: TaskState | (string & {});
  reason: string;
  checkpoint?: TaskCheckpoint;
}

interface Begun {
  checkpoint?: TaskCheckpoint;
}

export type DecisionBody = { reason: string } & (
  | { action: "cancel" }
  | { action: "retry"; fromStart: boolean }
  | { action: "reconcile"; outcome: "Succeeded" | "Failed" }
);

const fieldsOf = (value: unknown): Record<string, unknown> => (isFields(value) ? value : {});

export const parseCheckpoint = (from: unknown): TaskCheckpoint | undefined => {
  const { sequence, value } = fieldsOf(from);
  const isCount = typeof sequence === "number" && Number.isSafeInteger(sequence) && sequence > 0;
  return isCount && typeof value === "string" ? { sequence, value } : undefined;
};

const withCheckpoint = (from: unknown): Begun => {
  const checkpoint = parseCheckpoint(from);
  return checkpoint === undefined ? {} : { checkpoint };
};

const readSeen = (body: unknown): TaskSeen | undefined => {
  const { resource, state, reason, checkpoint } = fieldsOf(body);
  return typeof resource === "string" && typeof state === "string" && typeof reason === "string"
    ? { resource, state, reason, ...withCheckpoint(checkpoint) }
    : undefined;
};

const readBegun = (body: unknown) => {
  const { id, checkpoint } = fieldsOf(body);
  return typeof id === "string" ? withCheckpoint(checkpoint) : undefined;
};

const readKept = (body: unknown) => {
  const { sequence } = fieldsOf(body);
  return typeof sequence === "number" ? { sequence } : undefined;
};

const of = (task: string, verb = "") => pathOf("tasks", task, verb);

/** With the token as it goes over the wire. */
const json = (body: HeldBody) => ({ ...body, ...heldJson(body) });

type End = HeldBody & { outcome: "Succeeded" | "Failed" | "Moved"; reason?: string };

/** `task` is `namespace/name`. Each call ends within `timeoutMs`, or as soon as `signal` is aborted. */
export const makeTaskClient = (deps: ClientDeps) => ({
  read: (task: string, timeoutMs: number, signal?: AbortSignal) =>
    call(deps, of(task), readSeen, { timeoutMs, signal }),
  /** Nothing may be done for the task before this is answered. `id` names the Job, where there is one. */
  begin: (
    task: string,
    body: HeldBody & { id?: string; working?: boolean },
    timeoutMs: number,
    signal?: AbortSignal,
  ) => call(deps, of(task, "/begin"), readBegun, { body: json(body), timeoutMs, signal }),
  checkpoint: (task: string, body: HeldBody & TaskCheckpoint, timeoutMs: number, signal?: AbortSignal) =>
    call(deps, of(task, "/checkpoint"), readKept, { body: json(body), timeoutMs, signal }),
  end: (task: string, body: End, timeoutMs: number, signal?: AbortSignal) =>
    call(deps, of(task, "/end"), readSeen, { body: json(body), timeoutMs, signal }),
  decide: (task: string, body: DecisionBody, timeoutMs: number, signal?: AbortSignal) =>
    call(deps, of(task, "/decide"), readSeen, { body, timeoutMs, signal }),
});

export type TaskClient = ReturnType<typeof makeTaskClient>;

/** Anything but what was asked for. */
export type Unanswered = Exclude<Reply<never>, { kind: "ok" }>;

/**
 * Asks again while there is no answer, or one that passes by itself: for `forMs`, or until `signal` is aborted. Every
 * call about a task may be repeated as it stands.
 */
export const insist = async <T>(
  { clock, random, onPause }: { clock: Clock; random: Random; onPause?: (reply: Unanswered) => void },
  forMs: number,
  ask: () => Promise<Reply<T>>,
  signal: AbortSignal = new AbortController().signal,
): Promise<Reply<T>> => {
  const started = clock.mono();
  for (let failures = 1; ; failures += 1) {
    const reply = await ask();
    if (reply.kind === "ok") return reply;
    const passes = reply.kind === "silent" ? !reply.lasting : reply.problem.retryAfterMs !== undefined;
    if (!passes || elapsed(started, clock.mono()) >= forMs) return reply;
    onPause?.(reply);
    if (!(await slept(clock, acquireRetryMs(failures, undefined, random), signal))) return reply;
  }
};
