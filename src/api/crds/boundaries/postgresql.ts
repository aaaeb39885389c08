/** `spec.boundary.postgresql` of a FencedResource. */
import { z } from "zod";
import { listMap, rules } from "../schema-helpers.ts";
import { secretRef } from "./secret-ref.ts";

const identifier = z
  .string()
  .min(1)
  .max(63)
  .regex(/^\P{Cc}+$/u);

export const postgresqlSpec = z
  .object({
    secretRef: secretRef(
      "Credentials of the issuer role, which can only advance the high-water mark. Required.",
    ),
    adminSecretRef: secretRef(
      "Credentials of the table owner. Required with manage: true, and not allowed otherwise.",
    ).optional(),
    manage: z
      .boolean()
      .default(false)
      .describe(
        "true: the controller installs the guard; false (default): it only verifies a manually installed guard.",
      ),
    mode: z
      .enum(["Hold", "Once"])
      .default("Hold")
      .describe(
        "Hold (default) allows any number of transactions per token. Once allows one committed transaction per token, with any number of writes.",
      ),
    transactionRoles: z.array(identifier).min(1).max(64).optional().meta({
      description:
        "Existing database roles whose transactions are fenced by fenceline.enter, whatever tables they write: 1 to 64. While this is set, tables are optional and the guarantee is at most Transactional. Requires advance OnGrant.",
      "x-kubernetes-list-type": "set",
    }),
    connectionTokens: z
      .boolean()
      .optional()
      .describe(
        "true: also accept the token that a connection carries in its startup options, so programs need no changes. Requires mode Hold and advance OnGrant.",
      ),
    roles: z.array(identifier).min(1).max(64).optional().meta({
      description:
        "Database roles that need a token, including their members: 1 to 64. Other roles write without one. If omitted, every role needs a token.",
      "x-kubernetes-list-type": "set",
    }),
    enforcement: z
      .enum(["Audit", "Enforce"])
      .optional()
      .describe(
        "Enforce (if omitted) rejects writes without a valid token. Audit accepts and records them, and the guarantee is Advisory.",
      ),
    tables: z
      .array(
        z.object({
          schema: identifier.default("public").describe("Schema: 1 to 63 characters, default public."),
          name: identifier.describe("Table: 1 to 63 characters."),
          keyColumn: identifier
            .optional()
            .describe("Column that contains each row's key: 1 to 63 characters. Only with spec.keys."),
        }),
      )
      .min(1)
      .max(256)
      .optional()
      .meta({
        description:
          "Tables that reject writes with a stale or missing token: 1 to 256. Required unless transactionRoles is set.",
        ...listMap("schema", "name"),
      }),
  })
  .meta({
    description: "A PostgreSQL database. Required with type PostgreSQL, and not allowed otherwise.",
    ...rules(
      {
        rule: "self.manage == has(self.adminSecretRef)",
        message: "must be set if and only if manage is true: set both or neither",
        fieldPath: ".adminSecretRef",
      },
      {
        rule: "has(self.tables) || has(self.transactionRoles)",
        message:
          "is required: list the tables to guard, or set transactionRoles to fence only the transactions that present a token",
        fieldPath: ".tables",
      },
      {
        rule: "has(self.tables) || !(has(self.roles) || has(self.enforcement) || has(self.connectionTokens) && self.connectionTokens)",
        message:
          "is required with roles, enforcement or connectionTokens: list the tables, or remove those fields",
        fieldPath: ".tables",
      },
    ),
  });

/** A rule of `spec.boundary`, because it also reads `advance`. */
export const connectionTokensRule = {
  rule: "!has(self.postgresql) || !has(self.postgresql.connectionTokens) || !self.postgresql.connectionTokens || (self.postgresql.mode == 'Hold' && self.advance == 'OnGrant')",
  message: "requires mode Hold and advance OnGrant: change those fields, or remove this one",
  fieldPath: ".postgresql.connectionTokens",
};

/** A rule of `spec.boundary`, because it also reads `advance`. */
export const transactionRolesRule = {
  rule: "!has(self.postgresql) || !has(self.postgresql.transactionRoles) || self.advance == 'OnGrant'",
  message: "requires advance OnGrant: change that field, or remove this one",
  fieldPath: ".postgresql.transactionRoles",
};
