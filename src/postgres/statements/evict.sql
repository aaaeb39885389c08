-- Terminates sessions that block this database role's waiting advance of a resource.

select e.blocker as pid, e.prepared, e.ended
from pg_catalog.pg_locks l, fenceline.evict(l.pid) e
where l.locktype = 'advisory' and l.classid = :gate_class and l.objsubid = 2 and l.mode = 'ExclusiveLock'
  and l.objid = (coalesce(:gate, pg_catalog.hashtext(:'resource'))::bigint & 4294967295)::oid
  and l.database = (select d.oid from pg_catalog.pg_database d where d.datname = pg_catalog.current_database())
