-- A dump preserves table names but not OIDs, which other tables may have after a restore. The registry therefore stores
-- a `regclass` and derives the OID. Entries that version 1 wrote in another database are matched by name.

alter table fenceline.guarded add column relation regclass;
update fenceline.guarded g set relation = coalesce(
  (select c.oid from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = g.relid and array[n.nspname, c.relname]::text[] = parse_ident(g.name)),
  (select c.oid from pg_class c join pg_namespace n on n.oid = c.relnamespace
    where array[n.nspname, c.relname]::text[] = parse_ident(g.name) and exists (select from pg_trigger t where t.tgrelid = c.oid and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00')),
  (select c.oid from pg_class c where c.oid = g.relid and exists (select from pg_trigger t where t.tgrelid = c.oid and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00')),
  (select g.relid where not exists (select from pg_class c where c.oid = g.relid)));
delete from fenceline.guarded g where g.relation is null
  or exists (select from fenceline.guarded o where o.relation = g.relation and o.ctid < g.ctid);
alter table fenceline.guarded drop column relid;
alter table fenceline.guarded add column relid oid not null generated always as (relation::oid) stored,
  add constraint guarded_pkey primary key (relation)
