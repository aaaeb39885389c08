-- Equal values of a key column must have equal text, or one row would have two locks, such as 1.0 and 1.00. [K9]
-- PostgreSQL keeps the type and collation from changing while the triggers use the column.

create function fenceline.check_key_column(relation regclass, key_column name) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $fn$
declare
  a pg_attribute;
  base oid;
  problem text;
begin
  select * into a from pg_attribute x where x.attrelid = $1 and x.attname = $2 and x.attnum > 0 and not x.attisdropped;
  base := a.atttypid;
  while exists (select from pg_type t where t.oid = base and t.typtype = 'd') loop
    base := (select t.typbasetype from pg_type t where t.oid = base);
  end loop;
  problem := case
    when base is null then 'it does not exist; correct its name'
    when base::regtype <> all ('{smallint,integer,bigint,uuid,text,varchar}'::regtype[]) then
      format('it has type %s; use an integer, uuid, text or varchar column', a.atttypid::regtype)
    when exists (select from pg_collation c where c.oid = a.attcollation and not c.collisdeterministic) then
      'its collation is nondeterministic; use a deterministic one'
    when a.attgenerated = 'v' then 'it is virtual; use a stored column'
    when getdatabaseencoding() not in ('UTF8', 'SQL_ASCII') then
      format('encoding %s cannot store every key; use a UTF8 database', getdatabaseencoding())
  end;
  if problem is not null then
    raise exception using errcode = '42P10', message = format('%I cannot be the key column of %s: %s', $2, $1, problem);
  end if;
end
$fn$
