-- The equivalent of `withLocks` for a script. The tables arrive in a setting, because a name could end the dollar quote.

set local fenceline.tables = :'tables';
do $do$
declare
  tables regclass[] := array(select json_array_elements_text(current_setting('fenceline.tables')::json)::regclass);
  busy regclass;
begin
  for attempt in 1..10 loop
    begin
      perform set_config('lock_timeout', (150 * attempt)::text, true);
      foreach busy in array tables loop
        execute format('lock table %s in share row exclusive mode', busy);
        perform set_config('lock_timeout', '100', true);
      end loop;
      return;
    exception when lock_not_available or deadlock_detected then
      tables := busy || array_remove(tables, busy);
      perform pg_sleep(0.2);
    end;
  end loop;
  raise lock_not_available using hint = 'Nothing was changed. Run the script again after that transaction ends.',
    message = format('cannot lock table %s: it is in use by session %s', busy, (select string_agg(distinct l.pid::text, ', ')
      from pg_locks l join pg_database d on d.oid = l.database and d.datname = current_database()
      where l.relation in (select m.relid from fenceline.members(busy) m) and l.granted and l.mode not in ('AccessShareLock', 'RowShareLock')));
end
$do$
