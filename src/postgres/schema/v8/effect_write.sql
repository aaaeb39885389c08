-- Writes one version of a side effect's record.

create or replace function fenceline.effect_write(resource text, name text, id text, expected bigint, token bigint, state text,
  record jsonb, answer jsonb, lease_ms integer, keep interval) returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_variable
declare
  written bigint;
  ended record;
  ignored text;
begin
  ignored := fenceline.check_access($1, false);
  if $6 in ('intended', 'sent') then
    -- A request that is already in flight can be updated with a stale token.
    if $4 > 0 then
      perform from fenceline.effect e where e.resource = $1 and e.name = $2 and e.id = $3 and e.version = $4
        and jsonb_array_length(e.record -> 'sends') = jsonb_array_length($7 -> 'sends');
    end if;
    -- See `record_token`. An assignment leaves FOUND unchanged.
    ignored := set_config('fenceline.claiming', 'on', true);
    if not found and $1 like '%/%/%' then
      ignored := fenceline.require_key($1, $5);
    elsif not found then
      ignored := fenceline.enter_slowly($1, $5);
    end if;
    ignored := set_config('fenceline.claiming', '', true);
    if $5 is not null and current_setting('fenceline.tokens', true) <> '' then
      perform fenceline.spare_session(substring($1 from '^[^/]+/[^/]+'), substring($1 from '^[^/]+/[^/]+/(.*)'), $5);
    end if;
  end if;
  if current_setting('synchronous_commit') in ('off', 'local', 'remote_write') then
    perform set_config('synchronous_commit', 'on', true);
  end if;
  if $4 = 0 then
    insert into fenceline.effect (resource, name, id, state, record, answer, lease_ms, first_sent, answer_until)
      values ($1, $2, $3, $6, $7 - 'decision' - 'corrections', $8, $9, case when $6 = 'sent' then now() end, now() + $10)
      on conflict on constraint effect_pkey do nothing returning version into written;
    -- Some inserts also remove responses whose retention has ended. Both steps are planned for an index also
    -- while the table is empty, for a session keeps its plans.
    if random() < 0.1 then
      for ended in select o.resource, o.name, o.id from fenceline.effect o
        where o.answer is not null and o.answer_until < now() order by o.answer_until limit 20 for update skip locked loop
        update fenceline.effect e set answer = null where e.resource = ended.resource and e.name = ended.name and e.id = ended.id;
      end loop;
    end if;
    return written;
  end if;
  update fenceline.effect e
    set version = e.version + 1, state = $6, answer = $8, lease_ms = $9, changed = now(),
      -- A late sender must not shorten the retention of an answer that an operator supplied.
      answer_until = greatest(now() + $10, case when e.answer = $8 then e.answer_until end),
      -- Applies to this key only: a rejected effect gets a new key when it is sent again.
      first_sent = case when $6 = 'sent' and e.record #>> '{sends,-1,key}' is distinct from $7 #>> '{sends,-1,key}'
        then now() else e.first_sent end,
      -- A worker can neither add a reconciliation nor remove one.
      record = ($7 - 'decision' - 'corrections')
        || jsonb_strip_nulls(jsonb_build_object('decision', e.record -> 'decision', 'corrections', e.record -> 'corrections'))
    where e.resource = $1 and e.name = $2 and e.id = $3 and e.version = $4
    returning e.version into written;
  return written;
end
$fn$
