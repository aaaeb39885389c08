/**
 * Graceful shutdown. Steps run in registration order, each with its own timeout. A requested shutdown exits with 0,
 * because Kubernetes shows any other exit code as `Error`.
 *
 * | State | Signal | Step fails or times out | All steps done |
 * | --- | --- | --- | --- |
 * | running | start stopping | – | – |
 * | stopping | exit immediately with 128 + signal | log, abort the step on timeout, run the next | exit |
 */
import { constants } from "node:os";
import type { Clock } from "./clock.ts";
import type { Logger } from "./logger.ts";
import { errorOf } from "../core/message.ts";

/** The subset of `process` that the lifecycle uses. */
export interface ProcessLike {
  on(event: "SIGTERM" | "SIGINT", listener: () => void): unknown;
  on(event: "uncaughtException" | "unhandledRejection", listener: (error: unknown) => void): unknown;
  exit(code: number): void;
}

export interface Lifecycle {
  /** Aborted when shutdown begins. Start no new work after that. */
  readonly stopping: AbortSignal;
  /**
   * Appends a shutdown step. Register steps in this order: fail readiness, stop accepting work, finish or abort work,
   * release leases, close servers, close pools. After `boundMs`, the step's signal is aborted and the next step starts.
   */
  onStop(name: string, boundMs: number, step: (signal: AbortSignal) => Promise<void> | void): void;
  /** Runs the shutdown steps and exits with `code`. Later calls return the same promise. */
  stop(code: number): Promise<void>;
}

interface StopStep {
  name: string;
  boundMs: number;
  run: (signal: AbortSignal) => Promise<void> | void;
}

const exitCodeOf = (signal: "SIGTERM" | "SIGINT"): number => 128 + constants.signals[signal];

interface LifecycleDeps {
  clock: Clock;
  log: Logger;
  process: ProcessLike;
  /** Called on a signal to choose the exit code of the graceful shutdown. Default: 0. */
  exitCode?: () => number;
}

/** Handles SIGTERM and SIGINT, and exits on an uncaught error. */
export const makeLifecycle = ({ clock, log, process, exitCode }: LifecycleDeps): Lifecycle => {
  const steps: StopStep[] = [];
  const stopping = new AbortController();
  let ending: Promise<void> | undefined;

  const run = async ({ name, boundMs, run }: StopStep): Promise<void> => {
    const bound = new AbortController();
    const exceeded = Promise.withResolvers<void>();
    const cancel = clock.timer(boundMs, () => {
      log.warn({ step: name, boundMs }, "shutdown step timed out");
      bound.abort(new Error(`shutdown step ${name} exceeded ${boundMs} ms`));
      exceeded.resolve();
    });
    const done = (async () => {
      try {
        await run(bound.signal);
      } catch (error) {
        if (!bound.signal.aborted) log.error({ step: name, error: errorOf(error) }, "shutdown step failed");
      }
    })();
    await Promise.race([done, exceeded.promise]);
    cancel();
  };

  const end = async (code: number): Promise<void> => {
    stopping.abort(new Error("the process is shutting down"));
    for (const step of steps) await run(step);
    process.exit(code);
  };

  const stop = (code: number): Promise<void> => (ending ??= end(code));

  const onSignal = (signal: "SIGTERM" | "SIGINT") => () => {
    if (ending) {
      log.warn({ signal }, "second signal: exiting immediately");
      process.exit(exitCodeOf(signal));
      return;
    }
    log.info({ signal }, "stopping");
    void stop(exitCode?.() ?? 0);
  };
  process.on("SIGTERM", onSignal("SIGTERM"));
  process.on("SIGINT", onSignal("SIGINT"));

  // The state is unknown after an uncaught error. Exiting immediately lets another process take over sooner.
  const fatal = (error: unknown): void => {
    log.error({ error: errorOf(error) }, "uncaught error: exiting");
    process.exit(1);
  };
  process.on("uncaughtException", fatal);
  process.on("unhandledRejection", fatal);

  return {
    stopping: stopping.signal,
    onStop: (name, boundMs, step) => void steps.push({ name, boundMs, run: step }),
    stop,
  };
};
