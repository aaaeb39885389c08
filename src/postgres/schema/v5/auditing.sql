-- Whether invalid writes of this session are recorded instead of rejected. Any session can opt in to enforcement.

create function fenceline.auditing(resource text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $fn$
begin
  return current_setting('fenceline.enforce', true) is distinct from 'on'
    and exists (select from fenceline.policy p where p.resource = $1 and p.enforcement = 'Audit');
end
$fn$
