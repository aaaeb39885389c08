-- Tells a session that presents a token that its other writes are not fenced. Most drivers discard notices, so the
-- clients read the setting `fenceline.warning` when they enter.
--
-- A resource with fenced transactions promises nothing about those writes, and verification reports a worker that has
-- fenceline_migrator.

create function fenceline.warn_if_exempt(resource text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  warning text;
begin
  if not fenceline.exempt($1) then
    return;
  end if;
  if fenceline.is_migrator(session_user)
    or not exists (select from fenceline.guarded g where g.resource = $1)
    or exists (select from fenceline.transaction_role t where t.resource = $1) then
    return;
  end if;
  select format('database role %I is exempt from the guard of %s, so its writes without a token are not fenced: connect as %s,'
      ' or add %1$I to spec.boundary.postgresql.roles of %2$s and to fenceline guard install --role',
      session_user, p.resource, array_to_string(p.roles, ' or '))
    into warning from fenceline.policy p where p.resource = $1;
  if warning is distinct from current_setting('fenceline.warning', true) then
    raise notice '%', set_config('fenceline.warning', warning, false);
  end if;
end
$fn$
