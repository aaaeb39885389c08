/** FencedResource: something that must have one writer at a time. */
import { z } from "zod";
import {
  ageColumn,
  atLeast,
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
import { boundarySpec } from "./boundary-spec.ts";
import { objectMetaSchema } from "./k8s.ts";
import { guarantees } from "../core/resource.ts";
import { conditionTypes, reconciliationCondition } from "./names.ts";
import { textMax } from "./text.ts";

const leaseSpec = z
  .object({
    durationSeconds: int32(3, 3600)
      .default(15)
      .describe(
        "Seconds for which a renewal holds: 3 to 3600, default 15. A dead holder's resource is granted to the next one after this time. A longer one counts from the next renewal, a shorter one once what was promised before is over.",
      ),
    renewIntervalSeconds: int32(1, 1200)
      .optional()
      .describe(
        "Seconds between two renewals: 1 to 1200, at most a third of durationSeconds, so that two may be lost. Default: a third of durationSeconds.",
      ),
    lockDelaySeconds: int32(0, 3600)
      .default(0)
      .describe(
        "Seconds for which nobody is granted the resource after an unclean loss: 0 to 3600, default 0. Ignored while the guarantee is Fenced.",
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
      .meta({
        description:
          "Where the sequence of tokens is kept: Status (a FencedSequence in this cluster, default) or PostgreSQL (the installation's database). Cannot be changed later.",
        ...rules({
          rule: "self == oldSelf",
          message: "cannot be changed: make a new FencedResource with the other store",
        }),
      }),
    reserve: int32(1, 1000)
      .default(64)
      .describe(
        "Tokens reserved by one write to the sequence: 1 to 1000, default 64. More means fewer writes and larger gaps after a deleted Lease.",
      ),
    floor: tokenField(
      'Every token granted from now on is above this one: a decimal string from "0" to "9223372036854775807", default "0". May only grow; growing by more than 2^32 needs the verb force.',
      {
        rule: atLeast("self", "oldSelf"),
        message: "may only grow: tokens never go back",
        messageExpression: "'may only grow: give ' + oldSelf + ' or more, for tokens never go back'",
      },
    ).default("0"),
  })
  .describe("The sequence of fencing tokens.");

// Defaults are checked against the rules before those of nested fields are filled in, so each names what rules read.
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
      .describe("true: nobody is granted the resource; a holder keeps it. Default false."),
    lease: leaseSpec.default(defaults.lease),
    tokens: tokensSpec.default(defaults.tokens),
    boundary: boundarySpec.default(defaults.boundary),
  })
  .default(defaults)
  .describe("What is fenced, and how. Written by people; left out, all of it has its defaults.");

const holderStatus = z
  .object({
    identity: z
      .string()
      .describe("holderIdentity of the Lease: pod:<uid>/<attempt> or user:<hash>/<attempt>."),
    display: z
      .string()
      .describe(
        "What the HOLDER column shows: label, pod or identity; with (expired) once the lease has run out.",
      ),
    pod: z.string().optional().describe("Name of the holder's pod, in this namespace."),
    label: z
      .string()
      .optional()
      .describe(`The holder's own words about itself: up to ${textMax} characters.`),
    token: tokenField("Its token: a decimal string."),
    since: timeField("When it was granted: RFC 3339."),
  })
  .describe(
    "Who holds the resource. A mirror for people: the Lease is the truth. Left out while it is free.",
  );

const transferStatus = z
  .object({
    token: tokenField("Token of the new holder, or the last one where nobody took over: a decimal string."),
    from: z.string().optional().describe("Identity of who held it before; left out if nobody did."),
    fromName: z.string().optional().describe("What people call that one: label or pod, where there is one."),
    to: z.string().optional().describe("Identity of who holds it now; left out if nobody does."),
    toName: z.string().optional().describe("What people call this one: label or pod, where there is one."),
    reason: z.string().describe("Why it moved: Granted, Released, Expired, Forced or Deleted."),
    by: z.string().optional().describe("With reason Forced: who took it away, and why."),
    endTime: timeField(
      "When the one before was seen to end, where it was free for a while after that: RFC 3339.",
    ).optional(),
    time: timeField("When it was seen: RFC 3339."),
    refused: int32(0, 2_147_483_647)
      .optional()
      .describe("Writes with an older token that the boundary refused since then, until the next grant."),
  })
  .describe("One change of ownership.");

/** So many of those who wait on a replica are named. */
export const waitersNamed = 5;

const status = z
  .object({
    observedGeneration: z
      .int()
      .optional()
      .meta({ description: "metadata.generation that this status was made from.", format: "int64" }),
    guarantee: z
      .enum(guarantees)
      .optional()
      .describe(
        "What the boundary makes true: Fenced (a stale token is refused, and a probe has seen it), Idempotent (one effect per key) or Advisory (overlap is reduced, not excluded).",
      ),
    issuer: z
      .string()
      .optional()
      .describe("Identity of the cluster that may issue tokens; another one is refused."),
    holder: holderStatus.optional(),
    waiters: int32(0, 2_147_483_647)
      .optional()
      .describe("Attempts that wait, summed over all replicas of the coordinator."),
    waitersByReplica: z
      .record(
        z.string(),
        z
          .object({
            count: int32(0, 2_147_483_647).describe("Attempts that wait on this replica."),
            names: z
              .array(z.string())
              .max(waitersNamed)
              .optional()
              .meta({
                description: `What people call those of them that come first, in order: up to ${waitersNamed}.`,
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
              .max(waitersNamed)
              .optional()
              .meta({
                description:
                  "The waiters in `names`. Replicas use this list to serve the longest waiter first.",
                "x-kubernetes-list-type": "atomic",
              }),
            beat: int32(0, 2_147_483_647)
              .optional()
              .describe(
                "Grows with each report: an entry that stands still belongs to a replica that is gone.",
              ),
          })
          .describe("One replica."),
      )
      .optional()
      .describe("Attempts that wait, by name of the coordinator's replica."),
    transfers: z.array(transferStatus).max(10).optional().meta({
      description: "The last changes of ownership, newest last: up to 10.",
      "x-kubernetes-list-type": "atomic",
    }),
    earlierTransfers: z.array(transferStatus).max(10).optional().meta({
      description: "Those before them, newest last: up to 10.",
      "x-kubernetes-list-type": "atomic",
    }),
    tokens: z
      .object({
        granted: tokenField(
          "Highest token granted, by the Lease: a decimal string. Absent before the first.",
        ).optional(),
        ceiling: tokenField(
          "No token above this one was ever handed out, by the sequence: a decimal string.",
        ).optional(),
      })
      .optional()
      .describe("Mirrors of Lease and sequence, for people."),
    boundary: z
      .object({
        grantedMark: tokenField("Highest token that the boundary knows: a decimal string.").optional(),
        verifiedTime: timeField(
          "When a probe last saw the boundary refuse an old token: RFC 3339.",
        ).optional(),
        refusedStaleTime: timeField(
          "When the boundary last refused somebody's stale token: RFC 3339.",
        ).optional(),
      })
      .optional()
      .describe("What was last seen at the boundary."),
    conditions: conditionsField("resource", [...conditionTypes, reconciliationCondition.type]),
  })
  .describe("What was seen. Written by Fenceline alone; it decides nothing.");

const columns = [
  column("Holder", ".status.holder.display", "Who holds it."),
  column("Token", ".status.tokens.granted", "Highest token granted."),
  column("Guarantee", ".status.guarantee", "What the boundary makes true."),
  column("Ready", '.status.conditions[?(@.type=="Ready")].status', "Whether tokens are granted."),
  ageColumn,
  ...wideOnly(
    column("Mark", ".status.boundary.grantedMark", "Highest token that the boundary knows."),
    column("Waiters", ".status.waiters", "How many wait.", "integer"),
    column("Store", ".spec.tokens.store", "Where the sequence is kept."),
    column("Boundary", ".spec.boundary.type", "Where tokens are compared."),
  ),
];

export const fencedResourceDefinition: Definition = {
  kind: "FencedResource",
  plural: "fencedresources",
  singular: "fencedresource",
  shortNames: ["fr"],
  scope: "Namespaced",
  description:
    "Something that must have one writer at a time. Whoever acquires it gets a fencing token, higher than every one before, and the boundary refuses lower ones.",
  columns,
  spec,
  status,
};

export type FencedResourceSpec = z.infer<typeof spec>;
export type FencedResourceStatus = z.infer<typeof status>;
export type Transfer = z.infer<typeof transferStatus>;

const fencedResource = objectOf("FencedResource", {
  metadata: objectMetaSchema.extend({ namespace: z.string() }),
  spec,
  // A mirror that this version cannot read is made anew.
  status: status.optional().catch(undefined),
});

export type FencedResource = z.infer<typeof fencedResource>;

/** Reads one that the server sent. Unknown fields are dropped; throws a ZodError where it is none. */
export const parseFencedResource = (value: unknown): FencedResource => fencedResource.parse(value);
