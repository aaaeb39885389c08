/** Finds objects of others that installing or removing the guard would delete. */
import { z } from "zod";
import { migrations } from "../migrations.ts";
import { newerVersionSql } from "../schema/functions.ts";
import { sql, type Statement } from "../sql.ts";
import { type TableName, tableText } from "./guard.ts";

const named = z.object({ name: z.string() });

const migrationText = migrations.flatMap(({ statements }) => statements).join("\n");

/** A pattern for `others` and the name of every object of this kind that a migration creates. */
const matchOwnNames = (kind: "table" | "function", ...others: string[]): string => {
  const created = migrationText.matchAll(
    new RegExp(String.raw`create (?:\w+ )*${kind} fenceline\.(\w+)`, "g"),
  );
  return sql`${`^(${[...others, ...Array.from(created, ([, name]) => name)].join("|")})$`}`;
};

const ownRelations = matchOwnNames(
  "table",
  "migration",
  "(refused|stale|missing)_[0-9]+",
  "unrecorded_[0-9a-f]{32}",
);
const ownFunctions = matchOwnNames("function", "doorkeeper");

/** Lists what removal would delete besides the guard: other objects in its schema or of its prober, and dependents. */
export const foreignObjects: Statement<{ name: string }> = {
  text: `with home as (
      select n.oid, n.nspowner = to_regrole('fenceline_owner')::oid
          or starts_with(obj_description(n.oid, 'pg_namespace'), 'Fenceline, version')
          or exists (select from pg_proc p where p.pronamespace = n.oid and p.proname = 'judge') as is_guard
      from pg_namespace n where n.nspname = 'fenceline'
    ),
    member (class, id, has_own_name, owner, is_listed) as (
      select c.tableoid, c.oid, c.relname ~ ${ownRelations}, c.relowner, c.relkind in ('r', 'p', 'v', 'm', 'f', 'c')
          -- A sequence that a column owns is listed with its table.
          or c.relkind = 'S' and not exists (select from pg_depend d
            where (d.classid, d.objid, d.refclassid) = (c.tableoid, c.oid, c.tableoid) and d.deptype in ('a', 'i'))
        from pg_class c join home h on h.oid = c.relnamespace
      union all select p.tableoid, p.oid, p.proname ~ ${ownFunctions}, p.proowner, true from pg_proc p join home h on h.oid = p.pronamespace
      union all select t.tableoid, t.oid, false, t.typowner, t.typtype in ('d', 'e', 'r') from pg_type t join home h on h.oid = t.typnamespace
    ),
    lost (class, id, part) as (
      select m.class, m.id, 0 from member m, home h
        where m.is_listed and (h.is_guard and (m.has_own_name
          -- The names that a newer release has added are unknown.
          or ${newerVersionSql(migrations)} is not null and m.owner = to_regrole('fenceline_owner')::oid)) is not true
      union select d.classid, d.objid, d.objsubid from member m join pg_depend d on (d.refclassid, d.refobjid) = (m.class, m.id)
        where d.deptype = 'n' and d.classid <> 'pg_event_trigger'::regclass
          and (pg_identify_object_as_address(d.classid, d.objid, d.objsubid)).object_names[1] !~ '^fenceline($|[.])'
          and not exists (select from pg_trigger t join member f on (f.class, f.id) = ('pg_proc'::regclass, t.tgfoid)
            where (t.tableoid, t.oid) = (d.classid, d.objid))
      union select d.classid, d.objid, 0 from pg_shdepend d join pg_database b on b.oid = d.dbid
        where b.datname = current_database() and d.deptype = 'o' and d.refobjid = to_regrole('fenceline_prober')::oid
          and (d.classid, d.objid) not in (select m.class, m.id from member m)
    )
    select distinct regexp_replace(i.type || ' ' || i.identity, '^rule "_RETURN" on', 'view') as name
    from lost l cross join pg_identify_object(l.class, l.id, l.part) i order by 1`,
  row: named,
};

/** Lists the application's triggers that have a name of the guard's. On a guarded table they count as damage instead. */
export const conflictingTriggers = (table: TableName): Statement<{ name: string }> => ({
  text: sql`with recursive tree as (
      select ${tableText(table)}::regclass::oid as relid
      union select i.inhrelid from tree t join pg_inherits i on i.inhparent = t.relid
    )
    select format('%I on %s', t.tgname, t.tgrelid::regclass) as name
    from tree join pg_trigger t on t.tgrelid = tree.relid join pg_proc p on p.oid = t.tgfoid
    where t.tgname ~ '^fenceline_(statement|apply|row|enter|key_(insert|update|delete))$'
      and p.pronamespace <> 'fenceline'::regnamespace
      and not exists (select from fenceline.guarded g
        where g.relid = ${tableText(table)}::regclass or parse_ident(g.name) = array[${table.schema}, ${table.name}])`,
  row: named,
});
