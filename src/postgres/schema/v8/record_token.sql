-- Records that this transaction presented a current token, unless that is known. Always returns true. The row and the
-- session's list of recent tokens are rolled back together. For a key, the mark replaces that list, except at SERIALIZABLE.

create or replace function fenceline.record_token(resource text, key text, token bigint) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  isolation text := current_setting('transaction_isolation');
  id bigint := hashtextextended($1 || '/' || coalesce($2, ''), $3);
  recorded text := coalesce(current_setting('fenceline.recorded', true), ',');
  is_done boolean := false;
begin
  if strpos(recorded, ',' || id || ',') > 0 or current_setting('fenceline.probe', true) = 'on' then
    return true;
  end if;
  -- The gateway claims side effects on its own connection, which shows nothing about the job's writes to tables.
  if current_setting('fenceline.claiming', true) = 'on' then
    if exists (select from fenceline.guarded g where g.resource = $1)
      or exists (select from fenceline.transaction_role t where t.resource = $1) then
      return true;
    end if;
  else
    perform fenceline.warn_if_exempt($1);
  end if;
  if $2 is null then
    -- Only advances delete old evidence.
    is_done := exists (select from fenceline.mark k where k.resource = $1 and (k.issuer is null or k.advance <> 'OnGrant'));
  end if;
  -- A transaction may enter hundreds of keys, so avoid a subtransaction where the writes cannot fail.
  if not is_done and isolation = 'read committed' then
    is_done := fenceline.store_token($1, $2, $3, id);
  elsif not is_done then
    begin
      is_done := fenceline.store_token($1, $2, $3, id);
    exception when serialization_failure then
      -- The evidence was committed after this transaction's snapshot.
      is_done := true;
    end;
  end if;
  if is_done and ($2 is null or isolation = 'serializable') then
    perform set_config('fenceline.recorded', left(',' || id || ',' || ltrim(recorded, ','), 1000), false);
  end if;
  return true;
end
$fn$
