-- Lists the checkpoints of one key, of one resource and its keys, or of all resources.

create or replace function fenceline.checkpoints(of_resource text default null)
returns table (resource text, name text, value jsonb, token bigint, saved timestamptz)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $fn$
begin
  return query select c.resource, c.name, c.value, c.token, c.saved from fenceline.checkpoint c
    where fenceline.in_scope(c.resource, $1) order by c.resource, c.name;
end
$fn$
