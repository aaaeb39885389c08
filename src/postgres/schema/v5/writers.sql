-- Lists the login roles, and whether each needs a token for a resource. All are listed, because a role without table
-- privileges can still write through a view, a function or a cascade.

create function fenceline.writers(resource text) returns table (role text, fenced boolean)
language sql stable security definer set search_path = pg_catalog, pg_temp as $fn$
  select r.rolname::text, fenceline.fences_role(p, r.rolname) and not fenceline.is_migrator(r.rolname)
    from pg_roles r left join fenceline.policy p on p.resource = $1
    where r.rolcanlogin order by r.rolname
$fn$
