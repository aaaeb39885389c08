-- Deletes a table's registry entry, and frees its name if that was registered for a table that it replaced.

create or replace function fenceline.unregister(relation regclass) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  qualified text[] := (select array[n.nspname, c.relname] from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = $1);
begin
  perform fenceline.may_manage(g.resource) from fenceline.guarded g where g.relid = $1 or parse_ident(g.name) = qualified;
  update fenceline.guarded g set name = g.relation::text where parse_ident(g.name) = qualified and g.relid <> $1
    and exists (select from pg_trigger t where t.tgrelid = g.relid and t.tgname = 'fenceline_statement');
  delete from fenceline.guarded g where g.relid = $1 or parse_ident(g.name) = qualified;
end
$fn$
