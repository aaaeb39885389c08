-- Deletes the resource's expired step records. With `ttl_seconds`, also starts the retention period of the records of
-- the succeeded task with this uid. The records of other tasks never expire, because a retry needs them.

create function fenceline.expire_steps(scope text, token bigint, task_uid text, ttl_seconds integer) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  parent text := split_part($1, '/', 1) || '/' || split_part($1, '/', 2);
  seconds bigint := floor(extract(epoch from now()));
begin
  -- Checks the token.
  perform fenceline.read_checkpoint($1, $2, 'task/');
  delete from fenceline.checkpoint d where (d.resource, d.name) in (
    select c.resource, c.name from fenceline.checkpoint c
      where fenceline.in_scope(c.resource, parent) and c.name like 'task/%'
        and c.value ? 'fencedTask' and c.value -> 'expires' <= to_jsonb(seconds)
      for update skip locked);
  update fenceline.checkpoint c set value = c.value || jsonb_build_object('expires', seconds + $4)
    where $4 is not null and c.resource = $1 and c.name like 'task/%' and c.value ->> 'fencedTask' = $3;
end
$fn$
