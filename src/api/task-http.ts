/** The API of tasks: what an attempt, and an operator, may say of one. Read and written as src/api/http.ts says. */
import { z } from "zod";
import { taskStates } from "../core/task.ts";
import { checkpointMaxBytes } from "./agent-config.ts";
import { request } from "./http.ts";
import { attemptText, nameText, peopleText, tokenCodec } from "./text.ts";

const under = {
  attempt: attemptText.describe("UUID of the acquisition under which it works."),
  token: tokenCodec.describe("The token that it was granted: a decimal string."),
};

const sequence = z
  .int({ error: "give a whole number from 1" })
  .min(1, { error: "give a whole number from 1" })
  .describe("Grows with each checkpoint: a whole number from 1.");

const valueMessage = `give a text of at most ${checkpointMaxBytes} bytes: keep more of it in a store of your own, and its name here`;

const value = z
  .string({ error: valueMessage })
  .refine((text) => Buffer.byteLength(text) <= checkpointMaxBytes, { error: valueMessage })
  .describe(`What the next attempt needs to go on: up to ${checkpointMaxBytes} bytes.`);

const checkpoint = z
  .object({ sequence, value })
  .optional()
  .describe("How far the work has come; left out where nobody said.");

export const beginRequest = request({
  ...under,
  id: nameText
    .optional()
    .describe(
      "Name of its Job. Where the task has ended and has no jobTemplate, a Job that it does not know begins it anew, as each run of a CronJob does. Left out: the attempt's UUID, and a task that has ended stays so.",
    ),
  working: z
    .boolean()
    .default(false)
    .describe("The work starts with the answer; else the task is `Leased` until its Job is seen to work."),
});
export const beginAnswer = z.object({
  id: z.string().describe("What the task calls this attempt."),
  checkpoint,
});

export const checkpointRequest = request({ ...under, sequence, value });
export const checkpointAnswer = z.object({ sequence: sequence.describe("What is kept now.") });

const outcomeMessage = "give Succeeded, Failed or Moved";

export const endRequest = request({
  ...under,
  outcome: z
    .enum(["Succeeded", "Failed", "Moved"], { error: outcomeMessage })
    .describe(
      "How the work ended. `Moved`: it was stopped before its end, which is no failure; the next attempt goes on.",
    ),
  reason: peopleText
    .optional()
    .describe(
      "The cause, as one word: 1 … 128 printable characters. `Succeeded` with `InterruptedExit` reports exit code 0 after a request to stop, and `spec.onInterruptedExit` decides the outcome.",
    ),
});

const reason = peopleText.describe("Why, for the record: 1 … 128 printable characters.");

/** What operators say: they need the verb `reconcile` on the task's resource. */
export const decideRequest = z.discriminatedUnion(
  "action",
  [
    request({ action: z.literal("cancel").describe("No further attempt: the task has failed."), reason }),
    request({
      action: z.literal("retry").describe("A task that has ended is begun anew."),
      reason,
      fromStart: z.boolean().default(false).describe("Forgets the checkpoint."),
    }),
    request({
      action: z.literal("reconcile").describe("Somebody has looked, and says how it ended."),
      reason,
      outcome: z
        .enum(["Succeeded", "Failed"], { error: "give Succeeded or Failed" })
        .describe("How it ended."),
    }),
  ],
  { error: "give cancel, retry or reconcile" },
);

/** Of the task after what was said. */
export const taskAnswer = z.object({
  task: z.string().describe("`namespace/name`."),
  resource: z.string().describe("The resource that each attempt holds: `namespace/name`."),
  state: z.enum(taskStates).describe("Where it stands."),
  reason: z.string().describe("Why, as one word for programs."),
  generation: z.string().describe("Token of the attempt that counts: a decimal string."),
  checkpoint,
});
export type TaskStateAnswer = z.infer<typeof taskAnswer>;

export const taskPath = (namespace: string, name: string) => `/v1/namespaces/${namespace}/tasks/${name}`;
