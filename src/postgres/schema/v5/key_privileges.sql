revoke all on fenceline.key_mark, fenceline.key_floor from public;
revoke all on function fenceline.key_closing, fenceline.key_state, fenceline.key_marks, fenceline.begin_key_change,
  fenceline.advance_key, fenceline.remove_keys, fenceline.reopen_keys, fenceline.evict_key, fenceline.key_claim_prefix,
  fenceline.claimed_token, fenceline.check_key, fenceline.refuse_key, fenceline.enter_key, fenceline.enter_key_slowly,
  fenceline.enter_connection_keys, fenceline.admit_keys, fenceline.judge_key_slowly, fenceline.judge_truncate,
  fenceline.check_key_column, fenceline.set_key_column, fenceline.guard_keys, fenceline.probe_keys, fenceline.require_key,
  fenceline.in_scope from public;
grant execute on function fenceline.enter_key(text, text, bigint) to fenceline_worker;
grant execute on function fenceline.advance_key(text, text, bigint, text, text), fenceline.remove_keys(text, jsonb, bigint, text),
  fenceline.reopen_keys(text, bigint, jsonb, text, text), fenceline.evict_key(text, text) to fenceline_issuer;
grant execute on function fenceline.key_state(text), fenceline.key_marks(text) to fenceline_reader, fenceline_issuer, fenceline_admin;
grant execute on function fenceline.guard_keys(regclass, text, name), fenceline.set_key_column(regclass, name),
  fenceline.check_key_column(regclass, name), fenceline.admit_keys(), fenceline.judge_truncate() to fenceline_admin;
-- A trigger condition is evaluated with the writer's privileges.
grant execute on function fenceline.judge_key(text, oid, text, text) to public
