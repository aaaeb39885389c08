/** Named transactions that commit once per task, each together with its own checkpoint. */
import type { Pool, PoolClient } from "pg";
import { CommitUnknown, type Fence, type FenceOptions, readCheckpoint, withFence } from "./fence.ts";
import type { TransactionOf } from "./libraries.ts";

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

/** `task` is the name of the FencedTask. */
export const makeRunStep = (task: string, fence: Fence): RunStep => {
  const used = new Set<string>();
  return async (
    database: object,
    name: string,
    work: (transaction: never) => PromiseLike<unknown>,
    options?: StepOptions,
  ) => {
    if (typeof name !== "string" || !/^[^\p{Cc}\p{Cs}]{1,128}$/u.test(name))
      throw new TypeError(`task ${task}: the name of a step must have 1 to 128 characters, on one line`);
    if (used.has(name))
      throw new TypeError(
        `task ${task}: step ${JSON.stringify(name)} is used twice and would be skipped: give each step its own name`,
      );
    used.add(name);
    const checkpointName = `task/${task}/${name}`;
    const isDone = async () => (await readCheckpoint(database, fence, checkpointName)) !== undefined;
    try {
      if (await isDone()) return;
      await withFence(database, fence, work, { ...options, checkpoint: true, checkpointName }).catch(
        async (error: unknown) => {
          if (!(error instanceof CommitUnknown) || !(await isDone())) throw error;
        },
      );
    } catch (error) {
      used.delete(name);
      throw error;
    }
  };
};
