revoke all on function fenceline.gate, fenceline.database_id, fenceline.fences_role, fenceline.exempt, fenceline.writers,
  fenceline.auditing, fenceline.audit_counter, fenceline.audit_write, fenceline.audit_report, fenceline.audit_reset,
  fenceline.configure_policy, fenceline.startup_tokens, fenceline.connection_entries, fenceline.enter_connection,
  fenceline.admit, fenceline.enter_audited, fenceline.judge_write, fenceline.expected_triggers, fenceline.enforce from public;
grant execute on function fenceline.enforce(text) to fenceline_issuer;
grant execute on function fenceline.configure_policy(text, boolean, text[], text), fenceline.audit_reset(text), fenceline.admit()
  to fenceline_admin;
grant execute on function fenceline.gate(text), fenceline.writers(text), fenceline.audit_report(text),
  fenceline.expected_triggers(oid, text) to fenceline_reader, fenceline_issuer, fenceline_admin;
grant select on fenceline.policy to fenceline_reader, fenceline_issuer, fenceline_admin
