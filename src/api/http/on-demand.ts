/** Bodies of the API for locks on demand, for the agent's OpenAPI document. The agent must not import this file. */
import { z } from "zod";
import { keyRequirement } from "../../core/lock-key.ts";
import { lossReasons } from "../../core/loss.ts";
import { guarantees } from "../../core/resource.ts";
import { maxAdditionalLocks } from "../../core/task-locks.ts";
import { maxCheckpointBytes } from "../config/agent.ts";
import { keyText, tokenCodec } from "../text.ts";
import { request } from "./leases.ts";
import { openRequest, taskResponse } from "./tasks.ts";

const weekSeconds = 604_800;

const maxSeconds = z.number().min(1).max(weekSeconds).optional();

const lossReason = z.enum([...lossReasons, "max_duration", "stopped"]).describe("Why the locks were lost.");

export const lockRequest = request({
  locks: z
    .array(
      request({
        resource: z.string().describe("`name` or `namespace/name` of a declared FencedResource."),
        key: keyText.optional().describe(`Required if the resource has keys: ${keyRequirement}.`),
      }),
    )
    .min(1)
    .max(maxAdditionalLocks + 1)
    .describe("Distinct locks. All or none are granted."),
  waitSeconds: z
    .number()
    .min(0)
    .max(weekSeconds)
    .optional()
    .describe("0 skips a busy lock. Default: no limit."),
  maxSeconds: maxSeconds.describe(
    "The locks are lost after this time unless it is extended. Default: no limit.",
  ),
  task: request({
    id: z.string().min(1).describe("Any text that is unique in the namespace of the first lock."),
    ...openRequest.omit({ resource: true, key: true }).shape,
  })
    .optional()
    .describe(
      "Runs one attempt of this task, which belongs to the first lock. Settings apply when it is created.",
    ),
});

export const grantedLock = z.object({
  resource: z.string().describe("`namespace/name`."),
  key: z.string().optional(),
  token: tokenCodec.describe("The fencing token."),
  guarantee: z.enum(guarantees),
  fencedTransactions: z
    .boolean()
    .optional()
    .describe(
      "True if the resource sets `transactionRoles`, whatever the guarantee: a write without a token may be accepted.",
    ),
  gatewayUrl: z.string().optional().describe("Base URL for a provider SDK, if the boundary is a gateway."),
});

export const grantedTask = z.object({
  name: z.string().describe("`namespace/name` of the FencedTask."),
  uid: z.string().describe("UID of the FencedTask. It differs when an ID is used again."),
  attempt: z.int().optional().describe("Number of this attempt, from 1. Absent with a 0.1.0 coordinator."),
  checkpoint: z.unknown().optional().describe("The last checkpoint, if any."),
  ttlSeconds: z.int().optional().describe("How long the finished task is remembered."),
});

export const lockGrant = z.object({
  state: z.literal("held"),
  url: z.string().describe("The base URL of the operations on these locks."),
  connectionOptions: z.string().describe("The PostgreSQL startup option with all tokens."),
  locks: z.array(grantedLock).describe("In the order of the request."),
  task: grantedTask.optional(),
});

export const lockState = z.object({
  state: z.enum(["held", "uncertain", "lost", "released"]),
  reason: lossReason.optional(),
  resource: z.string().optional().describe("The resource whose lease was lost."),
  key: z.string().optional(),
});

export const lockLine = z.union([lockGrant, lockState]);

export const lockReleaseResponse = z.object({
  released: z.boolean().describe("False if the locks had already ended."),
  reason: lossReason.optional(),
});

export const extendRequest = request({
  maxSeconds: maxSeconds.describe("The new maximum duration, from now. Default: its last value."),
});
export const extendResponse = z.object({ maxSeconds: maxSeconds.describe("The maximum duration, if any.") });

export const lockCheckpointRequest = request({
  value: z.unknown().describe(`Any JSON value except null, of up to ${maxCheckpointBytes} bytes.`),
});
export const lockCheckpointResponse = z.object({});

export const lockTaskOutcome = taskResponse.pick({ state: true, reason: true });
