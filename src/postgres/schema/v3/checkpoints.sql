-- Lists the checkpoints of one resource or of all resources.

create function fenceline.checkpoints(of_resource text default null)
returns table (resource text, name text, value jsonb, token bigint, saved timestamptz)
language sql stable security definer set search_path = pg_catalog, pg_temp as $fn$
  select c.resource, c.name, c.value, c.token, c.saved from fenceline.checkpoint c
    where $1 is null or c.resource = $1 order by c.resource, c.name
$fn$
