-- Removes the guard from a table and its partitions or children, and keeps the high-water mark.

create or replace function fenceline.unguard(relation regclass) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
declare
  root regclass;
  command text;
begin
  select g.relation into root from fenceline.guarded g cross join fenceline.members(g.relid) m
    where m.relid = $1 and not m.root and not exists (select from fenceline.guarded x where x.relid = $1) limit 1;
  if found then
    raise exception using errcode = '42809', message = format('cannot unguard %s: it is a partition or child of %s', $1, root),
      hint = format('Run select fenceline.unguard(%L) instead.', root);
  end if;
  perform fenceline.unregister($1);
  if not exists (select from pg_class c where c.oid = $1) then
    return;
  end if;
  execute format('lock table %s', $1);
  for command in select format('drop trigger %I on %s', t.tgname, m.relid::regclass)
    from fenceline.members($1) m join pg_trigger t on t.tgrelid = m.relid and t.tgparentid = 0 join pg_proc p on p.oid = t.tgfoid
    where p.pronamespace = 'fenceline'::regnamespace or t.tgname in ('fenceline_statement', 'fenceline_apply', 'fenceline_row')
  loop
    execute command;
  end loop;
  execute format('revoke all on %s from fenceline_prober', $1);
end
$fn$
