-- Terminates the sessions that hold a key's gate while an advance of the caller's own role waits for it. Prepared
-- transactions (pid 0) and superuser sessions are reported, but cannot be ended.

create function fenceline.evict_key(resource text, key text) returns table (pid integer, prepared text, ended boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $fn$
#variable_conflict use_column
declare
  blocker record;
begin
  for blocker in
    with locks as materialized (select * from pg_locks),
    gate as (
      select l.pid, l.granted, l.virtualtransaction, (l.mode = 'ExclusiveLock' and a.usename = session_user) is true as advancing
      from fenceline.key_mark k
        join locks l on l.locktype = 'advisory' and l.classid = 1179534158 and l.objid = k.gate::oid and l.objsubid = 2
        join pg_database d on d.oid = l.database and d.datname = current_database()
        left join pg_stat_activity a on a.pid = l.pid
      where k.resource = $1 and k.key = $2
    )
    select distinct g.pid, (select min(x.gid) from locks t join pg_prepared_xacts x on x.transaction = t.transactionid
        where t.pid is null and t.virtualtransaction = g.virtualtransaction) as gid
      from gate g where g.granted and not g.advancing and exists (select from gate w where w.advancing and not w.granted)
  loop
    pid := coalesce(blocker.pid, 0);
    prepared := blocker.gid;
    begin
      ended := pg_terminate_backend(blocker.pid) is true;
    exception when insufficient_privilege then
      ended := false;
    end;
    return next;
  end loop;
end
$fn$
