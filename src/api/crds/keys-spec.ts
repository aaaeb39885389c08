/** `spec.keys` of a FencedResource: one lock per key. */
import { z } from "zod";
import type { BoundarySpec } from "./boundary-spec.ts";
import { int32, type Rule } from "./schema-helpers.ts";

/** `None`, and the types that implement `Boundary.keys`. */
const keyedBoundaryTypes: readonly BoundarySpec["type"][] = ["None", "PostgreSQL", "Gateway"];

export const keysSpec = z
  .object({
    maxLive: int32(1, 20_000)
      .default(4096)
      .describe(
        "Maximum number of keys with a Lease: 1 to 20000, default 4096. At the limit a new key replaces an idle one, or fails with too_many_keys if all are in use.",
      ),
    idleSeconds: int32(1, 86_400)
      .default(60)
      .describe(
        "Seconds after which the Lease and high-water mark of a free key are removed: 1 to 86400, default 60.",
      ),
  })
  .describe(
    "Gives the resource one lock per key, such as a tenant or shard. Every request must then name a key. Use {} for the defaults. Cannot be added or removed later.",
  );

/** Rules on `spec`. */
export const keysRules: Rule[] = [
  {
    // An admission policy rejects the addition, unless an older CRD pruned the field.
    rule: "has(self.keys) || !has(oldSelf.keys)",
    message: "cannot be added or removed: stop the holders, delete the FencedResource and create it again",
    fieldPath: ".keys",
  },
  {
    rule: `!has(self.keys) || self.boundary.type in [${keyedBoundaryTypes.map((type) => `'${type}'`).join(", ")}]`,
    message: `is not supported by this boundary type: use ${keyedBoundaryTypes.join(" or ")}, or one FencedResource per key`,
    fieldPath: ".keys",
  },
  {
    rule: "!has(self.keys) || self.boundary.advance == 'OnGrant'",
    message: "requires boundary.advance OnGrant: only a grant creates the high-water mark of a key",
    fieldPath: ".keys",
  },
  {
    rule: "!has(self.keys) || !has(self.boundary.postgresql) || self.boundary.postgresql.mode == 'Hold'",
    message: "requires boundary.postgresql.mode Hold: use a checkpoint to apply work once",
    fieldPath: ".keys",
  },
  {
    rule: "!has(self.boundary.postgresql) || !has(self.boundary.postgresql.tables) || self.boundary.postgresql.tables.all(t, has(t.keyColumn) == has(self.keys))",
    message: "keyColumn must be set on every table if spec.keys is set, and on none otherwise",
    fieldPath: ".boundary.postgresql.tables",
  },
];
