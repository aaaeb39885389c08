-- Lists the side effects of one key, of one resource and its keys, or of all resources, newest first.

create or replace function fenceline.effects(of_resource text, open boolean, most integer) returns table (resource text, name text, id text, version bigint, state text, record jsonb, answer jsonb,
  answer_gone boolean, lease_ms integer, created timestamptz, changed timestamptz, first_sent_ms bigint, changed_ms bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_column
begin
  perform fenceline.check_access($1, true);
  if $2 then
    return query select e.resource, e.name, e.id, e.version, e.state, e.record, case when e.answer_until >= now() then e.answer end,
      e.answer_until < now(), e.lease_ms, e.created, e.changed,
      (extract(epoch from clock_timestamp() - e.first_sent) * 1000)::bigint,
      (extract(epoch from clock_timestamp() - e.changed) * 1000)::bigint
    from fenceline.effect e
      where e.state in ('intended', 'sent', 'unknown') and fenceline.in_scope(e.resource, $1) order by e.created desc limit $3;
  else
    return query select e.resource, e.name, e.id, e.version, e.state, e.record, case when e.answer_until >= now() then e.answer end,
      e.answer_until < now(), e.lease_ms, e.created, e.changed,
      (extract(epoch from clock_timestamp() - e.first_sent) * 1000)::bigint,
      (extract(epoch from clock_timestamp() - e.changed) * 1000)::bigint
    from fenceline.effect e where fenceline.in_scope(e.resource, $1) order by e.created desc limit $3;
  end if;
end
$fn$
