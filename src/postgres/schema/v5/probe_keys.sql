-- Returns the SQLSTATEs of a keyed table's row triggers with no token, a stale token and the current token.
--
-- Writing a real row would need a live key, and would lock the row and run the application's triggers. Instead this
-- evaluates the installed condition of each trigger on a row with a scratch key, and rolls back. A trigger that is
-- missing, disabled or modified is not evaluated and counts as accepting.

create function fenceline.probe_keys(m fenceline.mark, root oid, key_column name) returns text[]
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  scratch text := 'fenceline-probe-' || gen_random_uuid();
  condition text;
  token bigint;
  results text[];
  agreed text[];
begin
  for condition in
    with changed as materialized (select * from fenceline.trigger_changes($2, m.resource))
    select distinct case when c.problem is null then e.condition else 'false' end
      from fenceline.expected_triggers($2, m.resource) e left join changed c on (c.relid, c.name) = (e.relid, e.name)
      where e.condition is not null
  loop
    results := '{}';
    foreach token in array array[null, 1, 2] loop
      begin
        perform set_config('fenceline.probe', 'on', true), fenceline.check_key_column($2, $3);
        loop
          insert into fenceline.key_mark (resource, key, granted, attempt, home)
            values (m.resource, scratch, 2, 'probe', coalesce(m.home, fenceline.identity())) on conflict do nothing;
          exit when found;
        end loop;
        perform fenceline.check_key(m.resource, scratch, token, true);
        execute format('with r (tableoid, %I) as (select $1, $2) select %s from r old, r new', $3, condition) using $2, scratch;
        raise exception using errcode = 'FNC00';
      exception when others then
        if sqlstate ~ '^(40|53|55P03|57)' then
          raise;
        end if;
        results := results || case sqlstate when 'FNC00' then '00000' else sqlstate end;
      end;
    end loop;
    -- Report the trigger that accepts the most.
    agreed := least(agreed, results);
  end loop;
  return coalesce(agreed, '{42P01,42P01,42P01}');
end
$fn$
