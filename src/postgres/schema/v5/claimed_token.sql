-- Returns the token that this transaction last presented for a key, valid or not, or null.

create function fenceline.claimed_token(resource text, key text) returns bigint
language plpgsql stable set search_path = pg_catalog, pg_temp as $fn$
begin
  return substring(split_part(current_setting('fenceline.keys', true), fenceline.key_claim_prefix($1, $2), 2) from '^([0-9]{1,19}):');
end
$fn$
