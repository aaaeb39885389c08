-- The equivalent of `expected_triggers` for schema versions 1 to 4, which lack the tables that it reads.

with recursive tree as (
  select $1 as relid union all select i.inhrelid from tree t join pg_inherits i on i.inhparent = t.relid
)
select t.relid, e.*, array[$2], e.name = 'fenceline_row' and t.relid <> $1, null::text
from tree t join pg_class c on c.oid = t.relid and c.relkind in ('r', 'p')
  cross join lateral (
    select 'fenceline_statement', case when c.relispartition and t.relid <> $1 then 32 else 60 end, 'A', 'fenceline.judge'
    union all select 'fenceline_row', 31, 'A', 'fenceline.judge_row' from pg_class r where r.oid = $1 and r.relkind = 'p'
    union all select 'fenceline_apply', 31, 'R', 'fenceline.judge_row' from pg_class r where r.oid = $1 and r.relkind <> 'p'
  ) e (name, type, enabled, function)
