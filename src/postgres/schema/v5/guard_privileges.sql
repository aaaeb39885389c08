revoke all on function fenceline.trigger_changes, fenceline.detached_triggers, fenceline.is_migrator, fenceline.probe_write from public;
grant execute on function fenceline.trigger_changes(oid, text), fenceline.detached_triggers(text) to fenceline_admin
