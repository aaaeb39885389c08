-- Checkpoints and side effects are stored under a scope: `namespace/name`, or `namespace/name/KEY`. A resource includes
-- its keys. The function is inlined so that the range uses an index; '0' follows '/'.

create function fenceline.in_scope(stored text, wanted text) returns boolean
language sql immutable as $fn$
  select $2 is null or $1 operator(pg_catalog.=) $2 or ($2 operator(pg_catalog.!~~) '%/%/%'
    and $1 operator(pg_catalog.>) ($2 operator(pg_catalog.||) '/') and $1 operator(pg_catalog.<) ($2 operator(pg_catalog.||) '0'))
$fn$
