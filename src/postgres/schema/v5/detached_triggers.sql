-- Returns the statements that drop the guard's triggers from detached partitions. Only a partition has a
-- fenceline_statement trigger for AFTER TRUNCATE alone. The DDL guard inlines this query.

create function fenceline.detached_triggers(resource text) returns table (statement text)
language sql stable set search_path = pg_catalog, pg_temp as $fn$
  with recursive detached as (
    select t.tgrelid as relid from pg_trigger t
      where t.tgname = 'fenceline_statement' and t.tgtype = 32 and t.tgargs = convert_to($1, getdatabaseencoding()) || '\x00'
        and not exists (select from pg_inherits i where i.inhrelid = t.tgrelid)
    union all select i.inhrelid from detached d join pg_inherits i on i.inhparent = d.relid
  )
  select format('drop trigger %I on %s', t.tgname, d.relid::regclass) as statement
  from detached d join pg_trigger t on t.tgrelid = d.relid and t.tgparentid = 0
    join pg_proc p on p.oid = t.tgfoid and p.pronamespace = 'fenceline'::regnamespace
$fn$
