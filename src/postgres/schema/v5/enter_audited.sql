-- `enter` in audit mode. An invalid token leaves a claim but no lock, and the trigger records the write.

create function fenceline.enter_audited(resource text, token bigint) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
begin
  return fenceline.enter_slowly($1, $2);
exception when sqlstate 'FNC01' or sqlstate 'FNC02' or sqlstate 'FNC04' or sqlstate 'FNC07' or sqlstate 'FNC08' then
  perform set_config(k.setting, pg_current_xact_id()::text || ':' || encode(sha256(k.secret || int8send($2)), 'hex') || ':' || $2, true)
    from fenceline.mark k where k.resource = $1;
  return true;
end
$fn$
