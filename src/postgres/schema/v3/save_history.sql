-- Stores the recent holders that the controller observed. The controller resends earlier entries to fill gaps after an
-- outage. An ended entry stays ended even if calls arrive out of order.

create function fenceline.save_history(resource text, entries jsonb) returns void
language sql security definer set search_path = pg_catalog, pg_temp as $fn$
  insert into fenceline.history as h (resource, token, entry)
    select $1, (e ->> 'token')::bigint, e from jsonb_array_elements($2) e where e ->> 'token' is not null
    on conflict on constraint history_pkey do update set entry = excluded.entry
      where h.entry <> excluded.entry and (h.entry ->> 'until' is null or excluded.entry ->> 'until' is not null);
  delete from fenceline.history h where h.resource = $1 and h.token <=
    (select o.token from fenceline.history o where o.resource = $1 order by o.token desc offset 10000 limit 1)
$fn$
