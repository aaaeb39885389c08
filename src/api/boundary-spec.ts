/** `spec.boundary` of a FencedResource: where tokens are compared. */
import { z } from "zod";
import { int32, listMap, rules } from "./crd.ts";

const secretRef = (description: string) =>
  z
    .object({
      name: z
        .string()
        .min(1)
        .max(253)
        .describe("Name of the Secret, in the namespace of the FencedResource: 1 to 253 characters."),
      key: z
        .string()
        .min(1)
        .max(253)
        .regex(/^[-._a-zA-Z0-9]+$/)
        .default("url")
        .describe(
          "Key within the Secret whose value is the connection URL: 1 to 253 characters, default url.",
        ),
    })
    .describe(description);

const identifier = z
  .string()
  .min(1)
  .max(63)
  .regex(/^\P{Cc}+$/u);

const postgresqlSpec = z
  .object({
    secretRef: secretRef("Login of the issuer: it may raise the mark and nothing else. Required."),
    adminSecretRef: secretRef(
      "Login of the tables' owner. Only with manage: true, and required then.",
    ).optional(),
    manage: z
      .boolean()
      .default(false)
      .describe(
        "true: the controller installs the guard; false (default): it only verifies the one that was installed by hand.",
      ),
    mode: z
      .enum(["Hold", "Once"])
      .default("Hold")
      .describe(
        "Hold (default): a holder writes as often as it likes under its token; Once: one effect per token.",
      ),
    tables: z
      .array(
        z.object({
          schema: identifier.default("public").describe("Schema: 1 to 63 characters, default public."),
          name: identifier.describe("Table: 1 to 63 characters."),
        }),
      )
      .min(1)
      .max(256)
      .meta({ description: "Tables that refuse a stale token: 1 to 256.", ...listMap("schema", "name") }),
  })
  .meta({
    description: "A PostgreSQL database. Required with type PostgreSQL, refused with every other.",
    ...rules({
      rule: "self.manage == has(self.adminSecretRef)",
      message: "goes with manage: true, and manage: true needs it: set both or neither",
      fieldPath: ".adminSecretRef",
    }),
  });

const gatewaySpec = z
  .object({
    upstream: z
      .string()
      .max(2048)
      .regex(/^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/, {
        error: "give http:// or https://, a host, and at most a path",
      })
      .describe(
        "Address of the service behind the gateway: http or https, a host, at most a path; up to 2048 characters. Must be allowed by the installation.",
      ),
    idempotency: z
      .enum(["Required", "Optional"])
      .default("Required")
      .describe(
        "Must each request that changes something carry an Idempotency-Key? Required (default) or Optional.",
      ),
    profile: z
      .string()
      .max(63)
      .regex(/^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/)
      .optional()
      .describe(
        "How the service treats repeated keys, and what its answers mean: stripe-v1, stripe-v2, paypal, none, or one of the gateway's own configuration; up to 63 characters. Left out: as upstreamHonoursKey says.",
      ),
    upstreamHonoursKey: z
      .boolean()
      .default(false)
      .describe(
        "true: the service does nothing twice for one key, so the same key may be sent again after an unknown outcome. Default false: nothing is sent again by itself.",
      ),
    rejectedStatuses: z.array(int32(300, 599)).max(64).default([]).meta({
      description:
        "Answers of the service that mean that nothing was done: up to 64 HTTP statuses from 300 to 599, default none. 4xx except 408 and 429 always do.",
      "x-kubernetes-list-type": "set",
    }),
    requestLimitKiB: int32(1, 65_536)
      .default(1024)
      .describe("Largest request body that changes something, in KiB: 1 to 65536, default 1024."),
    bodyLimitKiB: int32(0, 1024)
      .default(64)
      .describe(
        "Largest answer that is kept for a replay, in KiB: 0 to 1024, default 64. A larger one is replayed as status, headers and digest.",
      ),
    retentionHours: int32(1, 87_600)
      .default(168)
      .describe("Hours for which finished effects are kept: 1 to 87600, default 168."),
  })
  .describe("An HTTP service behind the gateway. Required with type Gateway, refused with every other.");

const boundaryTypes = ["None", "PostgreSQL", "Gateway"] as const;

export const boundarySpec = z
  .object({
    type: z
      .enum(boundaryTypes)
      .default("None")
      .describe(
        "Where tokens are compared: None (default, nowhere: the guarantee is Advisory), PostgreSQL or Gateway.",
      ),
    advance: z
      .enum(["OnGrant", "OnFirstWrite"])
      .default("OnGrant")
      .describe(
        "When older tokens die: OnGrant (default), before a grant is answered; or OnFirstWrite, with the new holder's first write.",
      ),
    postgresql: postgresqlSpec.optional(),
    gateway: gatewaySpec.optional(),
  })
  .meta({
    description: "The place where an effect becomes durable and where tokens are compared.",
    ...rules(
      {
        rule: "(self.type == 'PostgreSQL') == has(self.postgresql)",
        message: "goes with type: PostgreSQL, which needs it: set both or neither",
        fieldPath: ".postgresql",
      },
      {
        rule: "(self.type == 'Gateway') == has(self.gateway)",
        message: "goes with type: Gateway, which needs it: set both or neither",
        fieldPath: ".gateway",
      },
    ),
  });

export type BoundarySpec = z.infer<typeof boundarySpec>;
export type PostgresqlSpec = z.infer<typeof postgresqlSpec>;

/** Reads the text of the boundary of a resource, as it stands in its specification. Throws a ZodError on any other. */
export const parseBoundary = (text: string): BoundarySpec => boundarySpec.parse(JSON.parse(text));
