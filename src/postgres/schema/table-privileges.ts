/**
 * The schema and table privileges that migrations grant, which a dump may omit. If the DDL guard's owner has the schema,
 * the owner of the functions needs them too.
 */
export const tablePrivileges = `revoke all on schema fenceline from public;
revoke all on all tables in schema fenceline from public;
grant usage on schema fenceline to fenceline_admin, fenceline_issuer, fenceline_worker, fenceline_reader;
grant select on fenceline.guarded, fenceline.takeover to fenceline_admin, fenceline_issuer, fenceline_reader;
grant select (resource, id, granted, issuer, mode, advance) on fenceline.mark to fenceline_admin, fenceline_issuer, fenceline_reader;
grant usage, create on schema fenceline to fenceline_owner;
grant select, insert, update, delete on fenceline.guarded to fenceline_owner;
do $do$ begin
  if to_regclass('fenceline.policy') is not null then
    grant select on fenceline.policy to fenceline_reader, fenceline_issuer, fenceline_admin;
  end if;
  if to_regclass('fenceline.transaction_role') is not null then
    grant select on fenceline.transaction_role to fenceline_reader, fenceline_issuer, fenceline_admin;
  end if;
end $do$`;

/** Restores the privileges of transaction roles. It runs as the installing role, which may own the schema. */
export const transactionPrivileges = `do $do$ begin
  if to_regproc('fenceline.grant_transaction_roles') is not null then
    perform fenceline.grant_transaction_roles();
  end if;
end $do$`;
