-- Calls `enter` and `enter_key` with no token, a stale token and the current token, and returns the SQLSTATEs. Each call is
-- rolled back. `enter_key` gets a scratch key.
--
-- `enter` uses the resource's own mark, which cannot be changed without waiting for its holder. While no token is below
-- that mark, the next higher one takes the place of the stale token. A call for which no token exists returns "-".

create function fenceline.probe_enter(resource text)
returns table (relation text, missing text, stale text, current text, proven boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  m fenceline.mark := fenceline.lock_mark($1);
  scratch text := 'fenceline-probe-' || gen_random_uuid();
  high bigint;
  trial record;
  seen text;
  results text[];
begin
  if m.id is null then
    perform fenceline.unknown($1, null);
  end if;
  foreach relation in array array['fenceline.enter', 'fenceline.enter_key'] loop
    high := case relation when 'fenceline.enter' then m.granted else 2 end;
    results := '{}';
    proven := true;
    for trial in select * from (values
        (1, null, 'FNC02', true),
        (2, case when high > 1 then high - 1 else high + 1 end, case when high > 1 then 'FNC01' else 'FNC04' end,
          high > 1 or m.issuer is not null),
        (3, high, '00000', high > 0)
      ) t (step, token, expected, applies) order by t.step
    loop
      if not trial.applies then
        results := results || '-'::text;
        continue;
      end if;
      begin
        perform set_config('fenceline.probe', 'on', true);
        if relation = 'fenceline.enter' then
          if m.mode = 'Once' then
            update fenceline.mark k set used = k.granted, used_by = pg_current_xact_id() where k.id = m.id;
          end if;
          perform fenceline.enter($1, trial.token);
        else
          loop
            insert into fenceline.key_mark (resource, key, granted, attempt, home)
              values ($1, scratch, high, 'probe', coalesce(m.home, fenceline.identity())) on conflict do nothing;
            exit when found;
          end loop;
          perform fenceline.enter_key($1, scratch, trial.token);
        end if;
        raise exception using errcode = 'FNC00';
      exception when others then
        -- A timeout or transient failure is not a result.
        if sqlstate ~ '^(40|53|55P03|57)' then
          raise;
        end if;
        seen := replace(sqlstate, 'FNC00', '00000');
      end;
      results := results || seen;
      proven := proven and (seen = trial.expected or seen = 'FNC07' and fenceline.closing(m) is not null);
    end loop;
    missing := results[1];
    stale := results[2];
    current := results[3];
    return next;
  end loop;
end
$fn$
