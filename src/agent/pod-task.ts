/**
 * The pod's attempt at a FencedTask. Registers it with the coordinator before the application starts, then forwards
 * checkpoints and the outcome under the current fencing token.
 */
import path from "node:path";
import { errorOf } from "../core/message.ts";
import { answerMs } from "../holder/backoff.ts";
import { makeCheckpointWriter } from "../holder/checkpoints.ts";
import type { HeldBody, Reply } from "../holder/client.ts";
import { insist, type TaskCheckpoint, type TaskClient, type TaskSeen } from "../holder/task-client.ts";
import type { ProblemAnswer } from "../holder/wire.ts";
import { fs } from "../runtime/builtin.ts";
import type { RuntimeDeps } from "../runtime/deps.ts";
import { replaceFile } from "./files.ts";
import { isLive, type ResourceHold } from "./resource-hold.ts";
import type { SavedHolds, SavedTask } from "./saved-holds.ts";

export type Said<T> = { kind: "ok"; value: T } | { kind: "refused"; problem: ProblemAnswer };

export interface PodTask {
  /** `namespace/name`. */
  readonly name: string;
  /** Registers the attempt, with retries. Resolves with the problem if it is rejected. */
  begin(signal: AbortSignal): Promise<ProblemAnswer | undefined>;
  /** The latest stored checkpoint, from this attempt or an earlier one. */
  checkpoint(): TaskCheckpoint | undefined;
  /** Resolves when this checkpoint or a later one is stored. */
  keep(checkpoint: TaskCheckpoint): Promise<Said<{ sequence: number }>>;
  /** Sends any pending checkpoint, bypassing the rate limit, and waits for the response. */
  flush(): Promise<void>;
  /** Flushes pending checkpoints, then reports the application's outcome. */
  end(outcome: "Succeeded" | "Failed", reason?: string): Promise<Said<TaskSeen>>;
}

export interface PodTaskDeps extends RuntimeDeps {
  name: string;
  /** The attempt's ID in the task status. */
  id: string | undefined;
  hold: Pick<ResourceHold, "resource" | "held" | "subscribe">;
  /** The resource's directory in the volume shared with the application. */
  folder: string;
  client: Pick<TaskClient, "begin" | "checkpoint" | "end">;
  saved: Pick<SavedHolds, "task" | "saveTask">;
}

const refused = (code: ProblemAnswer["code"], detail: string): Extract<Said<never>, { kind: "refused" }> => ({
  kind: "refused",
  problem: { code, detail },
});

export const makePodTask = (deps: PodTaskDeps): PodTask => {
  const { name, id, hold, folder, client, saved, clock, random, log } = deps;
  const file = path.join(folder, "checkpoint");
  let known: SavedTask | undefined = saved.task();
  /** Aborted when the current lease ends. */
  let right = new AbortController();
  /** The latest submitted checkpoint and its result. Cleared on rejection. */
  let given: { checkpoint: TaskCheckpoint; answer: Promise<Said<{ sequence: number }>> } | undefined;

  /** Persists the state for a restart of the agent or the application. */
  const save = (now: SavedTask): void => {
    saved.saveTask(now);
    if (now.checkpoint === undefined) fs.rmSync(file, { force: true });
    else replaceFile(file, now.checkpoint.value, 0o644);
    known = now;
  };

  /** Retries until a final response. Resolves with undefined if aborted without a response. */
  const answered = async <T>(
    ask: () => Promise<Reply<T>>,
    over: AbortSignal,
  ): Promise<Said<T> | undefined> => {
    const patiently = async (): Promise<Reply<T>> => {
      const reply = await ask();
      if (reply.kind !== "silent" || over.aborted) return reply;
      log.warn({ task: name, error: reply.message }, "task request got no response; retrying");
      // While the lease is held, renewals reach the coordinator, so treat any failure as transient.
      return { ...reply, lasting: false };
    };
    const last = await insist({ clock, random }, Infinity, patiently, over);
    return last.kind === "silent" ? undefined : last;
  };

  /** Sends a request under the current lease, retrying until that lease ends. */
  const say = async <T>(ask: (held: HeldBody, over: AbortSignal) => Promise<Reply<T>>): Promise<Said<T>> => {
    const held = hold.held();
    const over = right.signal;
    const said = held && (await answered(() => ask(held, over), over));
    return (
      said ??
      refused("lost", `${hold.resource}: the lease ended before the update to task ${name} was confirmed`)
    );
  };

  const write = async (checkpoint: TaskCheckpoint): Promise<Said<{ sequence: number }>> => {
    const begun = known;
    const said = await say((held, over) =>
      client.checkpoint(name, { ...held, ...checkpoint }, answerMs, over),
    );
    // A new attempt may have begun in the meantime, after a lease loss.
    if (said.kind === "refused" || begun === undefined || known !== begun) return said;
    try {
      save({ ...begun, checkpoint });
    } catch (error) {
      log.error(
        { task: name, error: errorOf(error) },
        "checkpoint stored, but its local file cannot be written",
      );
    }
    return said;
  };

  const checkpoints = makeCheckpointWriter(clock, write);
  hold.subscribe((seen) => {
    if (isLive(seen)) return;
    right.abort();
    right = new AbortController();
    void checkpoints.flush();
  });

  return {
    name,
    async begin(signal) {
      const held = hold.held();
      // A restarted agent does not register the same token again.
      if (held === undefined || known?.token === held.token.toString()) return undefined;
      const body = { ...held, ...(id === undefined ? {} : { id }) };
      const said = await answered(() => client.begin(name, body, answerMs, signal), signal);
      if (said === undefined) return undefined;
      if (said.kind === "refused") return said.problem;
      const { checkpoint } = said.value;
      given = undefined;
      save({ token: held.token.toString(), checkpoint });
      log.info({ task: name, token: held.token, checkpoint: checkpoint?.sequence }, "task attempt started");
      return undefined;
    },
    checkpoint: () => known?.checkpoint,
    async keep(checkpoint) {
      const { sequence, value } = checkpoint;
      const last = given?.checkpoint ?? known?.checkpoint;
      if (last !== undefined && sequence <= last.sequence) {
        if (sequence === last.sequence && value === last.value)
          return given?.answer ?? { kind: "ok", value: { sequence } };
        return refused(
          "checkpoint_out_of_order",
          `sequence ${sequence}: checkpoint ${last.sequence} already exists: resume from it and use a higher sequence`,
        );
      }
      const mine = { checkpoint, answer: checkpoints.keep(checkpoint) };
      given = mine;
      const said = await mine.answer;
      // Allow a rejected checkpoint to be resubmitted.
      if (said.kind === "refused" && given === mine) given = undefined;
      return said;
    },
    flush: () => checkpoints.flush(),
    async end(outcome, reason) {
      await checkpoints.flush();
      const end = { outcome, ...(reason === undefined ? {} : { reason }) };
      return say((held, over) => client.end(name, { ...held, ...end }, answerMs, over));
    },
  };
};
