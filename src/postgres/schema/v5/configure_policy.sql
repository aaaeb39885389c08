-- Changes a registered resource's policy. A null argument keeps that setting, and empty `roles` fence every role. Call
-- `guard` afterwards, because connection tokens use an additional trigger. Only the switch to Enforce waits, and only
-- for open transactions that it would have rejected.

create function fenceline.configure_policy(resource text, connection_tokens boolean default null, roles text[] default null,
  enforcement text default null) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  m fenceline.mark;
  stored fenceline.policy;
  p fenceline.policy;
  missing text;
begin
  select * into m from fenceline.mark k where k.resource = $1;
  if not found then
    perform fenceline.unknown($1, null);
  end if;
  perform fenceline.may_manage($1);
  if $4 not in ('Audit', 'Enforce') then
    raise exception using errcode = '22023', message = format('invalid enforcement %L', $4), hint = 'Use Audit or Enforce.';
  end if;
  select n into missing from unnest($3) n where not exists (select from pg_roles r where r.rolname::text = n) limit 1;
  if found then
    raise exception using errcode = '42704', message = format('role "%s" does not exist', missing),
      hint = 'Create the role, or correct its name.';
  end if;
  insert into fenceline.policy (resource) values ($1) on conflict do nothing;
  select * into stored from fenceline.policy x where x.resource = $1 for no key update;
  p := stored;
  p.connection_tokens := coalesce($2, p.connection_tokens);
  p.enforcement := coalesce($4, p.enforcement);
  if p.connection_tokens and (m.mode, m.advance) <> ('Hold', 'OnGrant') then
    raise exception using errcode = '22023', message = 'connection tokens require mode Hold and advance OnGrant',
      hint = 'Change those settings, or turn connection tokens off.';
  end if;
  if $3 is not null then
    p.roles := array(select r.rolname::text from pg_roles r where r.rolname = any ($3) order by r.rolname);
    p.role_ids := array(select r.oid from pg_roles r where r.rolname = any ($3) order by r.rolname);
    p.role_ids_database := fenceline.database_id();
  end if;
  if p.enforcement = 'Enforce' then
    perform fenceline.enforce($1);
  elsif stored.enforcement = 'Enforce' then
    execute format('create sequence if not exists %s', fenceline.audit_counter($1));
    perform fenceline.audit_reset($1);
  end if;
  update fenceline.policy x
    set connection_tokens = p.connection_tokens, roles = p.roles, role_ids = p.role_ids,
      role_ids_database = p.role_ids_database, enforcement = p.enforcement
    where x.resource = $1 and p is distinct from stored;
end
$fn$
