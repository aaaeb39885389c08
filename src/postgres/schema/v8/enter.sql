-- A worker presents its token for this transaction.
--
-- 1. Compare the token, and take the gate in shared mode. An advance waits in its fair queue. [R]
-- 2. Store a claim, which the trigger of a guarded table checks again.
-- 3. Confirm the mark, because an advance may have committed before the gate was free: with a new snapshot, or where
--    `lock_mark` needs it, with a row lock. [R] `enter_slowly` handles a row that is being changed.
--
-- PL/pgSQL reinitializes every statement and expression in each transaction, so this function uses few. Shared locks are
-- never upgraded, because two holders would deadlock. Paths that raise the mark update the row first.

create or replace function fenceline.enter(resource text, token bigint) returns boolean
language plpgsql security definer as $fn$
declare
  version pg_catalog.tid;
  is_recorded boolean;
  ignored pg_catalog.text;
begin
  if not pg_catalog.pg_has_role(session_user, 'fenceline_worker', 'USAGE') then
    ignored := fenceline.check_access($1 collate pg_catalog."C", false);
  end if;
  if pg_catalog.current_setting('fenceline.tokens', true) operator(pg_catalog.<>) '' then
    perform fenceline.spare_session($1 collate pg_catalog."C", null, $2);
  end if;
  if pg_catalog.current_setting('transaction_isolation') operator(pg_catalog.=) 'read committed' then
    -- A session that has written under this token has also recorded it.
    select k.ctid, pg_catalog.current_setting(k.noted, true) operator(pg_catalog.=) k.proof into version, is_recorded from fenceline.mark k
      where k.resource operator(pg_catalog.=) $1 and k.plain and k.advance operator(pg_catalog.=) 'OnGrant' and k.issuer is not null and k.home operator(pg_catalog.=) fenceline.here()
        and case when k.granted operator(pg_catalog.=) $2 then pg_catalog.pg_advisory_xact_lock_shared(1179534156, k.gate) is not null
          and pg_catalog.set_config(k.setting, pg_catalog.pg_current_xact_id()::pg_catalog.text operator(pg_catalog.||) k.proof, true) is not null
          and pg_catalog.set_config('fenceline.gate', k.gate::pg_catalog.text, true) is not null end;
    -- The caller's snapshot keeps VACUUM from reusing this row version's position.
    perform from fenceline.mark k where k.ctid operator(pg_catalog.=) version;
    if found and is_recorded then
      return is_recorded;
    elsif found then
      return fenceline.record_token($1 collate pg_catalog."C", null, $2);
    end if;
  end if;
  select pg_catalog.current_setting(k.noted, true) operator(pg_catalog.=) k.proof into is_recorded from fenceline.mark k
    where k.resource operator(pg_catalog.=) $1 and k.granted operator(pg_catalog.=) $2 and k.plain and (k.issuer is null or k.home operator(pg_catalog.=) fenceline.here())
      and pg_catalog.pg_advisory_xact_lock_shared(1179534156, k.gate) is not null
      and pg_catalog.set_config(k.setting, pg_catalog.pg_current_xact_id()::pg_catalog.text operator(pg_catalog.||) k.proof, true) is not null
    for share skip locked;
  if is_recorded then
    return is_recorded;
  elsif found then
    return fenceline.record_token($1 collate pg_catalog."C", null, $2);
  end if;
  if fenceline.audits_tokens($1) then
    return fenceline.enter_audited($1, $2);
  end if;
  return fenceline.enter_slowly($1, $2);
end
$fn$
