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
  select t.relid, e.name, e.type, e.enabled, e.function, array[$2], r.relkind = 'p' and t.depth > 0 and e.type & 1 = 1, e.condition
  from tree t join pg_class c on c.oid = t.relid and c.relkind in ('r', 'p') join pg_class r on r.oid = $1
    left join fenceline.guarded g on g.relid = $1
    left join pg_attribute a on a.attrelid = $1 and a.attname = g.key_column
    cross join lateral (
      select *, null::text from (
        select 'fenceline_statement', case when r.relkind = 'p' and t.depth > 0 then 32 else 60 end, 'A', 'fenceline.judge'
        union all select 'fenceline_row', 31, 'A', 'fenceline.judge_row' where r.relkind = 'p'
        -- A BEFORE ROW trigger makes PostgreSQL lock each row first, even if it does not fire. Earlier releases require
        -- that form, so only guards with connection tokens use AFTER.
        union all select 'fenceline_apply',
          case when exists (select from fenceline.policy p where p.resource = $2 and p.connection_tokens) then 29 else 31 end,
          'R', 'fenceline.judge_row' where r.relkind <> 'p'
      ) unkeyed where g.key_column is null
      union all select 'fenceline_statement', case when r.relkind = 'p' and t.depth > 0 then 32 else 34 end, 'A',
        'fenceline.judge_truncate', null where g.key_column is not null
      -- The condition does the work and is never true. It is spelled as pg_get_triggerdef prints it.
      union all select 'fenceline_key_' || k.event, k.type, 'A', 'fenceline.judge_row',
          format('%s(''%s''::text, %s.tableoid, %s, %s)', to_regproc('fenceline.judge_key'), replace($2, '''', ''''''), k.after,
            format(v.template, k.before, g.key_column), format(v.template, k.after, g.key_column))
        from (values ('insert', 5, 'new', 'new'), ('update', 17, 'old', 'new'), ('delete', 9, 'old', 'old')) k (event, type, before, after),
          (select case when a.atttypid = 'text'::regtype then '%s.%I' else '(%s.%I)::text' end) v (template)
        where g.key_column is not null
      union all select 'fenceline_enter', 62, 'A', case when g.key_column is null then 'fenceline.admit' else 'fenceline.admit_keys' end, null
        from fenceline.policy p where p.resource = $2 and p.connection_tokens
    ) e (name, type, enabled, function, condition)
  order by t.depth, t.relid, e.name
$fn$
