-- Written in PL/pgSQL so that the plan is cached per session.

create or replace function fenceline.effect(of_resource text, of_name text, of_id text) returns table (resource text, name text, id text, version bigint, state text, record jsonb, answer jsonb,
  answer_gone boolean, lease_ms integer, created timestamptz, changed timestamptz, first_sent_ms bigint, changed_ms bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_column
begin
  perform fenceline.check_access($1, true);
  return query select e.resource, e.name, e.id, e.version, e.state, e.record, case when e.answer_until >= now() then e.answer end,
      e.answer_until < now(), e.lease_ms, e.created, e.changed,
      (extract(epoch from clock_timestamp() - e.first_sent) * 1000)::bigint,
      (extract(epoch from clock_timestamp() - e.changed) * 1000)::bigint
    from fenceline.effect e where e.resource = $1 and e.name = $2 and e.id = $3;
end
$fn$
