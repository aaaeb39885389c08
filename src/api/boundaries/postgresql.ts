/** `spec.boundary.postgresql` of a FencedResource. */
import { z } from "zod";
import { listMap, rules } from "../crd.ts";
import { secretRef } from "./secret-ref.ts";

const identifier = z
  .string()
  .min(1)
  .max(63)
  .regex(/^\P{Cc}+$/u);

export const postgresqlSpec = z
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
