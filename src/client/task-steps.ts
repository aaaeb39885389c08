/**
 * Named transactions that commit once per task, each together with its record in `fenceline.checkpoint`.
 *
 * | record | step |
 * | --- | --- |
 * | none, or expired | runs |
 * | of this task | is skipped |
 * | of an earlier task with this name | throws: skipping could lose new work, and running could repeat old work |
 */
import type { Pool, PoolClient } from "pg";
import { messageOf } from "../core/message.ts";
import type { OpenedTask } from "../holder/task-client.ts";
import { TaskError } from "./errors.ts";
import { checkFence } from "./fence-statements.ts";
import { CommitUnknown, type Fence, type FenceOptions, readCheckpoint, withFence } from "./fence.ts";
import { executeIn, literal, type TransactionOf } from "./libraries.ts";

type StepOptions = Pick<FenceOptions, "isolation" | "attempts">;

export interface RunStep {
  (
    pool: Pool,
    name: string,
    work: (client: PoolClient) => Promise<unknown>,
    options?: StepOptions,
  ): Promise<void>;
  <Database extends object>(
    database: Database,
    name: string,
    work: (transaction: TransactionOf<Database>) => PromiseLike<unknown>,
    options?: StepOptions,
  ): Promise<void>;
}

/** `task` is `namespace/name`. */
export const makeTaskSteps = (task: string, { uid, ttlSeconds }: OpenedTask, fence: Fence) => {
  const used = new Set<string>();
  const running = new Set<string>();
  const databases = new Set<object>();

  const expire = (database: object, seconds: number | undefined) => {
    const { scope, token } = checkFence(fence);
    const text = `select fenceline.expire_steps(${literal(scope)}, ${token}, ${literal(uid)}, ${seconds ?? "null"})::text`;
    return withFence(database, [], (transaction: object) => executeIn(database, transaction, text), {
      isolation: "read committed",
    });
  };

  const isRecorded = async (database: object, name: string): Promise<boolean> => {
    const read = () => readCheckpoint<{ fencedTask?: string }>(database, fence, name);
    const record = await read();
    if (record === undefined) return false;
    if (record?.fencedTask === uid) return true;
    await expire(database, undefined);
    if ((await read()) === undefined) return false;
    throw new TaskError(
      task,
      "task_id_reused",
      `an earlier task with this ID committed ${JSON.stringify(name)}: use a new ID, or delete that row from fenceline.checkpoint to repeat the step`,
    );
  };

  const step: RunStep = async (
    database: object,
    name: string,
    work: (transaction: never) => PromiseLike<unknown>,
    options?: StepOptions,
  ) => {
    if (typeof work !== "function")
      throw new TypeError(`task ${task}: pass a database, a name and a function to step`);
    if (typeof name !== "string" || !/^[^\p{Cc}\p{Cs}]{1,128}$/u.test(name))
      throw new TypeError(`task ${task}: the name of a step must have 1 to 128 characters, on one line`);
    if (used.has(name))
      throw new TypeError(
        `task ${task}: step ${JSON.stringify(name)} is used twice and would be skipped: give each step its own name`,
      );
    used.add(name);
    running.add(name);
    databases.add(database);
    const checkpointName = `task/${task.slice(task.indexOf("/") + 1)}/${name}`;
    const isDone = () => isRecorded(database, checkpointName);
    try {
      if (await isDone()) return;
      await withFence(database, fence, work, {
        ...options,
        checkpoint: { fencedTask: uid },
        checkpointName,
      }).catch(async (error: unknown) => {
        if (!(error instanceof CommitUnknown) || !(await isDone())) throw error;
      });
    } catch (error) {
      used.delete(name);
      throw error;
    } finally {
      running.delete(name);
    }
  };

  /** @throws if a step is running. It could still fail, and a task that has succeeded would never repeat it. */
  const checkSettled = (): void => {
    const [name] = running;
    if (name !== undefined)
      throw new TypeError(
        `task ${task}: the callback returned while step ${JSON.stringify(name)} was running: await every step`,
      );
  };

  /** Call once success is recorded. A failure only leaves records behind, so it does not fail the task. */
  const startRetention = async (): Promise<void> => {
    for (const database of databases)
      await expire(database, ttlSeconds).catch((error: unknown) =>
        process.emitWarning(
          `task ${task} succeeded, but its step records will not expire: ${messageOf(error)}`,
          "FencelineWarning",
        ),
      );
  };

  return { step, checkSettled, startRetention };
};
