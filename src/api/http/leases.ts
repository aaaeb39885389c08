/**
 * Request and response bodies of the coordinator's API.
 *
 * Requests are strict: an unknown field is rejected with its path. Responses are parsed leniently, so that a newer
 * coordinator can add fields. Tokens are decimal strings on the wire and {@link Token} in memory: decode with {@link
 * parse} or `schema.parse`, and encode with `z.encode`.
 */
import { z } from "zod";
import { maxHeartbeatSlots } from "../../core/heartbeat.ts";
import { keyRequirement } from "../../core/lock-key.ts";
import { lossReasons } from "../../core/loss.ts";
import { guarantees } from "../../core/resource.ts";
import { problemSchema } from "./problem.ts";
import { attemptText, displayText, keyText, resourceText, tokenCodec } from "../text.ts";

/** Maximum time that one acquire request waits. */
export const maxAcquireWaitMs = 30_000;
/** Maximum number of renewals in one request. */
const maxRenewals = 64;
/** Largest request body, in bytes. */
export const maxApiBodyBytes = 32_768;

export const wholeNumber = (min: number, max: number) =>
  z
    .int({ error: `give a whole number from ${min} to ${max}` })
    .min(min, { error: `give a whole number from ${min} to ${max}` })
    .max(max, { error: `give a whole number from ${min} to ${max}` });

const objectError = (issue: { code?: string | undefined }): string | undefined =>
  issue.code === "invalid_type" ? "give a JSON object" : undefined;

export const request = <T extends z.core.$ZodLooseShape>(shape: T) =>
  z.strictObject(shape, { error: objectError });

const ms = z.int().min(0);

const attempt = attemptText.describe("UUID of this acquisition, chosen by the caller and new for each one.");
const token = tokenCodec.describe("The token that this attempt was granted: a decimal string.");
const resource = resourceText.describe("`namespace/name`.");
// Requests are strict, so a replica that predates keys rejects this field instead of granting the whole resource.
const key = keyText
  .optional()
  .describe(`Required if the resource has \`spec.keys\`, and not allowed otherwise: ${keyRequirement}.`);
const echoedKey = z.string().optional().describe("The key from the request.");
const leaseTiming = {
  leaseDurationMs: ms.describe(
    "Lease duration in milliseconds, from when the request was sent. It replaces the previous deadline.",
  ),
  renewAfterMs: ms.describe(
    "Renew this many milliseconds after the request was sent: at most a third of the lease duration.",
  ),
  outageToleranceMs: ms
    .optional()
    .describe(
      "Milliseconds for which the holder may keep working past its deadline while renewals fail. Present only while `spec.lease.outageToleranceSeconds` is set and the guarantee is `Fenced`. Each response replaces the previous value.",
    ),
};

export const acquireRequest = request({
  attempt,
  key,
  waitMs: wholeNumber(0, maxAcquireWaitMs)
    .default(0)
    .describe(
      `Milliseconds to wait while the resource is busy: 0 … ${maxAcquireWaitMs}, default 0. To wait longer, repeat the request with the same attempt. Send the time already waited in the \`Fenceline-Waited-Ms\` header to keep the queue position on any replica. Under overload, even a request with 0 can queue for 5 s. A request without a response may have been granted: repeat it with the same attempt.`,
    ),
  label: displayText.optional().describe("Display name of the holder: 1 … 128 printable characters."),
});

export const acquireResponse = z.object({
  resource,
  key: echoedKey,
  token: token.describe("The fencing token: higher than every one granted before."),
  attempt: z.string().describe("The attempt UUID from the request."),
  holder: z
    .string()
    .describe("`pod:<uid>/<attempt>` or `user:<hash>/<attempt>`: the Lease's holderIdentity."),
  ...leaseTiming,
  configuredDurationMs: ms
    .optional()
    .describe(
      "The resource's lease duration. If less than half of it remains when this response arrives, renew before starting work.",
    ),
  guarantee: z.enum(guarantees).describe("The guarantee that applies to this token."),
  advanced: z
    .boolean()
    .describe(
      "Whether the boundary already rejects all lower tokens. False with `OnFirstWrite` and without a boundary.",
    ),
  boundary: z.string().optional().describe("Type of the boundary."),
  connectionTokens: z
    .boolean()
    .optional()
    .describe("True if the boundary accepts the token in PostgreSQL connection options."),
  fencedTransactions: z
    .boolean()
    .optional()
    .describe(
      "True if the resource sets `transactionRoles`, whatever the guarantee: a write without a token may be accepted.",
    ),
  openEffects: z
    .int()
    .optional()
    .describe(
      "Number of unresolved side effects, which previous holders may have left. `fenceline effects list` shows them. Absent without a ledger.",
    ),
});

export const renewRequest = request({ attempt, token, key });

export const renewResponse = z.object({
  ...leaseTiming,
  bound: z
    .boolean()
    .optional()
    .describe("For a key: whether it is now bound to the heartbeat in the `Fenceline-Heartbeat` header."),
});

const slot = wholeNumber(0, Number.MAX_SAFE_INTEGER);

export const heartbeatRequest = request({
  id: attemptText.describe("UUID of the heartbeat, chosen by the caller."),
  slots: z
    .array(slot, { error: "give a list" })
    .max(maxHeartbeatSlots, { error: `give at most ${maxHeartbeatSlots} slots, and use several heartbeats` })
    .describe(`The slots of the keys to renew: at most ${maxHeartbeatSlots}.`),
  nextSlot: slot.describe(
    "A number above every slot used so far. A key whose slot is lower and not listed is unbound, and expires.",
  ),
});

export const heartbeatResponse = z.object({
  ...leaseTiming,
  slots: z
    .array(z.int())
    .describe(
      "The slots that were renewed. Renew each other key by itself, which binds it again or reports its loss.",
    ),
});

export const releaseRequest = request({ attempt, token, key });

export const releaseResponse = z.object({
  released: z
    .boolean()
    .describe("False if this attempt was not the holder. Nothing was changed in that case."),
  reason: z.enum(lossReasons).optional().describe("Why the attempt was not the holder."),
});
export type ReleaseResponse = z.infer<typeof releaseResponse>;

export const forceReleaseRequest = request({
  key,
  reason: displayText.describe("Reason to record for the forced release: 1 … 128 printable characters."),
});

export const forceReleaseResponse = z.object({
  released: z.boolean().describe("False if the resource had no holder."),
  holder: z.string().optional().describe("Identity of the removed holder."),
  holderName: z.string().optional().describe("Display name of the removed holder: label, pod or identity."),
  token: token.optional().describe("Token of the removed holder."),
});

export const renewalItem = request({ resource, attempt, token, key });

const renewalList = <T extends z.ZodType>(item: T) =>
  request({
    renewals: z
      .array(item, { error: "give a list" })
      .min(1, { error: `give 1 to ${maxRenewals} renewals` })
      .max(maxRenewals, { error: `give 1 to ${maxRenewals} renewals` })
      .describe(`1 … ${maxRenewals} renewals.`),
  });

export const renewalsRequest = renewalList(renewalItem);
/** The coordinator validates each item separately, so that a malformed one cannot cost the others their leases. */
export const renewalsEnvelope = renewalList(z.unknown());

export const renewalsResponse = z.object({
  results: z
    .array(
      z.object({
        resource: z.string().describe("`namespace/name` from the request. Empty if it was not a string."),
        attempt: z.string().describe("The attempt UUID from the request. Empty if it was not a string."),
        renewed: renewResponse.optional().describe("The new lease timing. Absent if `problem` is set."),
        problem: problemSchema.optional().describe("Why the renewal failed."),
      }),
    )
    .describe("One result per renewal, in the same order."),
});

/** The informational state of a resource, returned by the coordinator and printed by `fenceline get -o json`. */
export const stateResponse = z.object({
  resource: resource.describe("ID of the resource: `namespace/name`."),
  key: echoedKey,
  highestToken: z
    .string()
    .describe(
      "Highest token granted, a decimal string; `0` before the first. From the Lease, else from the sequence.",
    ),
  holder: z
    .string()
    .nullable()
    .describe("Identity of the holder, `pod:<uid>/<attempt>` or `user:<hash>/<attempt>`; null if free."),
  holderPod: z.string().nullable().describe("Name of the holder's pod, if any."),
  holderLabel: z.string().nullable().describe("Display name supplied by the holder."),
  acquired: z.string().nullable().describe("When the lease was acquired: RFC 3339."),
  leaseExpiry: z
    .string()
    .nullable()
    .describe(
      "When the lease ends unless renewed: RFC 3339. Informational, because it depends on other machines' clocks. Null if free.",
    ),
  expired: z.boolean().describe("The lease has expired and has not been taken over yet."),
  updated: z.string().nullable().describe("When the Lease last changed: RFC 3339."),
  transitions: z
    .int()
    .describe(
      "Ownership transfers since the Lease was created. Not usable as a token, because it can reset.",
    ),
  waiters: z.int().describe("Number of waiters: on this replica, or as last reported by all replicas."),
  guarantee: z.enum(guarantees).describe("The guarantee in effect."),
  ready: z.boolean().describe("Whether tokens can be granted."),
  condition: z.string().nullable().describe("If not ready, the failing condition, as `Type/Reason`."),
  suspended: z.boolean().describe("`spec.suspend`."),
  durationSeconds: z.int().describe("Lease duration in seconds."),
  store: z.string().describe("Token store: `Status` or `PostgreSQL`."),
  boundary: z.string().describe("Type of the boundary."),
});
export type StateResponse = z.infer<typeof stateResponse>;

/** API paths. Valid namespaces and names need no URL encoding. */
export const paths = {
  resource: (namespace: string, name: string) => `/v1/namespaces/${namespace}/resources/${name}`,
  renewals: "/v1/renewals",
} as const;
