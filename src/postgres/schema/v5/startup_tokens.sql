-- Returns the value that `fenceline.tokens` had when the session started: setting null resets it. A value from SET
-- would leak to other clients of a pooler. [C1]

create function fenceline.startup_tokens() returns text
language sql as $fn$
  select pg_catalog.set_config('fenceline.tokens', null, true)
$fn$
