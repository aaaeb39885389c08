-- A worker presents its token for one key in this transaction, in the steps of `enter`. [R] Where `audits_tokens`
-- holds, an invalid token is accepted here, and the trigger records it.
--
-- FOR KEY SHARE is sufficient: see the constraint `key_mark_locked_columns`. Parameters inherit the collation of the
-- caller's arguments, hence the COLLATE clauses.

create or replace function fenceline.enter_key(resource text, key text, token bigint) returns boolean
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
    perform fenceline.spare_session($1 collate pg_catalog."C", $2, $3);
  end if;
  select k.ctid, k.recorded operator(pg_catalog.=) $3 into version, is_recorded from fenceline.key_mark k
    where k.resource operator(pg_catalog.=) $1 collate pg_catalog."C" and k.key operator(pg_catalog.=) $2 collate pg_catalog."C" and k.home operator(pg_catalog.=) fenceline.here()
      -- Further keys take the slow path, which adds to the claims.
      and case when k.granted operator(pg_catalog.=) $3 and (pg_catalog.current_setting('fenceline.keys', true) operator(pg_catalog.=) '') is not false
        then pg_catalog.pg_advisory_xact_lock_shared(1179534158, k.gate) is not null
          and pg_catalog.set_config('fenceline.keys', pg_catalog.pg_current_xact_id()::pg_catalog.text operator(pg_catalog.||) k.claim, true) is not null
          and pg_catalog.set_config('fenceline.key_gate', k.gate::pg_catalog.text, true) is not null end;
  if pg_catalog.current_setting('transaction_isolation') operator(pg_catalog.=) 'read committed' then
    perform from fenceline.key_mark k where k.ctid operator(pg_catalog.=) version;
  else
    perform from fenceline.key_mark k where k.ctid operator(pg_catalog.=) version for key share skip locked;
  end if;
  if found and is_recorded then
    return is_recorded;
  elsif found then
    return fenceline.record_token($1 collate pg_catalog."C", $2, $3);
  end if;
  return fenceline.enter_key_slowly($1 collate pg_catalog."C", $2, $3);
end
$fn$
