/** Request and response bodies of the task API. The conventions of src/api/http/leases.ts apply. */
import { z } from "zod";
import { maxAdditionalLocks } from "../../core/task-locks.ts";
import { taskStates } from "../../core/task.ts";
import { maxCheckpointBytes } from "../config/agent.ts";
import { request, wholeNumber } from "./leases.ts";
import { attemptText, keyText, nameText, displayText, tokenCodec } from "../text.ts";

const attemptFields = {
  attempt: attemptText.describe("The attempt UUID that acquired the resource."),
  token: tokenCodec.describe("The token granted to the attempt: a decimal string."),
};

const sequence = z
  .int({ error: "give a whole number from 1" })
  .min(1, { error: "give a whole number from 1" })
  .describe("Increases with each checkpoint: a whole number from 1.");

const valueMessage = `give a text of at most ${maxCheckpointBytes} bytes: store larger data elsewhere and save a reference to it`;

const value = z
  .string({ error: valueMessage })
  .refine((text) => Buffer.byteLength(text) <= maxCheckpointBytes, { error: valueMessage })
  .describe(`Data that the next attempt needs to resume: up to ${maxCheckpointBytes} bytes.`);

const checkpoint = z.object({ sequence, value }).optional().describe("The latest checkpoint, if any.");

export const openRequest = request({
  resource: nameText.describe("Name of the FencedResource, in the task's namespace."),
  key: keyText.optional().describe("The key to lock, if the resource has keys."),
  maxAttempts: wholeNumber(1, 1000)
    .optional()
    .describe("`spec.maxAttempts` of a new task: 1 … 1000, default 3."),
  backoffSeconds: wholeNumber(0, 86_400)
    .optional()
    .describe("`spec.backoffSeconds` of a new task: 0 … 86400, default 10."),
  ttlSecondsAfterFinished: wholeNumber(60, 2_147_483_647)
    .default(604_800)
    .describe(
      "`spec.ttlSecondsAfterFinished` of a new task: default 604800 (7 days). At least 60, so that waiters and retries can read the result.",
    ),
});
export type OpenTaskRequest = z.infer<typeof openRequest>;

const additionalLock = request({
  resource: nameText.describe("Name of the FencedResource, in the task's namespace."),
  key: keyText.optional().describe("The locked key, if the resource has keys."),
  ...attemptFields,
});
export type AdditionalLockRequest = z.infer<typeof additionalLock>;

const additionalLocks = z
  .array(additionalLock, { error: "give a list" })
  .max(maxAdditionalLocks, { error: `give at most ${maxAdditionalLocks} locks` })
  .optional();

export const beginRequest = request({
  ...attemptFields,
  id: nameText
    .optional()
    .describe(
      "Name of the attempt's Job. A new Job name restarts a finished task that has no jobTemplate, as each run of a CronJob does. If unset, the attempt's UUID is used and a finished task stays finished.",
    ),
  working: z
    .boolean()
    .default(false)
    .describe(
      "Whether work starts immediately. If false, the task is `Leased` until its Job is observed running.",
    ),
  additionalLocks: additionalLocks.describe(
    `Up to ${maxAdditionalLocks} other locks that the caller holds. Side effects under their tokens belong to the task.`,
  ),
});
export const beginResponse = z.object({
  id: z.string().describe("ID of this attempt in the task's status."),
  number: z.int().optional().describe("Number of this attempt, from 1."),
  checkpoint,
});

export const checkpointRequest = request({ ...attemptFields, sequence, value });
export const checkpointResponse = z.object({
  sequence: sequence.describe("Sequence number of the stored checkpoint."),
});

const outcomeMessage = "give Succeeded, Failed or Moved";

export const endRequest = request({
  ...attemptFields,
  outcome: z
    .enum(["Succeeded", "Failed", "Moved"], { error: outcomeMessage })
    .describe(
      "Outcome of the attempt. `Moved` means interrupted: it is not a failure, and the next attempt resumes the work.",
    ),
  reason: displayText
    .optional()
    .describe(
      "The cause, as one word: 1 … 128 printable characters. `Succeeded` with `InterruptedExit` reports exit code 0 after a request to stop, and `spec.onInterruptedExit` decides the outcome.",
    ),
  exitCode: wholeNumber(1, 255).optional().describe("With `Failed`: the exit code of the process, 1 … 255."),
  additionalLocks: additionalLocks.describe(
    "The same list as in `begin`. Send it with `Succeeded` and `Failed`: a success requires that they are still held.",
  ),
});

const reason = displayText.describe("Reason to record: 1 … 128 printable characters.");

/** An operator decision. Requires the verb `reconcile` on the task's resource. */
export const decideRequest = z.discriminatedUnion(
  "action",
  [
    request({
      action: z.literal("cancel").describe("Marks the task as failed and starts no more attempts."),
      reason,
    }),
    request({
      action: z.literal("retry").describe("Restarts a finished task."),
      reason,
      fromStart: z.boolean().default(false).describe("Discards the checkpoint."),
    }),
    request({
      action: z.literal("reconcile").describe("Records the outcome that an operator determined."),
      reason,
      outcome: z
        .enum(["Succeeded", "Failed"], { error: "give Succeeded or Failed" })
        .describe("The actual outcome."),
    }),
  ],
  { error: "give cancel, retry or reconcile" },
);

/** The task's state after the request. */
export const taskResponse = z.object({
  task: z.string().describe("`namespace/name`."),
  resource: z.string().describe("The resource that each attempt holds: `namespace/name`."),
  key: z.string().optional().describe("The key that each attempt locks, if any."),
  state: z.enum(taskStates).describe("State of the task."),
  reason: z.string().describe("Machine-readable reason for the state."),
  generation: z.string().describe("Token of the current attempt: a decimal string."),
  checkpoint,
});
export type TaskStateResponse = z.infer<typeof taskResponse>;

export const decideResponse = taskResponse.extend({
  openEffects: z
    .int()
    .optional()
    .describe(
      "After `retry`: the number of the task's side effects with an unknown outcome. Absent if the ledger could not be read in time.",
    ),
});

export const openResponse = taskResponse.extend({
  uid: z.string().describe("UID of the FencedTask. It differs when a name is used again."),
  ttlSecondsAfterFinished: z.int().optional().describe("The task's `spec.ttlSecondsAfterFinished`, if set."),
  backoffMs: z
    .int()
    .optional()
    .describe("Milliseconds to wait before acquiring the lock for the next attempt."),
});

export const taskPath = (namespace: string, name: string) => `/v1/namespaces/${namespace}/tasks/${name}`;
