-- Gives each listed role the functions of fenceline_worker, and revokes them from the roles that are no longer listed.
-- Membership in fenceline_worker would instead make the role a worker of every resource on the server.
--
-- It runs with the caller's privileges, because only the owner of the schema can grant USAGE on it.

create function fenceline.grant_transaction_roles() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  marker regprocedure := 'fenceline.check_access(text, boolean)';
  owns_schema boolean := pg_has_role((select n.nspowner from pg_namespace n where n.nspname = 'fenceline'), 'USAGE');
  command text;
begin
  -- Concurrent grants on one function would fail. Readers do not wait for this lock.
  lock table fenceline.transaction_role in share row exclusive mode;
  for command in
    with listed as (
      select distinct r.oid::regrole as role from fenceline.transaction_role t join pg_roles r on r.rolname::text = t.role
    ), granted as (
      select p.oid::regprocedure as function, a.grantee::regrole as role
        from pg_proc p, aclexplode(p.proacl) a
        where p.pronamespace = 'fenceline'::regnamespace and a.grantee not in (0, p.proowner)
    ), needed as (
      select g.function from granted g where g.role = 'fenceline_worker'::regrole union select marker
    ), unlisted as (
      select g.role from granted g where g.function = marker except select l.role from listed l
    )
    select format('grant execute on function %s to %s', m.function, m.role)
      from (select n.function, l.role from needed n, listed l except select g.function, g.role from granted g) m
    union all
    select format('grant usage on schema fenceline to %s', l.role) from listed l
      where owns_schema and not has_schema_privilege(l.role, 'fenceline', 'USAGE')
    union all
    select format('revoke execute on function %s from %s', n.function, u.role) from needed n, unlisted u
    union all
    select format('revoke usage on schema fenceline from %s', u.role) from unlisted u where owns_schema
  loop
    execute command;
  end loop;
end
$fn$
