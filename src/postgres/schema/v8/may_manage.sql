-- A resource belongs to the owners of its guarded tables or, if it has none, to its transaction roles.

create or replace function fenceline.may_manage(resource text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  other text;
begin
  if fenceline.acts_as(session_user, 'fenceline_owner'::regrole) then
    return;
  end if;
  select g.name into other from fenceline.guarded g join pg_class c on c.oid = g.relid
    where g.resource = $1 and not fenceline.acts_as(session_user, c.relowner) limit 1;
  if found then
    raise exception using errcode = '42501', message = format('%s is guarded for this resource and belongs to another role', other),
      hint = 'Ask the owner of every table of the resource, or a member of fenceline_owner.';
  end if;
  select t.role into other from fenceline.transaction_role t
    where t.resource = $1 and fenceline.acts_as(session_user, to_regrole(quote_ident(t.role))::oid) is not true
      and not exists (select from fenceline.guarded g where g.resource = $1) limit 1;
  if found then
    raise exception using errcode = '42501', message = format('%s fences the transactions of another role, %I', $1, other),
      hint = 'Ask a member of every transaction role of the resource, or of fenceline_owner.';
  end if;
end
$fn$
