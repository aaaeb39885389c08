-- Returns the SQLSTATEs of a write to each table with no token, a stale token and the current token.

create or replace function fenceline.probe(resource text)
returns table (relation text, missing text, stale text, current text)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  m fenceline.mark;
  g record;
  token bigint;
  results text[];
begin
  perform pg_advisory_xact_lock_shared(1179534156, fenceline.gate($1));
  select * into m from fenceline.mark k where k.resource = $1 for share;
  if not found then
    perform fenceline.unknown($1, null);
  end if;
  for g in select * from fenceline.guarded x where x.resource = $1 order by x.name loop
    if g.key_column is not null then
      return query select g.name, r[1], r[2], r[3] from fenceline.probe_keys(m, g.relid, g.key_column) r;
      continue;
    end if;
    results := '{}';
    foreach token in array array[null, m.granted - 1, m.granted] loop
      begin
        perform set_config('fenceline.probe', 'on', true),
          set_config(m.setting, (pg_catalog.pg_current_xact_id()::pg_catalog.text operator(pg_catalog.||) (':' || encode(sha256(m.secret || int8send(token)), 'hex') || ':' || token)), true);
        if m.mode = 'Once' then
          update fenceline.mark k set used = k.granted, used_by = pg_current_xact_id() where k.id = m.id;
        end if;
        perform fenceline.probe_write(g.relid, $1);
        raise exception using errcode = 'FNC00';
      exception when others or assert_failure or query_canceled then
        -- Session locks survive the rollback. A trigger could leave one on the issuer's session, which evict skips.
        perform pg_advisory_unlock_all();
        -- A timeout or transient failure is not a result.
        if sqlstate ~ '^(40|53|55P03|57)' then
          raise;
        end if;
        results := results || case sqlstate when 'FNC00' then '00000' else sqlstate end;
      end;
    end loop;
    relation := g.name;
    missing := results[1];
    stale := results[2];
    current := results[3];
    return next;
  end loop;
end
$fn$
