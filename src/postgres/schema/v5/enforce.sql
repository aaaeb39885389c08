-- Ends audit mode. The issuer may call it, so that one field of the FencedResource also switches a manually installed
-- guard. Weakening a guard still takes `configure_policy` and the table's owner.

create function fenceline.enforce(resource text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
begin
  perform from fenceline.policy p where p.resource = $1 and p.enforcement = 'Audit' for no key update;
  if found or to_regclass(fenceline.audit_counter($1)) is not null then
    perform pg_advisory_xact_lock(1179534170, fenceline.gate($1));
    execute format('drop sequence if exists %s', fenceline.audit_counter($1));
    update fenceline.policy p set enforcement = 'Enforce' where p.resource = $1;
  end if;
end
$fn$
