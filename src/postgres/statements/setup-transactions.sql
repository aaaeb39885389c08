-- Adds transaction roles. It removes none, and does not add the first to a resource with guarded tables: that would lower
-- its guarantee, and undo the last step of its setup.

set local fenceline.transactions = :'transactions';
do $do$
declare
  wanted record;
  stored text[];
begin
  select * into wanted from json_to_record(current_setting('fenceline.transactions')::json) as t (resource text, roles text[]);
  stored := array(select r.rolname::text from fenceline.transaction_role t join pg_roles r on r.rolname::text = t.role
    where t.resource = wanted.resource order by 1);
  if not exists (select from fenceline.transaction_role t where t.resource = wanted.resource) then
    if exists (select from fenceline.guarded g where g.resource = wanted.resource) then
      raise warning using message = format('%s has guarded tables, and stays without transaction roles', wanted.resource),
        hint = 'Do not apply this resource.yaml. To add the roles, use fenceline guard install --transaction-role.';
      return;
    end if;
    -- A removed guard leaves its high-water mark and settings.
    perform fenceline.configure(k.resource, 'Hold', 'OnGrant') from fenceline.mark k
      where k.resource = wanted.resource and (k.mode, k.advance) <> ('Hold', 'OnGrant');
  end if;
  perform fenceline.configure_transactions(wanted.resource, stored || wanted.roles);
  if not stored <@ wanted.roles then
    raise warning using message = format('%s keeps its transaction roles %s', wanted.resource, to_json(stored)),
      hint = 'Add them to resource.yaml before you apply it, or change them with fenceline guard install.';
  end if;
end
$do$
