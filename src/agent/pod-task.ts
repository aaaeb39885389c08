/**
 * The FencedTask that the pod is an attempt at. The coordinator is asked before the app starts; from then on what the app says
 * of its work goes there, under the token that is held at that moment.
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
  /** Asks until the attempt is taken, then resolves with nothing; or with why it is not. */
  begin(signal: AbortSignal): Promise<ProblemAnswer | undefined>;
  /** The last one that is kept, of this attempt or one before it. */
  checkpoint(): TaskCheckpoint | undefined;
  /** Resolves when this one, or a later one, is kept. */
  keep(checkpoint: TaskCheckpoint): Promise<Said<{ sequence: number }>>;
  /** Resolves when the last checkpoint that was given has its answer; it waits for no pause. */
  flush(): Promise<void>;
  /** The app's own word on how its work ended. What it said before is said first. */
  end(outcome: "Succeeded" | "Failed", reason?: string): Promise<Said<TaskSeen>>;
}

export interface PodTaskDeps extends RuntimeDeps {
  name: string;
  /** What the task calls the attempt. */
  id: string | undefined;
  hold: Pick<ResourceHold, "resource" | "held" | "subscribe">;
  /** Where the app finds what concerns the resource. */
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
  /** Aborted when the right that is held now ends. */
  let right = new AbortController();
  /** The last one that was given, until it is refused, and what becomes of it. */
  let given: { checkpoint: TaskCheckpoint; answer: Promise<Said<{ sequence: number }>> } | undefined;

  /** For the next agent, and for the app's next start. */
  const save = (now: SavedTask): void => {
    saved.saveTask(now);
    if (now.checkpoint === undefined) fs.rmSync(file, { force: true });
    else replaceFile(file, now.checkpoint.value, 0o644);
    known = now;
  };

  /** Asks until there is an answer that lasts; undefined where `over` was aborted before there was any. */
  const answered = async <T>(
    ask: () => Promise<Reply<T>>,
    over: AbortSignal,
  ): Promise<Said<T> | undefined> => {
    const patiently = async (): Promise<Reply<T>> => {
      const reply = await ask();
      if (reply.kind !== "silent" || over.aborted) return reply;
      log.warn({ task: name, error: reply.message }, "no answer about the task: asking again");
      // While the right is held, its renewals get through: so will this.
      return { ...reply, lasting: false };
    };
    const last = await insist({ clock, random }, Infinity, patiently, over);
    return last.kind === "silent" ? undefined : last;
  };

  /** Says something under the right that is held now, for as long as it is. */
  const say = async <T>(ask: (held: HeldBody, over: AbortSignal) => Promise<Reply<T>>): Promise<Said<T>> => {
    const held = hold.held();
    const over = right.signal;
    const said = held && (await answered(() => ask(held, over), over));
    return (
      said ?? refused("lost", `${hold.resource}: the right ended before the task ${name} had this on record`)
    );
  };

  const write = async (checkpoint: TaskCheckpoint): Promise<Said<{ sequence: number }>> => {
    const begun = known;
    const said = await say((held, over) =>
      client.checkpoint(name, { ...held, ...checkpoint }, answerMs, over),
    );
    // After a loss the task may have been begun anew meanwhile.
    if (said.kind === "refused" || begun === undefined || known !== begun) return said;
    try {
      save({ ...begun, checkpoint });
    } catch (error) {
      log.error(
        { task: name, error: errorOf(error) },
        "a checkpoint is kept, and cannot be shown to the app",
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
      // An agent that starts beside a running app asks for nothing new.
      if (held === undefined || known?.token === held.token.toString()) return undefined;
      const body = { ...held, ...(id === undefined ? {} : { id }) };
      const said = await answered(() => client.begin(name, body, answerMs, signal), signal);
      if (said === undefined) return undefined;
      if (said.kind === "refused") return said.problem;
      const { checkpoint } = said.value;
      given = undefined;
      save({ token: held.token.toString(), checkpoint });
      log.info({ task: name, token: held.token, checkpoint: checkpoint?.sequence }, "the task is begun");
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
          `sequence ${sequence}: there is a checkpoint ${last.sequence} already: go on from it, with a higher one`,
        );
      }
      const mine = { checkpoint, answer: checkpoints.keep(checkpoint) };
      given = mine;
      const said = await mine.answer;
      // What was refused may be given again.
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
