/** Errors from acquiring a lease, and their exit codes. Rejected writes are in refusal.ts. */
import { FencelineError } from "../core/error.ts";
import { unreachableCause } from "../holder/wait.ts";
import { HoldLost } from "../holder/lease.ts";
import { fenceRefusal, StaleToken } from "./refusal.ts";

/** Another holder still had the lease when `waitMs` elapsed. */
export class HoldBusy extends FencelineError {
  override readonly name = "HoldBusy";
  readonly code = "busy";
  /** The current holder, if known: `pod:<uid>/<attempt>` or `user:<hash>/<attempt>`. */
  readonly holder: string | undefined;
  constructor(resource: string, detail: string, holder: string | undefined) {
    super(`${resource} is busy: ${detail}`);
    this.holder = holder;
  }
}

/** The caller waited without a timeout for a lock that it already holds. Locks are not reentrant. */
export class HoldNested extends FencelineError {
  override readonly name = "HoldNested";
  readonly code = "nested";
  constructor(lock: string) {
    super(
      `cannot acquire ${lock}: the calling code already holds it and would deadlock: reuse that holding, or set waitMs if the holder does not wait for this call`,
    );
  }
}

/** The coordinator rejected the request. Retrying will not help. */
export class HoldRefused extends FencelineError {
  override readonly name = "HoldRefused";
  /** The HTTP API's error code, such as `forbidden` or `unknown_resource`. */
  readonly code: string;
  constructor(resource: string, code: string, detail: string) {
    super(`cannot acquire ${resource} (${code}): ${detail}`);
    this.code = code;
  }
}

/** The coordinator did not respond, or is unable to serve requests. */
export class HoldUnreachable extends FencelineError {
  override readonly name = "HoldUnreachable";
  readonly code = "unreachable";
  constructor(resource: string, detail: string, problemCode?: string) {
    super(`${unreachableCause(problemCode)} for ${resource}: ${detail}`);
  }
}

/** `runTask` cannot run or complete the task. Retrying will not help. */
export class TaskError extends FencelineError {
  override readonly name = "TaskError";
  /** The HTTP API's error code, such as `task_ended` or `forbidden`. */
  readonly code: string;
  /** `namespace/name` of the FencedTask. */
  readonly task: string;
  constructor(task: string, code: string, detail: string) {
    super(`cannot run task ${task} (${code}): ${detail}`);
    this.code = code;
    this.task = task;
  }
}

/**
 * Maps an error to the CLI's exit codes: 3 busy, 4 lease lost, 5 stale token, 6 unreachable, 1 anything else.
 * The result is never 0, so a Job that lost its lease is not marked complete.
 *
 * @example
 * ```ts
 * main().catch((error) => process.exit(exitCodeOf(error)));
 * ```
 */
export const exitCodeOf = (error: unknown): 1 | 3 | 4 | 5 | 6 => {
  if (error instanceof HoldBusy) return 3;
  if (error instanceof HoldLost) return 4;
  if (fenceRefusal(error) instanceof StaleToken) return 5;
  if (error instanceof HoldUnreachable) return 6;
  return 1;
};
