-- Compares the triggers of a table and its partitions with `expected_triggers`. To fix a difference, run `statement`,
-- then ALTER TABLE `target` with the action `enable`. The DDL guard and verification inline this query.

create function fenceline.trigger_changes(root oid, resource text)
returns table (relid oid, name text, problem text, target oid, statement text, enable text)
language sql stable set search_path = pg_catalog, pg_temp as $fn$
  with expected (relid, name, type, enabled, function, arguments, cloned, condition) as not materialized (
    select * from fenceline.expected_triggers($1, $2) e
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
    cross join lateral (select case when e.cloned then $1 else e.relid end as target, case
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
    join pg_trigger t on t.tgrelid = e.relid and t.tgname::text <> all (e.names)
    join pg_proc p on p.oid = t.tgfoid and p.pronamespace = 'fenceline'::regnamespace
$fn$
