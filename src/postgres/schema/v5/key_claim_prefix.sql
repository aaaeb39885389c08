-- The start of this transaction's claims for a key in the setting `fenceline.keys`. The token follows it.

create function fenceline.key_claim_prefix(resource text, key text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $fn$
begin
  return pg_current_xact_id()::text || ':' || hashtextextended($1 || '/' || $2, 0) || ':';
end
$fn$
