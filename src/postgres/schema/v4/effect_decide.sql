create or replace function fenceline.effect_decide(resource text, name text, id text, expected bigint, state text, reason text)
returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_variable
declare
  written bigint;
  decided jsonb := jsonb_build_object('state', $5, 'by', session_user, 'reason', $6,
    'at', to_char(now() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'));
begin
  if $5 not in ('succeeded', 'rejected', 'compensated') or coalesce($6, '') !~ '\S' or length($6) > 512 or $6 ~ '[[:cntrl:]]' then
    perform fenceline.malformed('a decision is succeeded, rejected or compensated, with a non-blank reason of 1 to 512 characters');
  end if;
  if current_setting('synchronous_commit') in ('off', 'local', 'remote_write') then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  update fenceline.effect e
    set version = e.version + 1, state = $5, changed = now(), record = e.record || jsonb_build_object('decision', decided)
    where e.resource = $1 and e.name = $2 and e.id = $3 and e.version = $4
      -- The outcome is also unknown if the sender has stopped renewing its claim.
      and (e.state = 'unknown' or e.state = 'sent' and clock_timestamp() - e.changed > e.lease_ms * interval '1 ms')
    returning e.version into written;
  if found then
    insert into fenceline.decision values ($1, $2, $3, written, decided);
  end if;
  return written;
end
$fn$
