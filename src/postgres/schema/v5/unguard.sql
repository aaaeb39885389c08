-- Removes a table's guard and keeps the high-water mark.

create or replace function fenceline.unguard(relation regclass) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  member record;
begin
  perform fenceline.unregister($1);
  for member in select * from fenceline.members($1) loop
    execute format('drop trigger if exists fenceline_statement on %s', member.relid::regclass);
    execute format('drop trigger if exists fenceline_apply on %s', member.relid::regclass);
    execute format('drop trigger if exists fenceline_enter on %s', member.relid::regclass);
    if member.root then
      execute format('drop trigger if exists fenceline_row on %s', $1);
      execute format('revoke all on %s from fenceline_prober', $1);
    end if;
  end loop;
end
$fn$
