/**
 * Subqueries for code that must not call the installed functions: verification, because they may be modified or older,
 * and the DDL guard, because it runs as its installer and `fenceline_owner` can replace them. Arguments are SQL
 * expressions, never user input, and must not use a subquery's own aliases.
 *
 * This text, including its white space, is part of the DDL guard's digest: see ddl-guard.ts before changing it.
 */

/** The triggers to compare: those of `subtree` and its descendants, which belong to the guarded table `root`. */
interface TriggerScope {
  root: string;
  resource: string;
  subtree: string;
  /** OFFSET 0 fixes the join order. With sequential scans off, the cost is then independent of the catalogs' size. */
  barrier: " offset 0" | "";
}

/** The whole table of the registry entry `own`. The planner chooses the joins. */
export const ownTable: TriggerScope = {
  root: "own.relid",
  resource: "own.resource",
  subtree: "own.relid",
  barrier: "",
};

/** Equivalent to `fenceline.is_migrator`. */
export const isMigrator = (login: string): string => `(
  select exists (select from pg_roles r join pg_roles m on m.rolname = 'fenceline_migrator'
    where r.rolname = ${login} and case
      when r.rolsuper then exists (select from pg_auth_members a where a.member = r.oid and a.roleid = m.oid)
      else pg_has_role(r.oid, m.oid, 'USAGE') or pg_has_role(r.oid, m.oid,
        case when current_setting('server_version_num')::integer >= 160000 then 'SET' else 'MEMBER' end) end)
)`;

/**
 * The guarded table that `relid` is, or is a partition or child of. A registered OID counts only with the registered
 * name or the trigger, because another table may have the OID of a dropped one.
 */
export const guardedRoot = (relid: string): string => String.raw`(with recursive up as (select ${relid} as oid
  union select h.inhparent from up cross join lateral (select h.inhparent from pg_inherits h where h.inhrelid = up.oid offset 0) h)
select g.relid from up join fenceline.guarded g on g.relid = up.oid
where parse_ident(g.name) = (select array[(select m.nspname from pg_namespace m where m.oid = k.relnamespace), k.relname]::text[]
    from pg_class k where k.oid = up.oid)
  or exists (select from pg_trigger t where t.tgrelid = g.relid and t.tgname = 'fenceline_statement'
    and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00')
limit 1)`;

/** Equivalent to `fenceline.expected_triggers`. Bits of `type`: row 1, before 2, insert 4, delete 8, update 16, truncate 32. */
const expectedTriggers = ({ root, resource, subtree, barrier }: TriggerScope): string => `(
  with recursive tree as (
    select ${subtree} as relid, (${subtree} <> ${root})::integer as depth
    union all select i.inhrelid, t.depth + 1 from tree t cross join lateral (select i.inhrelid from pg_inherits i where i.inhparent = t.relid${barrier}) i
  )
  select t.relid, e.name, e.type, e.enabled, e.function, array[${resource}], r.relkind = 'p' and t.depth > 0 and e.type & 1 = 1, e.condition
  from tree t cross join lateral (select c.relispartition from pg_class c where c.oid = t.relid and c.relkind in ('r', 'p')${barrier}) c join pg_class r on r.oid = ${root}
    left join fenceline.guarded g on g.relid = ${root}
    left join pg_attribute a on a.attrelid = ${root} and a.attname = g.key_column
    cross join lateral (
      select *, null::text from (
        select 'fenceline_statement', case when r.relkind = 'p' and t.depth > 0 then 32 else 60 end, 'A', 'fenceline.judge'
        union all select 'fenceline_row', 31, 'A', 'fenceline.judge_row' where r.relkind = 'p'
        -- A BEFORE ROW trigger makes PostgreSQL lock each row first, even if it does not fire. Earlier releases require
        -- that form, so only guards with connection tokens use AFTER.
        union all select 'fenceline_apply',
          case when exists (select from fenceline.policy p where p.resource = ${resource} and p.connection_tokens) then 29 else 31 end,
          'R', 'fenceline.judge_row' where r.relkind <> 'p'
      ) unkeyed where g.key_column is null
      union all select 'fenceline_statement', case when r.relkind = 'p' and t.depth > 0 then 32 else 34 end, 'A',
        'fenceline.judge_truncate', null where g.key_column is not null
      -- The condition does the work and is never true. It is spelled as pg_get_triggerdef prints it.
      union all select 'fenceline_key_' || k.event, k.type, 'A', 'fenceline.judge_row',
          format('%s(''%s''::text, %s.tableoid, %s, %s)', to_regproc('fenceline.judge_key'), replace(${resource}, '''', ''''''), k.after,
            format(v.template, k.before, g.key_column), format(v.template, k.after, g.key_column))
        from (values ('insert', 5, 'new', 'new'), ('update', 17, 'old', 'new'), ('delete', 9, 'old', 'old')) k (event, type, before, after),
          (select case when a.atttypid = 'text'::regtype then '%s.%I' else '(%s.%I)::text' end) v (template)
        where g.key_column is not null
      union all select 'fenceline_enter', 62, 'A', case when g.key_column is null then 'fenceline.admit' else 'fenceline.admit_keys' end, null
        from fenceline.policy p where p.resource = ${resource} and p.connection_tokens
    ) e (name, type, enabled, function, condition)
  order by t.depth, t.relid, e.name
)`;

/** Schema versions 1 to 4 have neither keys nor policies. */
const expectedTriggersBefore5 = ({ root, resource, subtree, barrier }: TriggerScope): string => `(
  with recursive tree as (
    select ${subtree} as relid union all select i.inhrelid from tree t cross join lateral (select i.inhrelid from pg_inherits i where i.inhparent = t.relid${barrier}) i
  )
  select t.relid, e.*, array[${resource}], e.name = 'fenceline_row' and t.relid <> ${root}, null::text
  from tree t cross join lateral (select c.relispartition from pg_class c where c.oid = t.relid and c.relkind in ('r', 'p')${barrier}) c
    cross join lateral (
      select 'fenceline_statement', case when c.relispartition and t.relid <> ${root} then 32 else 60 end, 'A', 'fenceline.judge'
      union all select 'fenceline_row', 31, 'A', 'fenceline.judge_row' from pg_class r where r.oid = ${root} and r.relkind = 'p'
      union all select 'fenceline_apply', 31, 'R', 'fenceline.judge_row' from pg_class r where r.oid = ${root} and r.relkind <> 'p'
    ) e (name, type, enabled, function)
)`;

/** Equivalent to `fenceline.trigger_changes`: each trigger that differs from the expected one, with its fix. */
export const triggerChanges = (version: number, scope: TriggerScope): string => String.raw`(
  with expected (relid, name, type, enabled, function, arguments, cloned, condition) as not materialized (
    select * from ${(version < 5 ? expectedTriggersBefore5 : expectedTriggers)(scope)} e
  )
  select e.relid, e.name, d.problem, d.target,
    format('create or replace trigger %I %s %s on %s for each %s %s execute function %s(%s)', e.name,
      case when e.type & 2 > 0 then 'before' else 'after' end,
      concat_ws(' or ', case when e.type & 4 > 0 then 'insert' end, case when e.type & 16 > 0 then 'update' end,
        case when e.type & 8 > 0 then 'delete' end, case when e.type & 32 > 0 then 'truncate' end),
      d.target::regclass, case when e.type & 1 > 0 then 'row' else 'statement' end, 'when (' || e.condition || ')',
      e.function, (select string_agg(quote_literal(a), ', ') from unnest(e.arguments) a)) as statement,
    format('enable %s trigger %I', case e.enabled when 'A' then 'always' else 'replica' end, e.name) as enable
  from expected e left join pg_trigger t on t.tgrelid = e.relid and t.tgname = e.name::name
    cross join lateral (select case when e.cloned then ${scope.root} else e.relid end as target, case
      when t.oid is null then 'missing'
      when (t.tgtype, t.tgfoid, t.tgattr::text, t.tgargs,
          case when t.tgqual is not null then substring(pg_get_triggerdef(t.oid) from ' WHEN \((.*)\) EXECUTE FUNCTION ') end)
        is distinct from (e.type, to_regprocedure(e.function || '()')::oid, '',
          (select string_agg(convert_to(a, getdatabaseencoding()) || '\x00', '') from unnest(e.arguments) a), e.condition)
        then 'modified'
      when t.tgenabled = 'D' then 'disabled'
      when t.tgenabled::text <> e.enabled then 'not enabled ' || case e.enabled when 'A' then 'always' else 'for logical apply' end
    end as problem) d
  where d.problem is not null
  union all
  select e.relid, t.tgname::text, 'unexpected', e.relid,
    case when t.tgparentid = 0 then format('drop trigger %I on %s', t.tgname, e.relid::regclass) end, null
  from (select x.relid, array_agg(x.name) as names from expected x group by x.relid) e
    cross join lateral (select * from pg_trigger t where t.tgrelid = e.relid and t.tgname::text <> all (e.names)${scope.barrier}) t
    join lateral (select p.pronamespace from pg_proc p where p.oid = t.tgfoid${scope.barrier}) p on p.pronamespace = 'fenceline'::regnamespace
)`;

/** A query for the detached partitions that still have a resource's triggers. It omits their own partitions. */
export const detachedPartitions = (
  resource: string,
): string => String.raw`select t.tgrelid as relid from pg_trigger t
      where t.tgname = 'fenceline_statement' and t.tgtype = 32 and t.tgargs = convert_to(${resource}, getdatabaseencoding()) || '\x00'
        and not exists (select from pg_inherits i where i.inhrelid = t.tgrelid)`;

/** Equivalent to `fenceline.detached_triggers`: the statements that drop the triggers of detached partitions. */
export const detachedTriggers = (resource: string): string => `(
  with recursive detached as (
    ${detachedPartitions(resource)}
    union all select i.inhrelid from detached d join pg_inherits i on i.inhparent = d.relid
  )
  select format('drop trigger %I on %s', t.tgname, d.relid::regclass) as statement
  from detached d join pg_trigger t on t.tgrelid = d.relid and t.tgparentid = 0
    join pg_proc p on p.oid = t.tgfoid and p.pronamespace = 'fenceline'::regnamespace
)`;
