-- For each guarded table, lists the login roles that may write to it and those that may present a token.

select g.resource, g.name as relation,
  coalesce(json_agg(r.rolname order by r.rolname) filter (
    where has_table_privilege(r.oid, c.oid, 'insert, update, delete')
      and not (pg_has_role(r.oid, c.relowner, 'USAGE') or pg_has_role(r.oid, c.relowner,
        case when current_setting('server_version_num')::integer >= 160000 then 'SET' else 'MEMBER' end))), '[]') as writers,
  coalesce(json_agg(r.rolname order by r.rolname) filter (
    where has_schema_privilege(r.oid, 'fenceline', 'usage')
      and has_function_privilege(r.oid, 'fenceline.enter(text, bigint)', 'execute')), '[]') as workers
from fenceline.guarded g
  join pg_class c on c.oid = g.relid
  left join pg_roles r on r.rolcanlogin and not r.rolsuper
group by g.resource, g.name
order by g.resource, g.name
