-- pg_dump reads every table and sequence, so the database owner gets read access to the guard's. No worker may gain
-- that access, even through the owner's role, because fenceline.mark holds the secret that authenticates claims.

do $do$
declare
  schema_owner oid := (select n.nspowner from pg_namespace n where n.nspname = 'fenceline');
  can_set text := case when current_setting('server_version_num')::integer >= 160000 then 'SET' else 'MEMBER' end;
begin
  if pg_has_role(schema_owner, 'USAGE') and not exists (select from pg_database d
    where d.datname = current_database() and (pg_has_role(d.datdba, 'fenceline_worker', 'USAGE') or pg_has_role(d.datdba, schema_owner, 'USAGE')
      or exists (select from pg_roles w where w.rolcanlogin and not w.rolsuper
        and pg_has_role(w.oid, 'fenceline_worker', 'USAGE, ' || can_set) and pg_has_role(w.oid, d.datdba, 'USAGE, ' || can_set))))
  then
    grant usage on schema fenceline to pg_database_owner;
    grant select on all tables in schema fenceline to pg_database_owner;
    grant select on all sequences in schema fenceline to pg_database_owner;
    alter default privileges for role fenceline_owner in schema fenceline grant select on sequences to pg_database_owner;
  end if;
end
$do$
