-- The equivalent of `prepareUpgrade` for a script, after it has locked these tables.

do $do$
declare
  registry regclass;
  installer text;
begin
  select case when r.rolsuper then 'a superuser' else format('the role %I', r.rolname) end into installer
    from pg_namespace n join pg_roles r on r.oid = n.nspowner where n.nspname = 'fenceline' and r.rolname <> 'fenceline_owner';
  if found then
    raise insufficient_privilege using message = format('%s installed the schema fenceline, which needs an upgrade', installer),
      hint = format('Run this script, or fenceline guard install, as %s.', installer);
  end if;
  for registry in select c.oid from pg_class c where c.relnamespace = 'fenceline'::regnamespace and c.relname in ('guarded', 'key_mark', 'mark', 'policy') loop
    execute format('alter table %s owner to fenceline_owner', registry);
  end loop;
end
$do$
