-- Lists the high-water marks of a resource's live keys.

create function fenceline.key_marks(resource text) returns table (key text, granted bigint)
language sql stable security definer set search_path = pg_catalog, pg_temp as $fn$
  select k.key, k.granted from fenceline.key_mark k where k.resource = $1 order by k.key
$fn$
