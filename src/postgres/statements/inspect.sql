-- Inspects a database for `fenceline init`. It reads only the catalogs, and works without the schema fenceline.

with named as (
  select c.oid, c.relowner, c.relacl, c.relrowsecurity, n.nspowner, format('%I.%I', n.nspname, c.relname) as called
  from json_to_recordset(:'tables') as t (schema text, name text)
    join pg_namespace n on n.nspname = t.schema join pg_class c on c.relnamespace = n.oid and c.relname = t.name
),
needed as (
  select t.oid from named t
  union select d.objid from named t join pg_depend d on d.refobjid = t.oid
    where d.classid = 'pg_class'::regclass and d.refclassid = 'pg_class'::regclass and d.deptype in ('a', 'i')
  -- A column default can use a sequence that the table does not own.
  union select d.refobjid from named t join pg_attrdef a on a.adrelid = t.oid join pg_depend d on d.objid = a.oid
    where d.classid = 'pg_attrdef'::regclass and d.refclassid = 'pg_class'::regclass
),
privilege as (
  select n.nspname, format('grant %s on %s %I.%I', string_agg(p.name, ', ' order by p.position),
      case c.relkind when 'S' then 'sequence' else 'table' end, n.nspname, c.relname) as statement
  from pg_class c join pg_namespace n on n.oid = c.relnamespace
    cross join unnest(case c.relkind when 'S' then array['usage', 'select']
      else array['select', 'insert', 'update', 'delete', 'truncate'] end) with ordinality p (name, position)
  where c.relkind in ('r', 'p', 'v', 'm', 'f', 'S') and n.nspname !~ '^(pg_|information_schema$|fenceline$)'
    and c.oid in (select x.oid from needed x)
  group by n.nspname, c.relname, c.relkind
),
login as (
  select r.oid, r.rolname, pg_has_role(r.oid, to_regrole('fenceline_issuer')::oid, 'USAGE') as is_issuer,
    pg_has_role(r.oid, to_regrole('fenceline_worker')::oid, 'USAGE') as is_worker
  from pg_roles r where r.rolcanlogin and not r.rolsuper
),
guarded as (
  select t.tgrelid, convert_from(substring(t.tgargs for length(t.tgargs) - 1), getdatabaseencoding()) as resource
  from pg_trigger t where t.tgname = 'fenceline_statement' and t.tgnargs = 1
)
select
  array(select r.rolname::text from pg_roles r) as roles,
  array(select r.rolname::text from pg_roles r where r.rolsuper or exists (select from named t
    where pg_has_role(r.oid, t.relowner, 'MEMBER') or pg_has_role(r.oid, t.nspowner, 'MEMBER')
      or has_table_privilege(r.oid, t.oid, 'TRIGGER'))) as "canDisable",
  array(select r.rolname::text from pg_roles r where r.rolsuper or exists (select from named t where r.oid in (t.relowner, t.nspowner)
    or exists (select from aclexplode(t.relacl) a where a.grantee in (0, r.oid) and a.privilege_type = 'TRIGGER'))) as "canDisableDirectly",
  array(select r.rolname::text from pg_roles r where r.rolsuper) as superusers,
  array(select l.rolname::text from login l where l.is_issuer and not l.is_worker order by 1) as issuers,
  array(select l.rolname::text from login l where l.is_worker and exists (select from (select t.oid from named t
    union select g.tgrelid from guarded g) x where has_table_privilege(l.oid, x.oid, 'INSERT, UPDATE, DELETE')) order by 1) as workers,
  exists (select from pg_event_trigger e where e.evtname = 'fenceline_ddl') as "hasDdlGuard",
  array(select r.rolname::text from pg_roles r where r.rolcanlogin and not r.rolsuper
    and exists (select from named t where has_table_privilege(r.oid, t.oid, 'INSERT, UPDATE, DELETE')) order by 1) as writers,
  array(select distinct pg_get_userbyid(t.relowner)::text from named t order by 1) as owners,
  array(select t.called from named t where t.relrowsecurity order by 1) as "rowSecurity",
  array(select distinct format('grant usage on schema %I', p.nspname) from privilege p order by 1)
    || array(select p.statement from privilege p order by 1) as grants,
  (select min(format('%s is already guarded for %s', g.tgrelid::regclass, g.resource)) from guarded g
    where g.resource = :'resource' or g.tgrelid in (select t.oid from named t)) as conflict
