/** Renders the guard installation as a script that a database administrator can review and run with psql. */
import { skipDdlGuard } from "../../../postgres/schema/ddl-guard.ts";
import { installation } from "../../../postgres/schema.ts";
import {
  configure,
  guardTable,
  registerTable,
  type GuardedTable,
  tableText,
} from "../../../postgres/statements/guard.ts";
import { policyFlags } from "../../../boundary/postgres/policy.ts";
import {
  configurePolicy,
  configureTransactions,
  type GuardPolicyChange,
} from "../../../postgres/statements/policy.ts";
import { printable } from "../../output/text.ts";

/** Describes what a guarded table does, as the predicate of a sentence. */
export const describeGuard = (
  resource: string,
  { roles = [], enforcement }: GuardPolicyChange,
  keyColumn?: string | null,
): string =>
  `${enforcement === "Audit" ? "accepts and records" : "rejects"} every write${roles.length === 0 ? "" : ` by ${roles.join(", ")}`} without the token of ${resource}${keyColumn ? ` for the key in ${keyColumn}` : ""}`;

/** Describes what fenced transactions do, as a sentence. */
export const describeTransactions = (resource: string, roles: readonly string[]): string =>
  `a transaction of ${roles.join(" or ")} that presents a stale token of ${resource} is rejected, whatever tables it writes`;

export interface PlannedGuard extends GuardPolicyChange {
  resource: string;
  tables: readonly GuardedTable[];
  mode?: "Hold" | "Once";
  advance?: "OnGrant" | "OnFirstWrite";
}

/** Formats text as an SQL comment. */
const comment = (text: string): string =>
  text
    .trim()
    .split("\n")
    .map((line) => `-- ${line.trim()}`.trimEnd())
    .join("\n");

const head = comment(`
Fenceline: installs a guard that rejects writes without the current holder's fencing token.
Run it as a superuser, or as a role with CREATEROLE that has CREATE on this database and owns the tables:
psql -v ON_ERROR_STOP=1 -f this-file
The script is one transaction. It creates the following (undo with fenceline guard remove --all):
- seven roles that cannot log in, fenceline_owner to fenceline_prober
- the schema fenceline, with its tables and functions; the database owner may read it, for pg_dump
- triggers on each guarded table; the UPDATE privilege on it for fenceline_prober, which the probe needs
- if this role may create them, three event triggers that reject DDL that would bypass the guard; it then owns the schema
Nothing else changes.`);

const transactionsHead = comment(`
Fenceline: installs fenced transactions, which are rejected if they present a stale fencing token.
Run it as a superuser, or as a role with CREATEROLE that has CREATE on this database:
psql -v ON_ERROR_STOP=1 -f this-file
The script is one transaction. It creates the following (undo with fenceline guard remove --all):
- seven roles that cannot log in, fenceline_owner to fenceline_prober
- the schema fenceline, with its tables and functions; the database owner may read it, for pg_dump
- the privileges with which the transaction roles present the tokens of this resource
Nothing else changes.`);

const issuerRole = comment(`
After installation, grant this role to a separate login role:
grant fenceline_issuer to <controller role>;   -- raises the high-water mark`);

const roles = comment(`
After installation, grant each of these roles to a separate login role:
grant fenceline_issuer to <controller role>;   -- raises the high-water mark
grant fenceline_worker to <worker role>;       -- calls fenceline.enter before it writes
grant fenceline_migrator to <migration role>;  -- changes guarded tables without a token
grant pg_read_all_data to <backup role>;       -- needed for pg_dump, except by the database owner
The owner of a guarded table can disable the guard, so tables should be owned by a NOLOGIN role.`);

const workers = ({ resource, tables }: PlannedGuard): string =>
  comment(`
A worker then writes in a transaction that begins with
select fenceline.enter${tables[0]?.keyColumn ? "_key" : ""}('${resource.replaceAll("'", "''")}', ${tables[0]?.keyColumn ? "<its key>, " : ""}<its token>);
To remove a guard, run: fenceline guard remove`);

export const guardSql = (guard: PlannedGuard | undefined): string => {
  const statements = installation().map((statement) => statement.trim().replace(/;$/, ""));
  const isTableless = guard?.tables.length === 0;
  const parts = [
    isTableless ? transactionsHead : head,
    "begin;",
    ...(isTableless ? [`${skipDdlGuard};`] : []),
    "-- 1. Roles, and the schema fenceline",
    ...statements.map((text) => `${text};`),
  ];
  if (guard !== undefined) {
    const { resource, tables, transactionRoles = [], mode = "Hold", advance = "OnGrant" } = guard;
    parts.push(
      ...tables.map((table) => `${registerTable(table, resource).text};`),
      ...(transactionRoles.length === 0
        ? []
        : [
            printable(`-- ${describeTransactions(resource, transactionRoles)}`),
            `${configureTransactions(resource, transactionRoles).text};`,
          ]),
      `${configure(resource, mode, advance).text};`,
      ...(policyFlags({ ...guard, transactionRoles: [] }).length > 0
        ? [`${configurePolicy(resource, guard).text};`]
        : []),
      ...tables.flatMap((table, index) => [
        printable(`-- ${index + 2}. ${tableText(table)} ${describeGuard(resource, guard, table.keyColumn)}`),
        `${guardTable(table, resource).text};`,
      ]),
    );
  }
  parts.push("commit;", isTableless ? issuerRole : roles);
  if (guard !== undefined) parts.push(workers(guard));
  return `${parts.join("\n\n")}\n`;
};
