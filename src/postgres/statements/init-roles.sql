-- Lists the login roles that `fenceline init` created for this database. It needs no schema fenceline.
--
-- Version 0.1.0 left no comment, so the query also lists the roles that look like its own: direct members of
-- fenceline_issuer or fenceline_worker with their own CONNECT privilege.

select r.rolname as role,
  case when m.is_marked then split_part(c.comment, ' ', 6) end as resource,
  coalesce(pg_has_role(r.oid, to_regrole('fenceline_issuer')::oid, 'USAGE'), false) as "isIssuer",
  array(select distinct convert_from(substring(t.tgargs for length(t.tgargs) - 1), getdatabaseencoding()) from pg_trigger t
    where t.tgname = 'fenceline_statement' and t.tgnargs = 1 and t.tgtype <> 32
      and (has_any_column_privilege(r.oid, t.tgrelid, 'INSERT, UPDATE') or has_table_privilege(r.oid, t.tgrelid, 'DELETE, TRUNCATE'))) as writes,
  exists (select from pg_shdepend o where o.refclassid = 'pg_authid'::regclass and o.refobjid = r.oid and o.deptype = 'o'
    and o.classid <> 'pg_default_acl'::regclass) as "ownsObjects",
  pg_has_role(r.oid, 'USAGE') as "isUsable"
from pg_roles r
  cross join lateral (select coalesce(shobj_description(r.oid, 'pg_authid'), '') as comment) c
  cross join lateral (select starts_with(c.comment, 'Created by fenceline init for ')
    and starts_with(reverse(c.comment), reverse(' in database ' || current_database())) as is_marked) m
where m.is_marked or r.rolcanlogin and not r.rolsuper and r.rolname <> session_user and c.comment = ''
  and exists (select from pg_auth_members a where a.member = r.oid
    and a.roleid in (to_regrole('fenceline_issuer')::oid, to_regrole('fenceline_worker')::oid))
  and exists (select from pg_database d, aclexplode(d.datacl) a
    where d.datname = current_database() and a.grantee = r.oid and a.grantee <> d.datdba and a.privilege_type = 'CONNECT')
order by r.rolname
