-- Lists the holders of a resource, oldest first.

create function fenceline.history(resource text) returns setof jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp as $fn$
  select h.entry from fenceline.history h where h.resource = $1 order by h.token
$fn$
