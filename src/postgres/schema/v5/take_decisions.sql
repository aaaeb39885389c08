-- Returns each decision once. The limit spreads a bulk reconciliation over several checks of the controller.

create or replace function fenceline.take_decisions(of_resource text) returns table (name text, id text, decision jsonb)
language sql security definer set search_path = pg_catalog, pg_temp as $fn$
  update fenceline.decision d set reported = true
    where d.ctid = any (array(select u.ctid from fenceline.decision u
      where fenceline.in_scope(u.resource, $1) and not u.reported limit 10 for update skip locked))
    returning d.name, d.id, d.decision
      || case when d.resource = $1 then '{}' else jsonb_build_object('key', substr(d.resource, length($1) + 2)) end
$fn$
