/** FencedResource: a resource that must have one writer at a time. */
import { z } from "zod";
import {
  ageColumn,
  atLeast,
  column,
  conditionsField,
  type Definition,
  int32,
  defineObjectSchema,
  observedGenerationField,
  rules,
  timeField,
  tokenField,
  unobservedGeneration,
  wideOnly,
} from "./schema-helpers.ts";
import { boundarySpec } from "./boundary-spec.ts";
import { keysRules, keysSpec } from "./keys-spec.ts";
import { objectMetaSchema } from "../kubernetes/objects.ts";
import { type LostFields, prunableFields, withLostFields } from "./lost-fields.ts";
import { guarantees } from "../../core/resource.ts";
import { maxFormerServers } from "../../core/servers.ts";
import { ownConditionTypes } from "../names.ts";
import { maxDisplayTextLength } from "../text.ts";

export const maxStatusRoles = 256;
const roleList = (what: string) =>
  z.array(z.string().max(63)).max(maxStatusRoles).describe(`${what}: up to ${maxStatusRoles}.`);

const leaseSpec = z
  .object({
    durationSeconds: int32(3, 3600)
      .default(15)
      .describe(
        "Lease duration in seconds: 3 to 3600, default 15. A lease that is not renewed for this long can be granted to another holder. An increase applies from the next renewal, a decrease after the previously granted duration has elapsed.",
      ),
    renewIntervalSeconds: int32(1, 1200)
      .optional()
      .describe(
        "Seconds between two renewals: 1 to 1200, at most a third of durationSeconds, so that two may be lost. Default: a third of durationSeconds.",
      ),
    lockDelaySeconds: int32(0, 3600)
      .default(0)
      .describe(
        "Seconds to delay the next grant after a lease ends without a clean release: 0 to 3600, default 0. Ignored while the guarantee is Fenced.",
      ),
    outageToleranceSeconds: int32(1, 86_400)
      .optional()
      .describe(
        "Seconds for which a holder that cannot renew keeps working past its deadline: 1 to 86400. Holders do so only while the guarantee is Fenced. With any guarantee, an outage of the API server or the coordinator postpones a takeover by up to this long. Side effects that the boundary does not guard can overlap with the next holder's for this long. Default: the holder stops at its deadline.",
      ),
  })
  .meta({
    description: "Timing of the lease.",
    ...rules({
      rule: "!has(self.renewIntervalSeconds) || 3 * self.renewIntervalSeconds <= self.durationSeconds",
      message:
        "leaves no room for two lost renewals: give at most a third of durationSeconds, or leave it out",
      fieldPath: ".renewIntervalSeconds",
    }),
  });

const stores = ["Status", "PostgreSQL"] as const;

const tokensSpec = z
  .object({
    store: z
      .enum(stores)
      .default("Status")
      .describe(
        "Where the sequence of tokens is kept: Status (a FencedSequence in this cluster, default) or PostgreSQL (the installation's database). Can be changed once status.tokens.store is set.",
      ),
    reserve: int32(1, 1000)
      .default(64)
      .describe(
        "Tokens reserved by one write to the sequence: 1 to 1000, default 64. More means fewer writes and larger gaps after a deleted Lease.",
      ),
    floor: tokenField(
      'All future tokens are greater than this value: a decimal string from "0" to "9223372036854775807", default "0". Can only increase; an increase of more than 2^32 needs the verb force.',
      {
        rule: atLeast("self", "oldSelf"),
        message: "cannot decrease: tokens must keep increasing",
        messageExpression: "'cannot decrease: set it to ' + oldSelf + ' or more'",
      },
    ).default("0"),
  })
  .describe("The sequence of fencing tokens.");

// The API server validates a default before applying nested defaults, so each must include the fields that rules read.
const defaults = {
  suspend: false,
  lease: { durationSeconds: 15, lockDelaySeconds: 0 },
  tokens: { store: "Status", reserve: 64, floor: "0" },
  boundary: { type: "None", advance: "OnGrant" },
} as const;

const spec = z
  .object({
    suspend: z
      .boolean()
      .default(false)
      .describe("Suspends new grants. The current holder keeps its lease. Default false."),
    lease: leaseSpec.default(defaults.lease),
    tokens: tokensSpec.default(defaults.tokens),
    boundary: boundarySpec.default(defaults.boundary),
    keys: keysSpec.optional(),
  })
  .default(defaults)
  .meta({
    description: "Lease, token and boundary settings. All of them have defaults.",
    ...rules(...keysRules),
  });

const holderStatus = z
  .object({
    identity: z
      .string()
      .describe("holderIdentity of the Lease: pod:<uid>/<attempt> or user:<hash>/<attempt>."),
    display: z
      .string()
      .describe(
        "What the HOLDER column shows: label, pod or identity; with (expired) once the lease has expired.",
      ),
    pod: z.string().optional().describe("Name of the holder's pod, in this namespace."),
    label: z
      .string()
      .optional()
      .describe(`Display name supplied by the holder: up to ${maxDisplayTextLength} characters.`),
    token: tokenField("The holder's token: a decimal string."),
    since: timeField("When the lease was granted: RFC 3339."),
  })
  .describe(
    "The current holder; absent while the resource is free. Informational: the Lease is authoritative.",
  );

const transferStatus = z
  .object({
    token: tokenField(
      "Token of the new holder, or the last token if there is no new holder: a decimal string.",
    ),
    from: z.string().optional().describe("Identity of the previous holder, if any."),
    fromName: z.string().optional().describe("Label or pod name of the previous holder, if any."),
    to: z.string().optional().describe("Identity of the new holder, if any."),
    toName: z.string().optional().describe("Label or pod name of the new holder, if any."),
    reason: z.string().describe("Cause of the transfer: Granted, Released, Expired, Forced or Deleted."),
    by: z.string().optional().describe("With reason Forced: who force-released the lease, and why."),
    endTime: timeField(
      "When the previous lease was observed to end, if the resource was then free: RFC 3339.",
    ).optional(),
    time: timeField("When the transfer was observed: RFC 3339."),
    refused: int32(0, 2_147_483_647)
      .optional()
      .describe("Stale writes that the boundary rejected between this transfer and the next grant."),
    presented: z
      .boolean()
      .optional()
      .describe("Whether the new holder presented its token to the boundary. Absent if unknown."),
  })
  .describe("An ownership transfer.");

/** Maximum number of entries in `status.keyHistory`. */
export const maxKeyEnds = 100;
/** Keeps a key that fails repeatedly from displacing the others. */
export const maxEndsPerKey = 10;

const grantFields = {
  holder: z.string().describe("Identity of the holder."),
  name: z.string().optional().describe("Label or pod name of the holder, if any."),
  token: tokenField("The holder's token: a decimal string."),
};

const keyEndStatus = z
  .object({
    key: z.string().describe("The key, percent-encoded."),
    ...grantFields,
    since: timeField("When the lease was granted: RFC 3339.").optional(),
    time: timeField("When the end was observed: RFC 3339."),
    reason: z.string().describe("Why the lease ended: Expired, Forced or Deleted."),
    by: z.string().optional().describe("With reason Forced: who force-released the lease, and why."),
    next: z.object(grantFields).optional().describe("The next grant of the key, if it was observed."),
  })
  .describe("A lease of a key that ended without a release.");

const grantCount = (description: string) => int32(0, 2_147_483_647).describe(description);

const evidenceStatus = z
  .object({
    presented: grantCount("Grants whose token the boundary accepted in a committed operation."),
    notPresented: grantCount("Grants that ended without presenting their token."),
    unknown: grantCount("Grants that are still held, or whose evidence may have been lost."),
    consecutiveNotPresented: grantCount("Grants in notPresented that followed the last presented token."),
  })
  .describe(
    "Whether the last 20 grants, or 1000 with keys, presented their tokens. Absent if the boundary records no evidence.",
  );

/** Maximum number of waiters that each replica lists by name. */
export const maxNamedWaiters = 5;

const status = z
  .object({
    observedGeneration: observedGenerationField,
    guarantee: z
      .enum(guarantees)
      .optional()
      .describe(
        "The guarantee in effect: Fenced (stale tokens are rejected, as verified by a probe), Transactional (transactions that present a stale token are rejected, writes without a token are not), Idempotent (one effect per key) or Advisory (overlap is reduced, not prevented).",
      ),
    issuer: z
      .string()
      .optional()
      .describe("Identity of the cluster that may issue tokens. Other clusters are rejected."),
    holder: holderStatus.optional(),
    waiters: int32(0, 2_147_483_647)
      .optional()
      .describe("Waiting attempts, summed over all replicas of the coordinator."),
    waitersByReplica: z
      .record(
        z.string(),
        z
          .object({
            count: int32(0, 2_147_483_647).describe("Waiting attempts on this replica."),
            names: z
              .array(z.string())
              .max(maxNamedWaiters)
              .optional()
              .meta({
                description: `Display names of the first waiters, in order: up to ${maxNamedWaiters}.`,
                "x-kubernetes-list-type": "atomic",
              }),
            queue: z
              .array(
                z
                  .object({
                    id: z.string().describe("Hash of the waiter's holder identity."),
                    waitedMs: int32(0, 2_147_483_647).describe(
                      "Milliseconds waited at the time of the report.",
                    ),
                  })
                  .describe("One waiter."),
              )
              .max(maxNamedWaiters)
              .optional()
              .meta({
                description:
                  "The waiters in `names`. Replicas use this list to serve the longest waiter first.",
                "x-kubernetes-list-type": "atomic",
              }),
            beat: int32(0, 2_147_483_647)
              .optional()
              .describe("Heartbeat counter. If it stops increasing, the replica is gone."),
          })
          .describe("One replica."),
      )
      .optional()
      .describe("Waiting attempts, by name of the coordinator's replica."),
    transfers: z.array(transferStatus).max(10).optional().meta({
      description: "Recent ownership transfers, newest last: up to 10.",
      "x-kubernetes-list-type": "atomic",
    }),
    earlierTransfers: z.array(transferStatus).max(10).optional().meta({
      description: "Ownership transfers older than those in transfers, newest last: up to 10.",
      "x-kubernetes-list-type": "atomic",
    }),
    // Only the CRD enforces the limit, so that this version can parse the status of one that raises it.
    keyHistory: z
      .array(keyEndStatus)
      .optional()
      .meta({
        description: `Recent leases of keys that ended without a release, newest last: up to ${maxKeyEnds}, and ${maxEndsPerKey} per key.`,
        maxItems: maxKeyEnds,
        "x-kubernetes-list-type": "atomic",
      }),
    tokens: z
      .object({
        granted: tokenField(
          "Highest token granted, from the Lease: a decimal string. Absent before the first grant.",
        ).optional(),
        ceiling: tokenField(
          "Upper bound of all issued tokens, from the sequence: a decimal string.",
        ).optional(),
        store: z
          .enum(stores)
          .optional()
          .describe(
            "The store that issues tokens. It differs from spec.tokens.store during a change. Absent until the other store has a standby sequence.",
          ),
      })
      .optional()
      .describe("Informational copies of values in the Lease and the token sequence."),
    boundary: z
      .object({
        roles: z
          .object({
            fenced: roleList("Login roles that need a token"),
            exempt: roleList("Login roles that need no token, whether or not they have write privileges"),
            truncated: z
              .boolean()
              .optional()
              .describe("true if a list is incomplete: see fenceline guard verify."),
          })
          .optional()
          .describe(
            "The database roles that the guarantee covers, as of the last probe. Omitted if every role needs a token.",
          ),
        evidence: evidenceStatus.optional(),
        formerServers: z.array(z.string()).max(maxFormerServers).optional().meta({
          description:
            "The database servers that a restart, restore or failover has replaced, newest first. The gateway claims no side effect on them.",
          "x-kubernetes-list-type": "atomic",
        }),
        grantedMark: tokenField("The boundary's high-water mark: a decimal string.").optional(),
        verifiedTime: timeField(
          "When a probe last verified that the boundary rejects a stale token: RFC 3339.",
        ).optional(),
        refusedStaleTime: timeField("When the boundary last rejected a stale write: RFC 3339.").optional(),
      })
      .optional()
      .describe("Last observed state of the boundary."),
    conditions: conditionsField("resource", ownConditionTypes),
  })
  .describe("Observed state. Written only by Fenceline, and informational: the Lease determines ownership.");

const columns = [
  column("Holder", ".status.holder.display", "Current holder."),
  column("Token", ".status.tokens.granted", "Highest token granted."),
  column("Guarantee", ".status.guarantee", "Guarantee in effect."),
  column("Ready", '.status.conditions[?(@.type=="Ready")].status', "Whether tokens are granted."),
  ageColumn,
  ...wideOnly(
    column("Mark", ".status.boundary.grantedMark", "The boundary's high-water mark."),
    column("Waiters", ".status.waiters", "Number of waiters.", "integer"),
    column("Store", ".spec.tokens.store", "Token store."),
    column("Boundary", ".spec.boundary.type", "Boundary type."),
  ),
];

export const fencedResourceDefinition: Definition = {
  kind: "FencedResource",
  plural: "fencedresources",
  singular: "fencedresource",
  shortNames: ["fr"],
  scope: "Namespaced",
  description:
    "A resource that must have one writer at a time. Each holder gets a fencing token higher than all earlier ones, and the boundary rejects lower tokens.",
  columns,
  spec,
  status,
  defaultStatus: { observedGeneration: unobservedGeneration },
  rules: [
    {
      rule: "self.spec.tokens.store == oldSelf.spec.tokens.store || oldSelf.?status.?tokens.?store.hasValue()",
      message:
        "cannot be changed until status.tokens.store is set: configure the installation's database, upgrade its schema, and wait for the resource to become Ready",
      fieldPath: ".spec.tokens.store",
    },
  ],
};

export type FencedResourceSpec = z.infer<typeof spec>;
export type FencedResourceStatus = z.infer<typeof status>;
export type KeyEnd = z.infer<typeof keyEndStatus>;
export type Transfer = z.infer<typeof transferStatus>;

const fencedResource = defineObjectSchema("FencedResource", {
  metadata: objectMetaSchema.extend({ namespace: z.string() }),
  spec,
  // The status is derived, so an unparsable one is dropped and rebuilt.
  status: status.optional().catch(undefined),
});

export type FencedResource = z.infer<typeof fencedResource> & LostFields;

/**
 * Parses an object from the API server, dropping unknown fields.
 * @throws ZodError if it is invalid.
 */
export const parseFencedResource = (value: unknown): FencedResource =>
  withLostFields(fencedResource.parse(value), value, prunableFields.FencedResource);
