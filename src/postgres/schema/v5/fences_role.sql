-- Whether a role needs a token: it is listed, or can use a listed role's privileges. A superuser can use every role's,
-- so it is fenced only if it is listed itself.

create function fenceline.fences_role(p fenceline.policy, role name) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $fn$
declare
  listed oid;
  ids oid[] := case when p.role_ids_database = fenceline.database_id() then p.role_ids else '{}' end;
  listed_name text;
begin
  if coalesce(p.roles, '{}') = '{}' then
    return true;
  end if;
  foreach listed_name in array p.roles loop
    ids := ids || to_regrole(quote_ident(listed_name))::oid;
  end loop;
  foreach listed in array ids loop
    if pg_has_role($2, listed, 'MEMBER') then
      if exists (select from pg_roles r where r.rolname = $2
          and (r.oid = listed or not r.rolsuper and fenceline.acts_as($2, listed))) then
        return true;
      end if;
    end if;
  end loop;
  return false;
end
$fn$
