-- Applies the policy to one key of a row, as `judge_write` does for a table. A token that was presented for the key is
-- always checked, even that of an exempt role.

create or replace function fenceline.judge_key_slowly(resource text, relid oid, key text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  token bigint := fenceline.claimed_token($1, $3);
  code text;
  ignored text;
begin
  -- A new partition has no statement trigger. [C4]
  if token is null and fenceline.startup_tokens() <> '' then
    ignored := fenceline.enter_connection_keys($1);
    token := fenceline.claimed_token($1, $3);
  end if;
  if token is null and fenceline.exempt($1) then
    return;
  end if;
  code := fenceline.check_key($1, $3, token, false);
  if code is null then
    return;
  end if;
  if code = 'FNC02' or fenceline.audits_tokens($1) then
    if fenceline.audit_write($1, $2, code) then
      return;
    end if;
  end if;
  if not exists (select from fenceline.mark k where k.resource = $1) then
    -- Raises unknown_resource, unless the snapshot predates an installation in audit mode.
    ignored := fenceline.judge_write($1, $2);
    return;
  end if;
  ignored := fenceline.refuse_key(code, $1, $3, token);
end
$fn$
