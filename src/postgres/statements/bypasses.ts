/** Detects the guard bypasses that a database allows. */
import { z } from "zod";
import type { Database } from "../database.ts";
import { migrations } from "../migrations.ts";
import { ownTable, triggerChanges } from "../schema/catalog-queries.ts";
import { ddlGuardDigests } from "../schema/ddl-guard.ts";
import { changedFunctions, newerVersionSql, installedVersionSql } from "../schema/functions.ts";
import { fill, type Statement } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";
import { readSchemaVersion, type TableName } from "./guard.ts";

/** In the order in which their fixes must be applied. */
const kinds = [
  "function",
  "rights",
  "access",
  "unguarded",
  "swapped",
  "key",
  "trigger",
  "detaching",
  "whole",
  "foreign",
  "rule",
  "owner",
  "role",
  "default",
  "scope",
  "audit",
  "ddl",
  "probe",
  "closed",
  "issuer",
  "trust",
  "version",
  "backup",
  "evict",
  "prepared",
  "storage",
  "subscription",
] as const;
export type BypassKind = (typeof kinds)[number];

const row = z.object({
  kind: z.enum(kinds),
  /** Human-readable description of the bypass. */
  door: z.string(),
  /** `open`: a write can succeed without a valid token. `warning`: enforcement or its time bound is weakened. */
  state: z.enum(["open", "warning"]),
  /** Ready-to-run SQL that closes the bypass, or a SQL comment if it needs a CLI command or an operator's decision. */
  closeWith: z.string(),
  /** What stops working after the fix. */
  consequence: z
    .string()
    .nullable()
    .transform((text) => text ?? undefined)
    .optional(),
});
export type Bypass = z.infer<typeof row>;

const latest = Math.max(...migrations.map(({ version }) => version));

/** Lists the bypasses of one resource. `tables` are the declared tables, which must be guarded. */
export const bypasses = (
  resource: string,
  tables: readonly TableName[] = [],
  version = latest,
): Statement<Bypass> => ({
  text: fill(
    sqlFile("statements/bypasses"),
    {
      resource,
      tables: JSON.stringify(tables),
      kinds: kinds.join(" "),
      ddl_guards: ddlGuardDigests(version).join(" "),
    },
    {
      latest: String(latest),
      trigger_changes: triggerChanges(version, ownTable),
      changed_functions: changedFunctions(migrations),
      version_here: installedVersionSql(migrations),
      newer_here: newerVersionSql(migrations),
    },
  ),
  row,
});

/** Lists the bypasses that a resource's policy allows. Requires schema version 5. */
export const policyBypasses = (resource: string): Statement<Bypass> => ({
  text: fill(sqlFile("statements/policy-bypasses"), { resource }),
  row,
});

/** Returns an empty list if no bypass is found. @throws DatabaseError */
export const findBypasses = async (
  database: Pick<Database, "run">,
  resource: string,
  tables: readonly TableName[] = [],
): Promise<Bypass[]> => {
  const { text } = bypasses(resource, tables, await readSchemaVersion(database));
  // Compiling this query would take far longer than running it.
  return database.run({ text: `set local jit = off; ${text}`, row });
};
