-- The server and database parts of the identity, which a restart or failover does not change.

create function fenceline.database_id() returns text
language sql immutable set search_path = pg_catalog, pg_temp as $fn$
  select split_part(p, '.', 1) || '.' || split_part(p, '.', 3) from fenceline.here() p
$fn$
