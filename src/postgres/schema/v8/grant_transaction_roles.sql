-- Gives each listed role the functions of fenceline_worker that it lacks. Membership in fenceline_worker would instead
-- make the role a worker of every resource on the server.
--
-- It runs with the caller's privileges, because only the owner of the schema can grant USAGE on it.

create function fenceline.grant_transaction_roles() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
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
        from pg_proc p, aclexplode(p.proacl) a where p.pronamespace = 'fenceline'::regnamespace
    ), needed as (
      select p.oid::regprocedure as function from pg_proc p
        where p.pronamespace = 'fenceline'::regnamespace and p.proname in ('check_access', 'enter', 'enter_key',
          'save_checkpoint', 'read_checkpoint', 'expire_steps', 'effect', 'effects', 'effect_claim', 'effect_write', 'same_request')
    )
    select format('grant execute on function %s to %s', m.function, m.role)
      from (select n.function, l.role from needed n, listed l except select g.function, g.role from granted g) m
    union all
    select format('grant usage on schema fenceline to %s', l.role) from listed l
      where owns_schema and not has_schema_privilege(l.role, 'fenceline', 'USAGE')
  loop
    execute command;
  end loop;
end
$fn$
