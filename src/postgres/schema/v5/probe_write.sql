-- One write of the probe. Even a write of zero rows runs a table's statement triggers and plans its row security
-- policies, which may be slow, have side effects or fail for the probe's role. For such a table, this compares the
-- guard's triggers with their definitions and calls their check directly. It does the same if the probe's role lacks
-- a privilege, as after a tool resets the table's grants.

create function fenceline.probe_write(relid oid, resource text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $fn$
begin
  if not exists (select from pg_class c where c.oid = $1 and c.relrowsecurity)
    and not exists (select from pg_trigger t join pg_proc p on p.oid = t.tgfoid
      where t.tgrelid = $1 and t.tgtype & 1 = 0 and t.tgtype & 20 > 0 and t.tgenabled <> 'D'
        and p.pronamespace <> 'fenceline'::regnamespace) then
    begin
      perform fenceline.touch($1);
      return;
    exception when insufficient_privilege then null;
    end;
  end if;
  if not exists (select from fenceline.trigger_changes($1, $2) c where c.relid = $1 and c.problem <> 'unexpected') then
    perform fenceline.judge_write($2, $1);
  end if;
end
$fn$
