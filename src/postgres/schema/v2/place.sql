-- Managed servers may restrict some of these functions, or their current settings may make them unavailable. A dash
-- replaces each missing value, and the rest still detects copies and restarts. If a value becomes available later, the
-- identity changes and the boundary closes until the controller reopens it.

create or replace function fenceline.place() returns text
language plpgsql volatile set search_path = pg_catalog, pg_temp as $fn$
declare
  system text := '-';
  timeline text := '-';
begin
  begin
    system := (select s.system_identifier from pg_control_system() s);
  exception when insufficient_privilege or feature_not_supported or undefined_function or object_not_in_prerequisite_state then null;
  end;
  begin
    timeline := substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8);
  exception when insufficient_privilege or feature_not_supported or undefined_function or object_not_in_prerequisite_state then
    if pg_is_in_recovery() then
      raise;
    end if;
  end;
  return concat_ws('.', system, timeline, (select d.oid from pg_database d where d.datname = current_database()));
end
$fn$
