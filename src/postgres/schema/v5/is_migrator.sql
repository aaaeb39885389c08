-- Whether a login role has fenceline_migrator. A superuser can use every role, so it needs a direct grant. The DDL
-- guard inlines this query.

create function fenceline.is_migrator(login name) returns boolean
language sql stable set search_path = pg_catalog, pg_temp as $fn$
  select exists (select from pg_roles r join pg_roles m on m.rolname = 'fenceline_migrator'
    where r.rolname = $1 and case
      when r.rolsuper then exists (select from pg_auth_members a where a.member = r.oid and a.roleid = m.oid)
      else pg_has_role(r.oid, m.oid, 'USAGE') or pg_has_role(r.oid, m.oid,
        case when current_setting('server_version_num')::integer >= 160000 then 'SET' else 'MEMBER' end) end)
$fn$
