-- The equivalent of `withLocks` for a script. `locks` is a query for tables and their lock modes.

do $do$
declare
  modes jsonb := (select jsonb_object_agg(l.relid, l.mode) from (select relid::oid, min(mode) as mode from (:locks) x (relid, mode) group by 1) l);
  tables regclass[] := array(select jsonb_object_keys(modes)::oid);
  busy regclass;
  builder integer;
  -- A build that starts to wait for this block must not check for a deadlock before the wait has ended.
  max_wait integer := (select least(s.setting::integer, 1000) * 1.5 from pg_settings s where s.name = 'deadlock_timeout');
begin
  for attempt in 1..10 loop
    begin
      perform set_config('lock_timeout', least(150 * attempt, max_wait)::text, true);
      foreach busy in array tables loop
        -- A lock request would deadlock with a concurrent index build that waits for this transaction.
        builder := (:waiting_builds limit 1);
        if builder is not null then
          raise object_in_use using hint = 'No table was changed. Run the script again after that statement ends.',
            message = format('cannot lock table %s: session %s is running a statement such as CREATE INDEX CONCURRENTLY', busy, builder);
        end if;
        execute format('lock table %s in %s mode', busy, modes ->> busy::oid::text);
        perform set_config('lock_timeout', '100', true);
      end loop;
      return;
    exception when lock_not_available or deadlock_detected then
      tables := busy || array_remove(tables, busy);
      perform pg_sleep(0.2);
    end;
  end loop;
  raise lock_not_available using hint = 'No table was changed. Run the script again after that transaction ends.',
    message = format('cannot lock table %s: it is in use by session %s', busy, (select string_agg(distinct l.pid::text, ', ')
      from pg_locks l join pg_database d on d.oid = l.database and d.datname = current_database()
      where l.relation in (select m.relid from fenceline.members(busy) m) and l.granted and l.pid <> pg_backend_pid()
        and (modes ->> busy::oid::text = 'access exclusive' or l.mode not in ('AccessShareLock', 'RowShareLock'))));
end
$do$
