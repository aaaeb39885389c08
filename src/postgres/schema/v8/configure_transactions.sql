-- Replaces the transaction roles of a resource, and creates its high-water mark if it has none. An empty list ends its
-- fenced transactions. It changes no existing mark, so it never waits for a holder.

create function fenceline.configure_transactions(resource text, roles text[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_variable
declare
  invalid text;
  former text;
  privilege text;
  stored_advance text := (select k.advance from fenceline.mark k where k.resource = resource);
begin
  if roles is null then
    raise invalid_parameter_value using message = 'the list of transaction roles is null',
      hint = 'Pass an empty array to remove all of them.';
  end if;
  select n into invalid from unnest(roles) n where not exists (select from pg_roles r where r.rolname::text = n);
  if found then
    raise undefined_object using message = format('role "%s" does not exist', invalid),
      hint = 'Create the role, or correct its name.';
  end if;
  select n into invalid from unnest(roles) n where n ~ '^(pg_|fenceline_(owner|admin|issuer|worker|reader|migrator|prober)$)';
  if found then
    raise reserved_name using
      message = format('the predefined role %I cannot be a transaction role: name the role of the application', invalid);
  end if;
  select n into invalid from unnest(roles) n
    where has_function_privilege(n::name, 'fenceline.enter(text, bigint)', 'EXECUTE')
      and not has_function_privilege(n::name, 'fenceline.check_access(text, boolean)', 'EXECUTE')
      and not pg_has_role(n::name, 'fenceline_worker', 'USAGE');
  if found then
    raise invalid_grant_operation using message = format(
      '%I has a manual grant on fenceline.enter, and would lose it for other resources: first revoke it, or replace it with fenceline_worker', invalid);
  end if;
  if roles <> '{}' and stored_advance is null then
    perform fenceline.add_resource(resource, 'OnGrant');
    -- Nothing shows whether a restore lost an earlier mark, so the resource is closed until the controller opens it.
    update fenceline.mark k set home = 'forgotten' where k.resource = resource and k.issuer is null and k.granted = 0;
  elsif roles <> '{}' and stored_advance <> 'OnGrant' then
    raise feature_not_supported using message = format(
      'fenced transactions require advance OnGrant: first run fenceline guard install --resource %s --advance OnGrant', resource);
  end if;
  lock table fenceline.transaction_role in share row exclusive mode;
  for former in delete from fenceline.transaction_role t where t.resource = resource and t.role <> all (roles) returning t.role loop
    continue when to_regrole(quote_ident(former)) is null
      or exists (select from fenceline.transaction_role t where t.role = former);
    for privilege in select 'execute on function ' || p.oid::regprocedure from pg_proc p, aclexplode(p.proacl) a
        where p.pronamespace = 'fenceline'::regnamespace and a.grantee = to_regrole(quote_ident(former))::oid
          and a.grantee <> p.proowner
      union all select 'usage on schema fenceline' from pg_namespace n where n.nspname = 'fenceline' and pg_has_role(n.nspowner, 'USAGE')
        and n.nspowner <> to_regrole(quote_ident(former))::oid
    loop
      execute format('revoke %s from %I', privilege, former);
    end loop;
  end loop;
  insert into fenceline.transaction_role select resource, n from unnest(roles) n on conflict do nothing;
  perform fenceline.grant_transaction_roles();
  select n into invalid from unnest(roles) n where not has_schema_privilege(n::name, 'fenceline', 'USAGE');
  if found then
    raise invalid_grant_operation using message = format(
      '%I does not own the schema fenceline: as its owner, run grant usage on schema fenceline to %I', current_user, invalid);
  end if;
end
$fn$
