-- Whether this session may write without a token. It takes no lock.
--
-- The login role decides, because current_user changes in SECURITY DEFINER functions and foreign-key cascades. SET ROLE
-- can make a session fenced, but never exempt. The probe is evaluated as each listed role.

create function fenceline.exempt(resource text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $fn$
declare
  p fenceline.policy;
begin
  if pg_has_role(session_user, to_regrole('fenceline_migrator')::oid, 'MEMBER')
    and current_setting('fenceline.probe', true) is distinct from 'on' and fenceline.is_migrator(session_user) then
    return true;
  end if;
  select * into p from fenceline.policy x where x.resource = $1 and x.roles <> '{}';
  if not found then
    return false;
  end if;
  if current_setting('fenceline.probe', true) = 'on' then
    return exists (select from pg_roles r where r.rolname = any (p.roles) and not fenceline.fences_role(p, r.rolname));
  end if;
  return not fenceline.fences_role(p, session_user)
    and (current_setting('role') = 'none' or not fenceline.fences_role(p, current_setting('role')::name));
end
$fn$
