/** FencedTask: resumable work with one current attempt at a time. */
import { z } from "zod";
import { checkpointMaxBytes } from "./agent-config.ts";
import { type AttemptLimits, extraAttempts, interruptedExitPolicies } from "../core/task-retry.ts";
import { attemptOutcomes, attemptsKept, taskStates } from "../core/task.ts";
import {
  ageColumn,
  column,
  conditionsField,
  type Definition,
  int32,
  objectOf,
  rules,
  timeField,
  tokenField,
  wideOnly,
} from "./crd.ts";
import { objectMetaSchema } from "./k8s.ts";
import { taskConditionTypes } from "./names.ts";
import { nameText } from "./text.ts";

/** Longest name of a task: names of its Jobs end with the number of the attempt, as those of a CronJob do. */
export const taskNameMax = 52;

const spec = z
  .object({
    resource: nameText.describe(
      "Name of the FencedResource, in the same namespace, that each attempt holds while it works: 1 to 253 characters. Required.",
    ),
    jobTemplate: z.record(z.string(), z.unknown()).optional().meta({
      description:
        "What is run, as in a CronJob: one Job for each attempt, with the agent injected. Left out: attempts come from outside, as Jobs of a CronJob that carry the label fenceline.dev/task, or fenceline exec --task.",
      "x-kubernetes-preserve-unknown-fields": true,
    }),
    maxAttempts: int32(1, 1000)
      .default(3)
      .describe(
        "Failures of the work after which the task has failed: 1 to 1000, default 3. An attempt that lost its node, pod or lease is no failure.",
      ),
    maxAttemptsWithoutProgress: int32(1, 2_147_483_647)
      .optional()
      .describe(
        `The task fails after this many consecutive attempts that end, for any reason, without saving a checkpoint: 1 to 2147483647. Default: maxAttempts + ${extraAttempts}.`,
      ),
    backoffSeconds: int32(0, 86_400)
      .default(10)
      .describe(
        "Delay in seconds before the first retry. It doubles with each further failure or attempt without progress: 0 (no backoff) to 86400, default 10.",
      ),
    maxBackoffSeconds: int32(0, 86_400)
      .default(600)
      .describe("The retry delay stops growing at this many seconds: 0 to 86400, default 600."),
    onInterruptedExit: z
      .enum(interruptedExitPolicies)
      .optional()
      .describe(
        "How to treat exit code 0 after an eviction, a pod deletion or another request to stop: Succeed (the work is finished), Retry (start another attempt) or Reconcile (wait for an operator). An explicit complete call always wins. Default: a pod that succeeded counts as finished, with a Warning event.",
      ),
    activeDeadlineSeconds: int32(1, 2_147_483_647)
      .optional()
      .describe(
        "Seconds that an attempt may work before it is stopped and counts as failed: 1 to 2147483647. Default: no end.",
      ),
    progressDeadlineSeconds: int32(1, 2_147_483_647)
      .optional()
      .describe(
        "Seconds that an attempt may work without a new checkpoint before it is stopped and counts as failed: 1 to 2147483647. Default: no end.",
      ),
    resume: z
      .enum(["FromCheckpoint", "FromStart"])
      .default("FromCheckpoint")
      .describe(
        "What the next attempt is given: the last checkpoint (FromCheckpoint, default) or nothing (FromStart).",
      ),
    suspend: z
      .boolean()
      .default(false)
      .describe("true: no further attempt is begun; one that works goes on. Default false."),
  })
  .meta({
    description: "The work, and the resource that it needs.",
    ...rules({
      rule: "self.resource == oldSelf.resource",
      message: "cannot be changed: make a new FencedTask for another resource",
      fieldPath: ".resource",
    }),
  });

const attemptStatus = z
  .object({
    attemptId: z.string().describe("Name of its Job, or what its caller calls it."),
    ownerId: z
      .string()
      .optional()
      .describe("holderIdentity of the Lease: pod:<uid>/<attempt> or user:<hash>/<attempt>."),
    ownerName: z.string().optional().describe("What people call it: its label, else its pod."),
    token: tokenField("Its token: a decimal string. Absent until it holds the resource.").optional(),
    start: timeField("When it was begun: RFC 3339."),
    end: timeField("When its end was seen: RFC 3339.").optional(),
    outcome: z
      .enum(attemptOutcomes)
      .optional()
      .describe(
        "Succeeded; Failed, which counts; Moved, which does not: it lost its node, pod or lease; or Unknown, where nobody saw how it ended.",
      ),
    reason: z.string().optional().describe("Why it ended so, as one word for programs."),
    interruption: z
      .string()
      .optional()
      .describe("Set if the application exited 0 after it was told to stop: the cause, such as PodDeleted."),
    checks: int32(0, 2_147_483_647)
      .default(0)
      .describe(
        "What it said of the task and was found to hold the resource for: its begin, each checkpoint that was written, its own word on its end.",
      ),
    refusals: int32(0, 2_147_483_647)
      .default(0)
      .describe("What it still said when it did not count any more: refused."),
    openEffects: int32(0, 2_147_483_647)
      .default(0)
      .describe("Effects outside of which nobody knew what became when it ended."),
  })
  .describe("One attempt.");

const status = z
  .object({
    state: z
      .enum(taskStates)
      .describe(
        "Pending (the next attempt does not hold the resource yet), Leased, Running, Succeeded, Failed or NeedsReconciliation (somebody must look).",
      ),
    reason: z.string().describe("Why, as one word for programs."),
    generation: tokenField("Token of the attempt that counts: a decimal string. Older ones are refused."),
    attemptId: z.string().optional().describe("The attempt that counts."),
    ownerId: z.string().optional().describe("Who makes it: holderIdentity of the Lease."),
    leaseExpiresAt: timeField(
      "When its lease ends at the earliest: RFC 3339. Written with each checkpoint, not with each renewal: fenceline tasks show reads the Lease itself.",
    ).optional(),
    begunAfter: tokenField(
      "Token of the last attempt before the task was last begun anew: a decimal string.",
    ).default("0"),
    failures: int32(0, 2_147_483_647).default(0).describe("Attempts that failed, since then."),
    attemptsWithoutProgress: int32(0, 2_147_483_647)
      .optional()
      .describe("Consecutive attempts that ended without success and without a new checkpoint. Absent if 0."),
    effectTokens: z.array(tokenField("A decimal string.")).optional().meta({
      description: "Tokens under which this task sent side effects that may still be unresolved.",
      "x-kubernetes-list-type": "atomic",
    }),
    attemptsStarted: int32(0, 2_147_483_647).default(0).describe("Attempts that were ever begun."),
    refusals: int32(0, 2_147_483_647)
      .default(0)
      .describe("What attempts said when they did not count any more: refused, over all of them."),
    checkpoint: z
      .object({
        sequence: tokenField("Grows with each checkpoint: a decimal string."),
        value: z.string().describe(`What the work said of itself: up to ${checkpointMaxBytes} bytes.`),
        token: tokenField("Token of the attempt that said it: a decimal string."),
      })
      .optional()
      .describe("How far the work has come. Given to the next attempt."),
    attempts: z
      .array(attemptStatus)
      .max(attemptsKept)
      .default([])
      .meta({
        description: `The last attempts, newest last: up to ${attemptsKept}.`,
        "x-kubernetes-list-type": "atomic",
      }),
    decision: z
      .object({
        action: z.enum(["cancel", "retry", "reconcile"]).describe("What was decided."),
        by: z.string().describe("Who decided it."),
        reason: z.string().describe("Why."),
        time: timeField("When: RFC 3339."),
        generation: tokenField(
          "Token of the attempt that counted until then: a decimal string. It does not count any more.",
        ).default("0"),
      })
      .optional()
      .describe("What an operator decided last."),
    conditions: conditionsField("task", taskConditionTypes),
  })
  .describe("Where the task stands. Written by Fenceline alone.");

const columns = [
  column("State", ".status.state", "Where it stands."),
  column("Reason", ".status.reason", "Why."),
  column("Attempts", ".status.attemptsStarted", "Attempts that were ever begun.", "integer"),
  ageColumn,
  ...wideOnly(
    column("Generation", ".status.generation", "Token of the attempt that counts."),
    column("Attempt", ".status.attemptId", "The attempt that counts."),
    column("Owner", ".status.ownerId", "Who makes it."),
    column(
      "Lease until at least",
      ".status.leaseExpiresAt",
      "When its lease ends at the earliest: it is renewed without being written here.",
    ),
  ),
];

export const fencedTaskDefinition: Definition = {
  kind: "FencedTask",
  plural: "fencedtasks",
  singular: "fencedtask",
  shortNames: ["ft"],
  scope: "Namespaced",
  description:
    "Resumable work with one current attempt at a time. Each attempt continues from the last checkpoint, and updates from superseded attempts are rejected.",
  columns,
  spec,
  status,
  rules: [
    {
      rule: `size(self.metadata.name) <= ${taskNameMax}`,
      message: `metadata.name: give at most ${taskNameMax} characters, for the names of its Jobs are longer`,
    },
  ],
};

export type FencedTaskSpec = z.infer<typeof spec>;
export type FencedTaskStatus = z.infer<typeof status>;

export const readLimits = ({
  maxAttempts,
  maxAttemptsWithoutProgress,
  resume,
}: FencedTaskSpec): AttemptLimits => ({
  maxAttempts,
  maxAttemptsWithoutProgress: maxAttemptsWithoutProgress ?? maxAttempts + extraAttempts,
  fromStart: resume === "FromStart",
});

const fencedTask = objectOf("FencedTask", {
  metadata: objectMetaSchema.extend({ namespace: z.string() }),
  spec,
  // No mirror: what cannot be read must not be taken for a task that was never begun.
  status: status.optional(),
});

export type FencedTask = z.infer<typeof fencedTask>;

/** Reads one that the server sent. Unknown fields are dropped; throws a ZodError where it is none. */
export const parseFencedTask = (value: unknown): FencedTask => fencedTask.parse(value);
