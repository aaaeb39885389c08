-- Returns the highest token that any key of a resource has had, and the closing id. An unknown resource has no row.

create function fenceline.key_state(resource text) returns table (granted bigint, closing text)
language sql security definer set search_path = pg_catalog, pg_temp as $fn$
  select greatest(m.granted, (select f.floor from fenceline.key_floor f where f.resource = $1),
      (select max(k.granted) from fenceline.key_mark k where k.resource = $1)), fenceline.key_closing(m)
    from fenceline.mark m where m.resource = $1
$fn$
