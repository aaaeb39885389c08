/** Every way past the guard that this database leaves open. */
import { z } from "zod";
import type { Database } from "../database.ts";
import { migrations } from "../migrations.ts";
import { ddlGuardBody } from "../schema/ddl-guard.ts";
import { changedFunctions, newerHere, versionHere } from "../schema/functions.ts";
import { fill, type Statement } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";
import type { TableName } from "./guard.ts";

/** In the order in which they can be closed. */
const kinds = [
  "function",
  "rights",
  "unguarded",
  "swapped",
  "trigger",
  "whole",
  "foreign",
  "rule",
  "owner",
  "role",
  "ddl",
  "probe",
  "closed",
  "issuer",
  "trust",
  "version",
  "evict",
  "prepared",
  "storage",
  "subscription",
] as const;
export type BypassKind = (typeof kinds)[number];

const row = z.object({
  kind: z.enum(kinds),
  /** What it is, for people. */
  door: z.string(),
  /** `open`: a write without the right token can get through. `warning`: refused or bounded less well than it could be. */
  state: z.enum(["open", "warning"]),
  /** SQL that closes it as it is; a comment where the program does, or where people have to decide. */
  closeWith: z.string(),
});
export type Bypass = z.infer<typeof row>;

const latest = Math.max(...migrations.map(({ version }) => version));

/** Ways past the guard of one resource; `tables` are those that must be guarded, as far as somebody declared them. */
export const bypasses = (resource: string, tables: readonly TableName[] = []): Statement<Bypass> => ({
  text: fill(
    sqlFile("statements/bypasses"),
    {
      resource,
      tables: JSON.stringify(tables),
      kinds: kinds.join(" "),
      ddl_guard: ddlGuardBody,
    },
    {
      latest: String(latest),
      changed_functions: changedFunctions(migrations),
      version_here: versionHere(migrations),
      newer_here: newerHere(migrations),
    },
  ),
  row,
});

/** Throws {@link import("../errors.ts").DatabaseError}. Empty where nothing is known to be open. */
export const findBypasses = (
  database: Pick<Database, "run">,
  resource: string,
  tables: readonly TableName[] = [],
): Promise<Bypass[]> => database.run(bypasses(resource, tables));
