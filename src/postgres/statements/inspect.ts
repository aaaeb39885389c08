import { z } from "zod";
import { fill, sql, type Statement } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";
import { type TableName, tableText } from "./guard.ts";

const names = z.array(z.string());

const row = z.object({
  roles: names,
  /** Roles that could disable the guard on one of the tables. */
  canDisable: names,
  /** Those of them that need no membership for it. */
  canDisableDirectly: names,
  superusers: names,
  /** Login roles that the controller can use: they have fenceline_issuer, and are neither workers nor superusers. */
  issuers: names,
  /** Login roles with fenceline_worker that can write to one of the tables, or to a guarded one. */
  workers: names,
  hasDdlGuard: z.boolean(),
  /** Login roles, other than superusers, that can write to one of the tables. */
  writers: names,
  owners: names,
  /** Tables with row security. */
  rowSecurity: names,
  /** GRANT statements for a new worker role, without their TO clause. */
  grants: names,
  /** Set if the resource or one of the tables already has a guard. */
  conflict: z.string().nullable(),
});
export type DatabaseInspection = z.infer<typeof row>;

/** The grants cover `tables` and their sequences. */
export const inspectDatabase = (
  resource: string,
  tables: readonly TableName[],
): Statement<DatabaseInspection> => ({
  text: fill(sqlFile("statements/inspect"), { resource, tables: JSON.stringify(tables) }),
  row,
});

/** Whether a controller has used the resource with keys. Returns no row if that is unknown. Requires fenceline_owner. */
export const usesKeys = (resource: string): Statement<{ keyed: boolean }> => ({
  // If a FencedResource was created again with or without keys, its latest token is the highest.
  text: sql`select f.resource is not null as keyed
    from fenceline.mark m left join fenceline.key_floor f on f.resource = m.resource cross join fenceline.key_state(m.resource) s
    where m.resource = ${resource} and case when f.resource is null then m.granted > 0 else m.granted = 0 or s.granted > m.granted end`,
  row: z.object({ keyed: z.boolean() }),
});

/** Returns one row if the table has the column. */
export const findColumn = (table: TableName, column: string) => ({
  text: sql`select from pg_attribute where attrelid = ${tableText(table)}::regclass and attname = ${column} and attnum > 0`,
  row: z.unknown(),
});
