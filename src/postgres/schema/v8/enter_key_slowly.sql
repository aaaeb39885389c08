-- Handles the calls that the single query of `enter_key` did not accept.

create or replace function fenceline.enter_key_slowly(resource text, key text, token bigint) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  code text;
  ignored text;
begin
  if $3 < 1 or coalesce(octet_length($2), 0) not between 1 and 256 then
    ignored := fenceline.malformed('enter_key needs a key of 1 to 256 bytes and a positive token');
  end if;
  code := fenceline.check_key($1, $2, $3, true);
  if code is not null and not fenceline.audits_tokens($1) then
    ignored := fenceline.refuse_key(code, $1, $2, $3);
  end if;
  return true;
end
$fn$
