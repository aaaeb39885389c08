-- Lists the guard bypasses in this database. Reads the catalogs instead of calling functions that may have been
-- modified. Every Fenceline role except the worker can run it. Bits of pg_trigger.tgtype: row 1, before 2, insert 4,
-- delete 8, update 16, truncate 32.

with recursive
k as (select id, resource, issuer, mode, advance from fenceline.mark where resource = :'resource'),
own as (
  -- Resolve names through the catalog, because to_regclass fails without USAGE on the schema.
  select g.relid, g.name, k.id, k.resource, c.relowner, c.relkind = 'p' as partitioned, c.relnamespace as schema_id,
    c.nspname, c.nspowner, c.oid is not null as there,
    (select x.oid from pg_class x join pg_namespace y on y.oid = x.relnamespace
      where (y.nspname, x.relname) = ((parse_ident(g.name))[1], (parse_ident(g.name))[2])) as named
  from fenceline.guarded g join k on k.resource = g.resource
    -- After a drop or a restore, another table may have the registered OID.
    left join (select x.*, n.nspname, n.nspowner from pg_class x join pg_namespace n on n.oid = x.relnamespace) c
      on c.oid = g.relid and (array[c.nspname, c.relname]::text[] = parse_ident(g.name) or exists (select from pg_trigger t where t.tgrelid = c.oid and t.tgname = 'fenceline_statement'
      and t.tgargs = convert_to(g.resource, getdatabaseencoding()) || '\x00'))
),
member as (
  select relid as oid, relid as root, 0 as depth from own where there
  union all select i.inhrelid, m.root, m.depth + 1 from member m join pg_inherits i on i.inhparent = m.oid
),
part as (
  select m.oid, m.root, m.depth, c.relkind, c.relname, c.relowner, n.nspname, o.name, o.id, o.resource, o.partitioned,
    format('%I.%I', n.nspname, c.relname) as called
  from member m join own o on o.relid = m.root join pg_class c on c.oid = m.oid join pg_namespace n on n.oid = c.relnamespace
),
-- Memberships that confer privileges through INHERIT or SET ROLE. Since PostgreSQL 16, a membership can be ADMIN-only.
link as (
  select m.member, m.roleid from pg_auth_members m cross join to_jsonb(m) j
    where coalesce((j ->> 'inherit_option')::boolean, true) or coalesce((j ->> 'set_option')::boolean, true)
  union all select d.datdba, r.oid from pg_database d, pg_roles r
    where d.datname = current_database() and r.rolname = 'pg_database_owner'
),
granted as (
  select x.oid from pg_roles x where x.rolname = 'fenceline_worker'
  union select l.member from link l join granted g on g.oid = l.roleid
),
worker as (
  select r.oid, r.rolname, r.rolsuper, format('%I', r.rolname) as called
  from pg_roles r join granted g on g.oid = r.oid where r.rolcanlogin
),
-- Every role a worker can act as, with the first membership on that path that it does not need as a worker.
acts as (
  select w.oid as worker, w.oid as role, null::oid as member, null::oid as gained from worker w
  union select a.worker, l.roleid, coalesce(a.member, x.member), coalesce(a.gained, x.gained)
    from acts a join link l on l.member = a.role
      cross join lateral (select case when o then l.member end as member, case when o then l.roleid end as gained
        from (select l.roleid not in (select g.oid from granted g) as o) y) x
),
-- Since PostgreSQL 16, revoking a membership requires naming its grantor.
membership as (
  select m.member, m.roleid, m.admin_option, format('%I from %I', r.rolname, u.rolname) ||
      case when current_setting('server_version_num')::integer >= 160000 then format(' granted by %I', g.rolname) else '' end as called
  from pg_auth_members m join pg_roles r on r.oid = m.roleid join pg_roles u on u.oid = m.member left join pg_roles g on g.oid = m.grantor
),
reach as (
  select a.worker, a.role, string_agg(distinct 'revoke ' || m.called, '; ') as cut
  from acts a left join membership m on (m.member, m.roleid) = (a.member, a.gained) group by a.worker, a.role
),
-- Roles that can bypass the guard regardless of ownership.
powerful as (
  select r.oid, r.rolname from pg_roles r where r.rolsuper or r.rolname in ('fenceline_owner', 'fenceline_admin', 'fenceline_issuer',
    'fenceline_migrator', 'pg_read_all_data', 'pg_write_all_data', 'pg_write_server_files', 'pg_execute_server_program')
    or r.oid = (select n.nspowner from pg_namespace n where n.nspname = 'fenceline')
),
-- The owner of each intact event trigger's function. Unless it is a superuser, it must also own the schema.
ddl_guard as (
  select r.oid, r.rolname from pg_event_trigger e join pg_proc p on p.oid = e.evtfoid join pg_roles r on r.oid = p.proowner
      join pg_namespace n on n.oid = p.pronamespace
    where e.evtname in ('fenceline_ddl', 'fenceline_drop', 'fenceline_rewrite') and e.evtenabled = 'A'
      and n.nspname = 'fenceline' and p.proname = 'doorkeeper' and p.prosecdef
      and (r.rolsuper or r.oid = n.nspowner and r.rolname <> 'fenceline_owner')
      and encode(sha256(convert_to(p.prosrc, 'UTF8')), 'hex') = any (string_to_array(:'ddl_guards', ' '))
),
-- The roles whose direct grants a worker can use. Powerful roles are reported separately.
grantee as (
  select a.worker, a.role, format('%I', r.rolname) as called from reach a join pg_roles r on r.oid = a.role
    where a.role not in (select x.oid from powerful x)
  union all select w.oid, 0, 'public' from worker w
),
wanted (nspname, relname, key_column) as (select t.* from json_to_recordset(:'tables') as t (schema text, name text, "keyColumn" text))
select kind, door, state, "closeWith", case
    when kind = 'owner' and "closeWith" like 'revoke trigger on %' then 'that role can no longer create triggers on the table'
    when kind = 'owner' and "closeWith" like 'alter schema %' then 'the worker can no longer alter or drop the schema'
    when kind = 'owner' and "closeWith" like 'revoke %' then 'the worker loses all privileges of that role: grant it the table privileges that it needs, and run migrations with another login role (see fenceline docs guides/migrations)'
    when kind = 'owner' then 'the worker can no longer alter the table: migrations need another login role, which owns it and has fenceline_migrator (see fenceline docs guides/migrations)'
    when "closeWith" like 'revoke all on all tables %' then 'the worker can no longer dump the whole database: run pg_dump as a separate role that has pg_read_all_data'
    when kind = 'role' then 'the worker loses these privileges: use another login role for work that needs them'
    when kind = 'rule' then 'statements that rely on the rule write to the table itself'
    when kind in ('whole', 'foreign', 'detaching') then 'queries on the parent no longer return the rows of that table'
    when kind = 'subscription' then 'replication stops for every table of the subscription'
  end as consequence
from (
select 'unguarded' as kind, case when e.there then format('%I.%I is not guarded for %s', w.nspname, w.relname, k.resource)
    else format('there is no table %I.%I', w.nspname, w.relname) end as door, 'open' as state,
  case when e.there and w.key_column is not null
      then format('select fenceline.guard_keys(%L, %L, %L)', format('%I.%I', w.nspname, w.relname), k.resource, w.key_column)
    when e.there then format('select fenceline.guard(%L, %L)', format('%I.%I', w.nspname, w.relname), k.resource)
    else '-- create it, or correct its schema and its name' end as "closeWith"
  from wanted w cross join k cross join lateral (select exists (select from pg_class c
    join pg_namespace n on n.oid = c.relnamespace where (n.nspname, c.relname) = (w.nspname, w.relname)) as there) e
  where not exists (select from own o where o.there and o.named = o.relid
    and (parse_ident(o.name))[1] = w.nspname and (parse_ident(o.name))[2] = w.relname)
union all
select 'swapped', format(case when o.named is not null then 'another table took the name of %s, which is guarded'
    when o.there then 'the guarded table %s was renamed' else '%s, which was guarded, was dropped' end, o.name), 'open',
  case when o.named is not null then format('select fenceline.guard(%L, %L)', o.name, o.resource)
    when o.there then format('select fenceline.guard(%s::regclass, %L)', o.relid, o.resource)
    else format('select fenceline.unguard(%s::regclass)', o.relid) end
  from own o where o.named is distinct from o.relid
union all
select 'trigger', format('%s: trigger %s is %s', p.called, d.name, d.problem), 'open',
  format('select fenceline.guard(%L, %L)', own.name, own.resource)
  from own cross join lateral :trigger_changes d join part p on (p.root, p.oid) = (own.relid, d.relid)
  where d.problem <> 'unexpected'
union all
select 'detaching', format('%s is partly detached: its rows have left %s', p.called, p.name), 'open',
  format('do %L', format('begin perform fenceline.unguard(%L); alter table %s detach partition %s finalize; perform fenceline.%s; end',
    p.name, w.called, p.called, (select format(case when c is null then 'guard(%L, %L)' else 'guard_keys(%L, %L, %L)' end, p.name, p.resource, c)
      from fenceline.guarded g, jsonb_extract_path_text(to_jsonb(g), 'key_column') c where g.relid = p.root)))
  from part p join pg_inherits i on i.inhrelid = p.oid and i.inhdetachpending join part w on w.oid = i.inhparent
union all
select 'whole', format('%s is a partition or child of %I.%I: writes through that parent are not checked', p.called, n.nspname, w.relname), 'open',
  case when w.relkind = 'p' then format('alter table %I.%I detach partition %s', n.nspname, w.relname, p.called)
    else format('alter table %s no inherit %I.%I', p.called, n.nspname, w.relname) end
  from part p join pg_inherits i on i.inhrelid = p.oid
    join pg_class w on w.oid = i.inhparent join pg_namespace n on n.oid = w.relnamespace
  where not exists (select from member m where m.root = p.root and m.oid = i.inhparent)
union all
select 'foreign', format('%s, a partition or child of %s, is a foreign table: its rows can be changed on the remote server', p.called, p.name), 'open',
  format('alter table %s detach partition %s', p.name, p.called)
  from part p where p.relkind = 'f'
union all
select 'rule', format('rule %s on %s rewrites write statements', r.rulename, p.called), 'open',
  format('drop rule %I on %s', r.rulename, p.called)
  from part p join pg_rewrite r on r.ev_class = p.oid where r.ev_type <> '1'
union all
select 'subscription', format('a subscription applies rows to %s: unless its owner is exempt, the guard rejects them, so replication retries indefinitely', p.called), 'warning',
  format('alter subscription %I disable', s.subname)
  from part p join pg_subscription_rel sr on sr.srrelid = p.oid join pg_subscription s on s.oid = sr.srsubid
union all
select 'subscription', format('the subscription %I can overwrite the high-water marks with those of another server', s.subname), 'open',
  format('alter subscription %I disable', s.subname)
  from pg_subscription_rel sr join pg_subscription s on s.oid = sr.srsubid join pg_class c on c.oid = sr.srrelid
  where s.subenabled and c.relnamespace = 'fenceline'::regnamespace and c.relname in ('mark', 'key_mark')
  group by s.subname
union all
select 'probe', format('the probe lacks privileges on %s', o.name), 'warning', concat_ws('; ',
    case when not has_schema_privilege('fenceline_prober', o.schema_id, 'USAGE')
      then format('grant usage on schema %I to fenceline_prober', o.nspname) end,
    case when not has_table_privilege('fenceline_prober', o.relid, 'UPDATE')
      then format('select fenceline.guard(%L, %L)', o.name, o.resource) end)
  from own o where o.there and not (has_schema_privilege('fenceline_prober', o.schema_id, 'USAGE')
    and has_table_privilege('fenceline_prober', o.relid, 'UPDATE'))
union all
select 'issuer', format('no controller has issued tokens for %s: a token stays valid until a write uses a higher one, and restores are not detected', k.resource),
  'warning', '-- declare a FencedResource with this database'
  from k where k.issuer is null
union all
select 'trust', format('any role with fenceline_worker can raise the high-water mark of %s and lock out its holder', k.resource), 'warning',
  format('select fenceline.configure(%L, %L, %L)', k.resource, k.mode, 'OnGrant')
  from k where k.issuer is not null and k.advance = 'OnFirstWrite' and (select count(*) from worker) > 1
    union all 
select 'role', format('worker %s is a superuser and can disable the guard', w.called), 'open', format('alter role %s nosuperuser', w.called)
  from worker w where w.rolsuper
union all
-- No finding hides another, so one round of fixes is enough.
select 'owner', format('worker %s can act as the owner of %s', w.called, p.called), 'open',
  coalesce(a.cut, format('alter table %s owner to current_user; grant select, insert, update, delete, truncate, references on %1$s to %s', p.called, w.called) ||
    coalesce((select string_agg(format('; grant usage, select on sequence %s.%I to %s', q.relnamespace::regnamespace, q.relname, w.called), '')
      from pg_depend d join pg_class q on q.oid = d.objid and q.relkind = 'S'
      where d.classid = 'pg_class'::regclass and d.refclassid = 'pg_class'::regclass and d.refobjid = p.oid and d.deptype in ('a', 'i')), ''))
  from worker w join reach a on a.worker = w.oid join part p on p.relowner = a.role
union all
select 'owner', format('worker %s can act as the owner of schema %s, and drop %s', w.called, o.nspname, o.name), 'open',
    coalesce(a.cut, format('alter schema %I owner to current_user; grant usage, create on schema %1$I to %s', o.nspname, w.called))
  from worker w join reach a on a.worker = w.oid join own o on o.there and o.nspowner = a.role
union all
select 'owner', format('worker %s can create triggers on %s', w.called, p.called), 'open',
    format('revoke trigger on %s from %s', p.called, string_agg(distinct g.called, ', '))
  from worker w join grantee g on g.worker = w.oid cross join part p join pg_class c on c.oid = p.oid
    join aclexplode(c.relacl) x on x.grantee = g.role and x.privilege_type = 'TRIGGER' and x.grantee <> c.relowner
  group by w.called, p.called
union all
select 'role', format('worker %s can act as %s', w.called, r.rolname), 'open',
    coalesce(a.cut, format('revoke %I from %s; grant fenceline_worker to %2$s', r.rolname, w.called))
  from worker w join reach a on a.worker = w.oid join powerful r on r.oid = a.role and r.oid <> w.oid
union all
select 'role', format('worker %s can grant itself other roles', w.called), 'open', format('alter role %s nocreaterole', w.called)
  from worker w join pg_roles r on r.oid = w.oid
  where r.rolcreaterole and current_setting('server_version_num')::integer < 160000
union all
-- Since PostgreSQL 16, an ADMIN-only member can grant itself the role.
select distinct 'role', format('worker %s can grant itself %s', w.called, r.rolname), 'open', coalesce(a.cut, 'revoke admin option for ' || m.called)
  from worker w join reach a on a.worker = w.oid join membership m on m.member = a.role and m.admin_option join pg_roles r on r.oid = m.roleid
  where not w.rolsuper and not exists (select from reach x where x.worker = w.oid and x.role = r.oid)
    and (r.oid in (select x.oid from powerful x) or exists (select from part p where p.relowner = r.oid) or exists (select from own o where o.nspowner = r.oid))
union all
select 'role', format('worker %s may run fenceline.%s', w.called, p.proname), 'open',
  format('revoke execute on function %s from %s', p.oid::regprocedure, string_agg(distinct g.called, ', '))
  from worker w join grantee g on g.worker = w.oid join pg_proc p on p.pronamespace = 'fenceline'::regnamespace
    join aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) x on x.grantee = g.role
  where p.proname in ('advance', 'reopen', 'guard', 'unguard', 'configure', 'configure_policy', 'register', 'unregister', 'take_over',
      'advance_key', 'reopen_keys', 'remove_keys', 'guard_keys', 'set_key_column')
  group by w.called, p.oid, p.proname
union all
select 'role', format('worker %s can access the guard''s internal tables', w.called), 'open',
    format('revoke all on all tables in schema fenceline from %s', string_agg(distinct g.called, ', '))
  from worker w join grantee g on g.worker = w.oid join pg_class c on c.relnamespace = 'fenceline'::regnamespace and c.relkind = 'r'
    cross join lateral (select c.relacl as acl, true as secret
      union all select a.attacl, a.attname in ('secret', 'proof') from pg_attribute a where a.attrelid = c.oid) l
    join aclexplode(l.acl) x on x.grantee = g.role
  where x.privilege_type in ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE', 'TRIGGER') or x.privilege_type = 'SELECT' and c.relname = 'mark' and l.secret
  group by w.called
union all
select 'function', format(case when f.changed then 'functions of the schema fenceline are missing or modified: %s'
    else 'functions of the schema fenceline have an unexpected owner or EXECUTE privileges: %s' end, string_agg(f.name, ', ' order by f.name)), 'open', '-- run fenceline guard install'
  from (:changed_functions) f group by f.changed
union all
select 'rights', 'privileges on the guard''s schema or tables are missing, so valid writes can fail', 'open', '-- run fenceline guard install'
  where not (has_schema_privilege('fenceline_owner', 'fenceline', 'USAGE') and has_schema_privilege('fenceline_worker', 'fenceline', 'USAGE')
    and has_schema_privilege('fenceline_issuer', 'fenceline', 'USAGE') and has_table_privilege('fenceline_issuer', 'fenceline.guarded', 'SELECT')
    and has_table_privilege('fenceline_issuer', to_regclass('fenceline.policy')::oid, 'SELECT') is not false
    and not exists (select from pg_class c where c.relnamespace = 'fenceline'::regnamespace and c.relkind = 'r' and not has_table_privilege('fenceline_owner', c.oid, 'UPDATE')))
union all
select 'version', format('the schema fenceline is at version %s, and version %s is available', v.here, :latest), 'warning',
  '-- run fenceline guard install'
  from (select :version_here as here) v where v.here < :latest
union all
select 'version', format('the schema fenceline is at version %s, which is newer than this release: its functions were not verified', v.newer),
  'warning', '-- use the Fenceline release that installed it'
  from (select :newer_here as newer) v where v.newer is not null
union all
select 'ddl', 'the owners of guarded tables can temporarily disable the guard or rewrite rows', 'warning',
  '-- run fenceline guard install --ddl-guard as a superuser, or as the main user if your service lets it create event triggers'
  where (select count(*) from ddl_guard) < 3
union all
select distinct 'ddl', format('the DDL guard runs as %I, which cannot add triggers to a new partition or a replacement of %s', d.rolname, o.name),
  'warning', case when not pg_has_role(d.oid, o.relowner, 'USAGE') then format('grant %s to %I', o.relowner::regrole, d.rolname)
    else format('grant usage on schema %I to %I', o.nspname, d.rolname) end
  from ddl_guard d join own o on o.there
  where not (pg_has_role(d.oid, o.relowner, 'USAGE') and has_schema_privilege(d.oid, o.schema_id, 'USAGE'))
union all
select 'backup', format('pg_dump fails for the database owner %s, which cannot read the schema fenceline', d.datdba::regrole), 'warning',
  case when d.datdba in (select g.oid from granted g union select a.role from acts a) then '-- run pg_dump as a separate role that has pg_read_all_data'
    else '-- run fenceline guard install' end
  from pg_database d where d.datname = current_database() and exists (select from pg_class c
    where c.relnamespace = 'fenceline'::regnamespace and c.relkind in ('r', 'S') and not has_table_privilege(d.datdba, c.oid, 'SELECT'))
union all
select 'evict', 'sessions that block an ownership transfer cannot be terminated', 'warning', 'grant pg_signal_backend to fenceline_owner'
  where not pg_has_role('fenceline_owner', 'pg_signal_backend', 'USAGE')
union all
select 'prepared', 'a prepared transaction can block an ownership transfer indefinitely', 'warning', 'alter system set max_prepared_transactions = 0'
  where current_setting('max_prepared_transactions')::integer > 0
union all
select 'storage', name || ' is off: a host crash can corrupt the high-water marks', 'warning', format('alter system set %I = on', name)
  from unnest(array['fsync', 'full_page_writes']) name where current_setting(name) = 'off') found
    order by state, array_position(string_to_array(:'kinds', ' '), kind), door
