-- Records that a table is guarded for a resource.

create or replace function fenceline.register(relation regclass, resource text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
declare
  found_id integer;
  c pg_class;
  held text;
  edge record;
begin
  if $2 is null or $2 !~ '^[^/[:space:]]+/[^/[:space:]]+$' or length($2) > 317 then
    perform fenceline.malformed('a resource is written namespace/name');
  end if;
  select * into c from pg_class where oid = $1;
  if c.relkind not in ('r', 'p') or c.relpersistence = 't' then
    raise exception using errcode = '42809', message = format('%s cannot be guarded', $1),
      hint = 'Guard an ordinary table, or the root of a partitioned one.';
  end if;
  -- What is written through the whole fires no statement trigger of a part.
  select i.inhrelid::regclass as part, i.inhparent::regclass as whole into edge
    from fenceline.members($1) m join pg_inherits i on i.inhrelid = m.relid
    where i.inhparent not in (select x.relid from fenceline.members($1) x) limit 1;
  if found then
    raise exception using errcode = '42809', message = format('%s cannot be guarded: %s is a part of %s', $1, edge.part, edge.whole),
      hint = format('Guard %s, or take the part out of it first.', edge.whole);
  end if;
  if not fenceline.acts_as(session_user, c.relowner) then
    raise exception using errcode = '42501', message = format('%s belongs to another role', $1),
      hint = 'Run this as the owner of the table.';
  end if;
  perform pg_advisory_xact_lock(1179534156, fenceline.gate($2));
  -- A table that was guarded elsewhere came without its mark: which tokens were granted is forgotten, so it is closed.
  insert into fenceline.mark (resource, gate, home) values ($2, fenceline.gate($2), case when exists (select from pg_trigger t where t.tgrelid = $1 and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to($2, getdatabaseencoding()) || '\x00') then 'forgotten' end)
    on conflict on constraint mark_pkey do nothing;
  select id into found_id from fenceline.mark k where k.resource = $2;
  perform fenceline.may_manage($2);
  insert into fenceline.used (id) values (found_id) on conflict do nothing;
  execute format('create sequence if not exists fenceline.refused_%s', found_id);
  execute format('create sequence if not exists fenceline.stale_%s', found_id);
  execute format('create sequence if not exists fenceline.missing_%s', found_id);
  -- Noted of a table that was dropped, and whose number this one has.
  delete from fenceline.guarded g where g.relid = $1 and parse_ident(g.name) <> parse_ident($1::text)
    and not exists (select from pg_trigger t where t.tgrelid = $1 and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00');
  select g.resource into held from fenceline.guarded g where g.relid = $1 and g.resource <> $2;
  if found then
    raise exception using errcode = '55000', message = format('%s is guarded for %s already', $1, held),
      hint = format('One table has one resource: select fenceline.unguard(%L) first.', $1);
  end if;
  -- A table whose name this one took keeps its guard under the name that it has now, or is gone.
  update fenceline.guarded g set name = g.relid::regclass::text where parse_ident(g.name) = parse_ident($1::text) and g.relid <> $1
    and exists (select from pg_trigger t where t.tgrelid = g.relid and t.tgname = 'fenceline_statement');
  delete from fenceline.guarded g where parse_ident(g.name) = parse_ident($1::text) and g.relid <> $1;
  insert into fenceline.guarded (relation, name, resource) values ($1, $1::text, $2)
    on conflict on constraint guarded_pkey do update set name = excluded.name;
end
$fn$
