-- Sets a resource's mode and advance setting. See `configure_policy` for the other settings.

create or replace function fenceline.configure(resource text, mode text, advance text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  m fenceline.mark;
begin
  perform pg_advisory_xact_lock(1179534156, fenceline.gate($1));
  select * into m from fenceline.mark k where k.resource = $1 for update;
  if not found then
    perform fenceline.unknown($1, null);
  end if;
  perform fenceline.may_manage($1);
  -- A token that was used in Hold mode stays used.
  update fenceline.mark k set mode = $2, advance = $3,
      used = least(k.granted, greatest(k.used, (select u.used from fenceline.used u where u.id = k.id)))
    where k.id = m.id and (k.mode, k.advance) is distinct from ($2, $3);
end
$fn$
