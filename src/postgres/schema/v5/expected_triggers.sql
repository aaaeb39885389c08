-- Describes the triggers that a guarded table and its partitions or children must have, in the terms of pg_trigger.
-- Bits of `type`: row 1, before 2, insert 4, delete 8, update 16, truncate 32. PostgreSQL creates the `cloned` ones from
-- the root's row trigger. `condition` is the WHEN clause, if any.

create function fenceline.expected_triggers(root oid, resource text)
returns table (relid oid, name text, type integer, enabled text, function text, arguments text[], cloned boolean, condition text)
language sql stable set search_path = pg_catalog, pg_temp as $fn$
  with recursive tree as (
    select $1 as relid, 0 as depth
    union all select i.inhrelid, t.depth + 1 from tree t join pg_inherits i on i.inhparent = t.relid
  )
  select t.relid, e.name, e.type, e.enabled, e.function, array[$2], r.relkind = 'p' and t.depth > 0 and e.type & 1 = 1, null::text
  from tree t join pg_class c on c.oid = t.relid and c.relkind in ('r', 'p') join pg_class r on r.oid = $1
    cross join lateral (
      select 'fenceline_statement', case when r.relkind = 'p' and t.depth > 0 then 32 else 60 end, 'A', 'fenceline.judge'
      union all select 'fenceline_row', 31, 'A', 'fenceline.judge_row' where r.relkind = 'p'
      union all select 'fenceline_apply', 31, 'R', 'fenceline.judge_row' where r.relkind <> 'p'
      union all select 'fenceline_enter', 62, 'A', 'fenceline.admit'
        from fenceline.policy p where p.resource = $2 and p.connection_tokens
    ) e (name, type, enabled, function)
  order by t.depth, t.relid, e.name
$fn$
