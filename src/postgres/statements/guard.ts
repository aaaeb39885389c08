import { escapeIdentifier } from "pg";
import { z } from "zod";
import type { Database } from "../database.ts";
import { migrations } from "../migrations.ts";
import { detachedPartitions, detachedTriggers, ownTable, triggerChanges } from "../schema/catalog-queries.ts";
import { installedVersionSql } from "../schema/functions.ts";
import { sql, type Statement } from "../sql.ts";

export interface TableName {
  schema: string;
  name: string;
}

export interface GuardedTable extends TableName {
  /** The column with each row's key. Null: one token covers the table. Undefined: unspecified, so it is kept. */
  keyColumn?: string | null | undefined;
}

/** The quoted, schema-qualified table name. */
export const tableText = ({ schema, name }: TableName): string =>
  `${escapeIdentifier(schema)}.${escapeIdentifier(name)}`;

/** Returns 0 if the guard is not installed. @throws DatabaseError */
export const readSchemaVersion = async (database: Pick<Database, "run">): Promise<number> => {
  const [row] = await database.run({
    text: `select ${installedVersionSql(migrations)} as version`,
    row: z.object({ version: z.int().nullable() }),
  });
  return row?.version ?? 0;
};

/** Returns no row if the relation does not exist. Works without the `fenceline` schema. */
export const describeTable = ({
  schema,
  name,
}: TableName): Statement<{ isTable: boolean; parent: string | null }> => ({
  text: sql`select c.relkind in ('r', 'p') as "isTable",
      (select min(i.inhparent::regclass::text) from pg_inherits i where i.inhrelid = c.oid) as parent
    from pg_class c join pg_namespace n on n.oid = c.relnamespace where (n.nspname, c.relname) = (${schema}, ${name})`,
  row: z.object({ isTable: z.boolean(), parent: z.string().nullable() }),
});

/** Lists a resource's tables whose triggers differ from the expected ones, and whether one has to be dropped. */
export const outdatedTables = (
  resource: string,
  version: number,
): Statement<TableName & { drops: boolean }> => ({
  text:
    `select n.nspname as schema, c.relname as name, bool_or(d.problem = 'unexpected') as drops
      from fenceline.guarded own join pg_class c on c.oid = own.relid join pg_namespace n on n.oid = c.relnamespace
        cross join lateral (select x.problem from ${triggerChanges(version, ownTable)} x
          union all select 'detached' from ${detachedTriggers("own.resource")} x) d` +
    sql` where own.resource = ${resource} and parse_ident(own.name) = array[n.nspname, c.relname]::text[]
      group by 1, 2 order by 1, 2`,
  row: z.object({ schema: z.string(), name: z.string(), drops: z.boolean() }),
});

/** Lists, in SQL syntax, the detached partitions whose triggers `fenceline.guard` will drop. */
export const detachedTables = (resource: string): Statement<{ name: string }> => ({
  text: `select d.relid::regclass::text as name from (${detachedPartitions(sql`${resource}`)}) d order by 1`,
  row: z.object({ name: z.string() }),
});

/** Lists resources that have at least one guarded table. */
export const guardedResources: Statement<{ resource: string }> = {
  text: "select distinct resource from fenceline.guarded order by resource",
  row: z.object({ resource: z.string() }),
};

/**
 * Lists tables that have the guard trigger but no registry entry, as after a restore into an already guarded database.
 * A trigger for AFTER TRUNCATE alone marks a detached partition, which is no longer guarded.
 */
export const unlistedTables: Statement<TableName & { resource: string }> = {
  text: `select n.nspname as schema, c.relname as name,
      convert_from(substring(t.tgargs for length(t.tgargs) - 1), getdatabaseencoding()) as resource
    from pg_trigger t join pg_class c on c.oid = t.tgrelid join pg_namespace n on n.oid = c.relnamespace
    where t.tgname = 'fenceline_statement' and t.tgnargs = 1 and t.tgtype <> 32
      and t.tgfoid in (to_regprocedure('fenceline.judge()'), to_regprocedure('fenceline.judge_truncate()'))
      and not exists (select from fenceline.guarded g where g.relid = c.oid)
      and not exists (select from pg_inherits i where i.inhrelid = c.oid)
    order by 1, 2`,
  row: z.object({ schema: z.string(), name: z.string(), resource: z.string() }),
};

const nothing = z.object({ done: z.unknown() });

/** Adds a table to the registry unless it is listed. Before version 5, registering it again waited for the holder. */
export const registerTable = (table: TableName, resource: string): Statement<{ done?: unknown }> => ({
  text: sql`select fenceline.register(${tableText(table)}::regclass, ${resource}) as done
    where not exists (select from fenceline.guarded g where g.relid = ${tableText(table)}::regclass
      and g.resource = ${resource} and parse_ident(g.name) = parse_ident(${tableText(table)}))`,
  row: nothing,
});

/** Changes the registry only. Guard the table afterwards, in the same transaction. */
export const setKeyColumn = (table: GuardedTable): Statement<{ done?: unknown }> => ({
  text: sql`select fenceline.set_key_column(${tableText(table)}::regclass, ${table.keyColumn ?? undefined}) as done`,
  row: nothing,
});

/** Guards a table or repairs its guard. Requires table ownership and `fenceline_admin`. */
export const guardTable = (table: GuardedTable, resource: string): Statement<{ done?: unknown }> => ({
  text: table.keyColumn
    ? sql`select fenceline.guard_keys(${tableText(table)}::regclass, ${resource}, ${table.keyColumn}) as done`
    : sql`select fenceline.guard(${tableText(table)}::regclass, ${resource}) as done`,
  row: nothing,
});

/** Removes the guard from a table and keeps the high-water mark. */
export const unguardTable = (table: GuardedTable): Statement<{ done?: unknown }> => ({
  text: sql`select fenceline.unguard(${tableText(table)}::regclass) as done`,
  row: nothing,
});

/** Fails with FNC03 for an unknown resource. */
export const configure = (
  resource: string,
  mode: "Hold" | "Once",
  advance: "OnGrant" | "OnFirstWrite",
): Statement<{ done?: unknown }> => ({
  text: sql`select fenceline.configure(${resource}, ${mode}, ${advance}) as done`,
  row: nothing,
});

/** The SQLSTATEs of a write with no token, a stale token and the current token. */
const probed = z.object({
  relation: z.string(),
  missing: z.string(),
  stale: z.string(),
  current: z.string(),
});
export type Probed = z.infer<typeof probed>;

/**
 * Probes each guarded table in a subtransaction that is rolled back. Fails with FNC03 for an unknown resource. The
 * server-side timeout keeps a hanging trigger from holding the session after the client disconnects. In audit mode, it
 * shows what enforcement would do.
 */
export const probe = (resource: string): Statement<Probed> => ({
  text: sql`set local statement_timeout = '8s'; set local fenceline.enforce = on; set local jit = off;
    select relation, missing, stale, current from fenceline.probe(${resource})`,
  row: probed,
});

/** Probes `enter` and `enter_key` as a worker calls them, also in audit mode. Requires schema version 8. */
export const probeEnter = (resource: string): Statement<Probed & { proven: boolean }> => ({
  text: sql`set local jit = off; select * from fenceline.probe_enter(${resource})`,
  row: probed.extend({ proven: z.boolean() }),
});
