revoke all on fenceline.transaction_role from public;
grant select on fenceline.transaction_role to fenceline_reader, fenceline_issuer, fenceline_admin;
revoke all on function fenceline.check_access, fenceline.grant_transaction_roles, fenceline.configure_transactions,
  fenceline.audits_tokens, fenceline.warn_if_exempt, fenceline.probe_enter from public;
grant execute on function fenceline.probe_enter(text) to fenceline_issuer, fenceline_admin
