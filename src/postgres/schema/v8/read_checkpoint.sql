-- Returns the last checkpoint to a resuming holder. After it returns, no earlier work can still commit: neither under
-- an older token nor through a COMMIT under this token whose response was lost.
--
-- 1. Lock the mark as `enter` does, raising the high-water mark if needed. Calling `enter` would consume the
--    token in Once mode.
-- 2. Wait for any open transaction that has saved a checkpoint.
-- 3. Read. Isolation levels above READ COMMITTED are rejected, because their snapshot could be outdated.
--
-- The checkpoint's row lock writes WAL, so the reader's commit flushes it even if its writer used asynchronous commit.

create or replace function fenceline.read_checkpoint(resource text, token bigint, name text default 'main') returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  m fenceline.mark;
  ignored text;
begin
  ignored := fenceline.check_access($1, false);
  if current_setting('transaction_isolation') <> 'read committed' then
    raise exception using errcode = '25001', message = 'a checkpoint is read at isolation level read committed',
      hint = 'Read it in a transaction of its own, before the one that goes on from there.';
  end if;
  if coalesce($2, 0) < 1 then
    ignored := fenceline.malformed('token ' || coalesce($2::text, 'null'));
  end if;
  if current_setting('synchronous_commit') in ('off', 'local', 'remote_write') then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  if $1 like '%/%/%' then
    ignored := fenceline.require_key($1, $2);
  else
    perform pg_advisory_xact_lock_shared(1179534156, fenceline.gate($1));
    update fenceline.mark k set granted = $2, attempt = null
      where k.resource = $1 and $2 > k.granted
        and (k.issuer is null or (k.advance = 'OnFirstWrite' and $2 - k.granted <= 4294967296))
        and fenceline.closing(k) is null;
    m := fenceline.lock_mark($1);
    if m.id is null then
      ignored := fenceline.unknown($1, $2::text);
    end if;
    case
      when fenceline.closing(m) is not null then ignored := fenceline.refuse('FNC07', m, $2::text);
      when $2 < m.granted then ignored := fenceline.refuse('FNC01', m, $2::text);
      when $2 > m.granted then ignored := fenceline.refuse('FNC04', m, $2::text);
      else perform fenceline.record_token($1, null, $2);
    end case;
  end if;
  perform pg_advisory_xact_lock_shared(1179534157, hashtext($1 || ' ' || $3));
  return (select c.value from fenceline.checkpoint c where c.resource = $1 and c.name = $3 for key share);
end
$fn$
