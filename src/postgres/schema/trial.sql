-- Self-test on a scratch table, before any user table is changed. The guard must identify the database, reject missing
-- and stale tokens, and accept the current token. All changes are rolled back.

do $do$
declare
  seen record;
begin
  -- A primary key is needed because the database may publish all its tables.
  create table fenceline.trial (id integer primary key);
  perform fenceline.guard('fenceline.trial', 'fenceline/trial');
  perform fenceline.advance('fenceline/trial', 2, 'trial', 'trial');
  select * into seen from fenceline.probe('fenceline/trial');
  if (seen.missing, seen.stale, seen.current) is distinct from ('FNC02', 'FNC01', '00000') then
    raise exception using errcode = 'FNC11', message = 'trial_failed',
      detail = json_build_object('seen', concat_ws(', ', seen.missing, seen.stale, seen.current))::text,
      hint = 'Expected FNC02 without a token, FNC01 with a stale token and 00000 with the current token.';
  end if;
  raise exception using errcode = 'FNC00';
exception when sqlstate 'FNC00' then null;
end
$do$
