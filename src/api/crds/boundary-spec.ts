/** `spec.boundary` of a FencedResource: where tokens are compared. */
import { z } from "zod";
import { gatewaySpec } from "./boundaries/gateway.ts";
import { kubernetesAdvanceRule, kubernetesSpec } from "./boundaries/kubernetes.ts";
import { connectionTokensRule, postgresqlSpec, transactionRolesRule } from "./boundaries/postgresql.ts";
import { s3AdvanceRule, s3Spec } from "./boundaries/s3.ts";
import { rules } from "./schema-helpers.ts";

/** The types that enforce tokens. The compiler requires a section below and an entry in the registry for each. */
export const boundaryTypes = ["PostgreSQL", "Gateway", "Kubernetes", "S3"] as const;
export type BoundaryType = (typeof boundaryTypes)[number];

/**
 * The Lease stores a hash of the parsed spec. A new field in a released section must have no default, or replicas of
 * different versions compute different hashes during an upgrade.
 */
export const boundarySections = {
  postgresql: postgresqlSpec.optional(),
  gateway: gatewaySpec.optional(),
  kubernetes: kubernetesSpec.optional(),
  s3: s3Spec.optional(),
} satisfies Record<Lowercase<BoundaryType>, z.ZodOptional>;

export const boundarySpec = z
  .object({
    type: z
      .enum(["None", ...boundaryTypes])
      .default("None")
      .describe(
        `System that enforces fencing tokens: ${boundaryTypes.join(", ")} or None (default; the guarantee is then Advisory).`,
      ),
    advance: z
      .enum(["OnGrant", "OnFirstWrite"])
      .default("OnGrant")
      .describe(
        "When older tokens become stale: OnGrant (default), before the grant is returned; or OnFirstWrite, at the new holder's first write.",
      ),
    ...boundarySections,
  })
  .meta({
    description: "The system that makes writes durable and checks their fencing tokens.",
    ...rules(
      ...boundaryTypes.map((type) => ({
        rule: `(self.type == '${type}') == has(self.${type.toLowerCase()})`,
        message: `must be set if and only if type is ${type}: set both or neither`,
        fieldPath: `.${type.toLowerCase()}`,
      })),
      connectionTokensRule,
      transactionRolesRule,
      kubernetesAdvanceRule,
      s3AdvanceRule,
    ),
  });

export type BoundarySpec = z.infer<typeof boundarySpec>;

/**
 * Parses the JSON of `spec.boundary`.
 * @throws SyntaxError or ZodError if it is invalid.
 */
export const parseBoundary = (text: string): BoundarySpec => boundarySpec.parse(JSON.parse(text));
