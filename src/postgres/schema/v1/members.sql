-- `guard` runs with the privileges of its caller, who must own the table. It updates the registry through SECURITY
-- DEFINER functions, which check ownership again.

-- What is part of a table: its partitions or inheritance children, itself first.
create function fenceline.members(relation oid, out relid oid, out kind "char", out root boolean) returns setof record
language sql stable set search_path = pg_catalog, pg_temp as $fn$
  with recursive tree as (
    select $1 as relid, 0 as depth
    union all select i.inhrelid, t.depth + 1 from tree t join pg_inherits i on i.inhparent = t.relid
  )
  select c.oid, c.relkind, t.depth = 0 from tree t join pg_class c on c.oid = t.relid order by t.depth, c.oid
$fn$
