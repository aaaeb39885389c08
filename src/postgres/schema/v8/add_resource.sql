-- External side effects need a high-water mark but no guarded table.

create or replace function fenceline.add_resource(resource text, advance text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  found_id integer;
begin
  if $1 is null or $1 !~ '^[^/[:space:]]+/[^/[:space:]]+$' or length($1) > 317 then
    perform fenceline.malformed('a resource is written namespace/name');
  end if;
  perform pg_advisory_xact_lock(1179534156, fenceline.gate($1));
  insert into fenceline.mark (id, resource, gate) overriding system value
    values (fenceline.next_mark_id(), $1, fenceline.gate($1)) on conflict on constraint mark_pkey do nothing;
  select id into found_id from fenceline.mark k where k.resource = $1;
  insert into fenceline.used (id) values (found_id) on conflict do nothing;
  execute format('create sequence if not exists fenceline.refused_%s', found_id);
  execute format('create sequence if not exists fenceline.stale_%s', found_id);
  execute format('create sequence if not exists fenceline.missing_%s', found_id);
  -- The owner of a guarded table controls this setting, and fenced transactions depend on it.
  update fenceline.mark k set advance = $2
    where k.id = found_id and k.advance is distinct from $2
      and not exists (select from fenceline.guarded g where g.resource = $1)
      and not exists (select from fenceline.transaction_role t where t.resource = $1);
end
$fn$
