/** Renders the database side of `fenceline init`. Every script can be applied again, and in any order with others. */
import {
  copyPoliciesScript,
  copyRoleScript,
  policyLocks,
  selectRoleCopy,
} from "../../../postgres/statements/copy-role.ts";
import { createLogins, grantConnect, grantTo } from "../../../postgres/statements/create-login.ts";
import { configure, guardTable, registerTable } from "../../../postgres/statements/guard.ts";
import { configurePolicy } from "../../../postgres/statements/policy.ts";
import {
  addTransactionRoles,
  beginSetup,
  branch,
  checkOtherWorkers,
  isGuarded,
  joinGuard,
  lockChangedTables,
  schemaScript,
  toScript,
  toSilentScript,
} from "../../../postgres/statements/setup-script.ts";
import type { InitPlan } from "./plan.ts";

const section = (title: string, script: string): string => (script === "" ? "" : `\n-- ${title}\n${script}`);

const renderTables = (plan: InitPlan, workerRole: string): string => {
  const { resource, tables, migrationRole, copy, connectionTokens, enforcement } = plan;
  const policy = { connectionTokens, roles: plan.allRoles ? [] : [workerRole], enforcement };
  // The inner query returns no row for a table that is registered already.
  const register = toSilentScript(
    tables.map((table) => `select count(*) from (${registerTable(table, resource).text}) added`),
  );
  // `configure` waits for the holder of a live resource, which fenced transactions have configured already.
  const settings = [
    ...(plan.transactionRoles.length > 0 ? [] : [configure(resource, "Hold", "OnGrant")]),
    configurePolicy(resource, policy),
  ];
  return [
    section(
      "The workload writes with its token.",
      toScript(["grant fenceline_worker", ...plan.grants].map((grant) => grantTo(grant, workerRole))),
    ),
    section(
      "Migrations change guarded tables without a token, in every database of this server.",
      toScript(migrationRole === undefined ? [] : [grantTo("grant fenceline_migrator", migrationRole)]),
    ),
    section(
      "The workload behaves like the source role.",
      copy === undefined ? "" : toScript([selectRoleCopy(copy), copyRoleScript()]),
    ),
    section(
      "The resource and its settings.",
      branch(
        `not ${isGuarded(resource)}`,
        register + toSilentScript(settings.map(({ text }) => text)),
        register + toScript([joinGuard(resource, workerRole, policy)]),
      ),
    ),
    section("The workers of other resources stay fenced.", toScript([checkOtherWorkers(migrationRole)])),
    section(
      "The triggers. Short lock waits let queued writers pass between attempts.",
      toScript(lockChangedTables(resource, tables, copy === undefined ? [] : [policyLocks])) +
        toSilentScript(tables.map((table) => guardTable(table, resource).text)) +
        toScript(copy === undefined ? [] : [copyPoliciesScript]),
    ),
  ].join("");
};

const renderGuardSql = (plan: InitPlan): string => {
  const { resource, database, issuerRole, workerRole, transactionRoles } = plan;
  const logins = [plan.issuer, plan.worker].filter((login) => login !== undefined);
  // A reused controller login can be from another database.
  const connecting = new Set([issuerRole, ...logins.map(({ role }) => role)]);
  return [
    section("The new login roles.", toScript(logins.length === 0 ? [] : [createLogins(logins, resource)])),
    section("Access to the database.", toScript([...connecting].map((role) => grantConnect(database, role)))),
    section(
      "The controller records each new token.",
      toScript([grantTo("grant fenceline_issuer", issuerRole)]),
    ),
    section(
      "The application presents the tokens of this resource, and of no other.",
      toScript(transactionRoles.length === 0 ? [] : [addTransactionRoles(resource, transactionRoles)]),
    ),
    workerRole === undefined ? "" : renderTables(plan, workerRole),
  ].join("");
};

const transaction = (purpose: string, script: string): string => `-- ${purpose}
-- Run it with psql, as a superuser or as the owner of the tables with CREATEROLE. It can be run again.
\\set ON_ERROR_STOP on
set client_encoding = 'UTF8';
${beginSetup}${script}commit;
`;

/** The scripts by file name. `setup.sql` repeats the others, because psql cannot find included files when it is piped. */
export const renderScripts = (plan: InitPlan) => {
  const schema = section(
    "The roles and schema of the guard, if the database lacks them.",
    schemaScript(plan.transactionRoles.length > 0),
  );
  const guard = renderGuardSql(plan);
  return {
    "setup.sql": transaction(
      "The statements of schema.sql and guard.sql in one transaction. Review those files.",
      schema + guard,
    ),
    "schema.sql": transaction(
      "Installs the schema fenceline. This file is the same for every database.",
      schema,
    ),
    "guard.sql": transaction(
      `${plan.tables.length > 0 ? "Guards the tables" : "Fences the transactions"} of ${plan.resource}, after schema.sql. Editing this file does not change setup.sql.`,
      guard,
    ),
  };
};
