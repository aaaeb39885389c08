/** The parts of the script of `fenceline init` that depend on the state of the database when it runs. */
import { lockTablesScript } from "../locks.ts";
import { detachedPartitions } from "../schema/catalog-queries.ts";
import { skipDdlGuard } from "../schema/ddl-guard.ts";
import { migrations } from "../migrations.ts";
import { advisoryGateClass } from "../schema/fragments.ts";
import { installedVersionSql } from "../schema/functions.ts";
import { tablePrivileges } from "../schema/table-privileges.ts";
import { installationSteps } from "../schema.ts";
import { fill, sql } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";
import { roleMarker } from "./create-login.ts";
import { type TableName, tableText } from "./guard.ts";
import { type GuardPolicy, policySchemaVersion, transactionsSchemaVersion } from "./policy.ts";

/** The oldest schema with every function that the script calls. */
export const minSchemaVersion = (hasTransactions: boolean): number =>
  hasTransactions ? transactionsSchemaVersion : policySchemaVersion;

export const toScript = (statements: readonly string[]): string =>
  statements.map((text) => `${text.trim()};\n`).join("");

/** Runs queries that return one row, without printing it. */
export const toSilentScript = (queries: readonly string[]): string =>
  queries.map((text) => `${text.trim()} \\gset fenceline_\n`).join("");

/** A psql conditional. `condition` is an SQL expression. */
export const branch = (condition: string, script: string, otherwise?: string): string =>
  `select ${condition} as fenceline_condition \\gset\n\\if :fenceline_condition\n${script}${otherwise === undefined ? "" : `\\else\n${otherwise}`}\\endif\n`;

/** Waits for other scripts and installations. */
export const beginSetup = toScript([
  "begin isolation level read committed",
  "set local client_min_messages = warning",
  "set local jit = off",
  `do $do$ begin perform pg_advisory_xact_lock(${advisoryGateClass}, 0); end $do$`,
]);

const registryLocks = `select c.oid, 'access exclusive' from pg_class c
    where c.relnamespace = 'fenceline'::regnamespace and c.relname in ('guarded', 'key_mark', 'mark', 'policy') and pg_has_role(c.relowner, 'USAGE')`;

/** Splits SQL at the semicolons outside comments and quotes. Comments stay with the statement after them. */
const splitStatements = (text: string): string[] =>
  (text.match(/(?:--.*|(\$\w*\$)[^]*?\1|'[^']*'|[^;])+/g) ?? []).map((statement) => statement.trim());

/** The object that a statement defines, if a later one can replace the definition. */
const definedObject = (statement: string): string | undefined =>
  /^(?:create (?:or replace )?(?=function)|comment on )(\w+ [\w.]+)/m.exec(statement)?.[1];

const setsPrivileges = (statement: string): boolean =>
  /^(?:--.*\n)*(?:grant |revoke |alter function |do [^]*'revoke )/.test(statement);

/**
 * The migrations without the definitions that later ones replace. Each keeps its changes to tables and its checksum, so
 * an older schema is upgraded too. Privileges come last, because only then does every function exist.
 */
const migrationScript = (versions: ReturnType<typeof installationSteps>["versions"]): string => {
  const all = versions.flatMap(({ statements }, index) =>
    statements.flatMap(splitStatements).map((text) => ({ index, text, object: definedObject(text) })),
  );
  const current = all.filter(
    (one) => one.object === undefined || one === all.findLast(({ object }) => object === one.object),
  );
  const ifPending = (version: number, privileges: boolean) => {
    const own = current.filter(({ index, text }) => index === version && setsPrivileges(text) === privileges);
    return `\\if :fenceline_pending_${version + 1}\n${toScript(own.map(({ text }) => text))}\\endif\n`;
  };
  return [
    "-- A function can refer to one that is defined below it.\nset local check_function_bodies = off;\n",
    toSilentScript(versions.map(({ applied }, index) => `select not ${applied} as pending_${index + 1}`)),
    ...[false, true].flatMap((privileges) => versions.map((_, index) => ifPending(index, privileges))),
  ].join("");
};

/**
 * Installs the schema, or upgrades one that is too old for the script. Any other schema stays unchanged. Fenced
 * transactions get no DDL guard, because it would reject some of the application's migrations.
 */
export const schemaScript = (hasTransactions: boolean): string => {
  const { prepare, createMigrationTable, versions, finish } = installationSteps();
  const script = [
    "select to_regnamespace('fenceline') is not null as fenceline_upgrade \\gset\n",
    toScript([...prepare, ...(hasTransactions ? [skipDdlGuard] : [])]),
    `\\if :fenceline_upgrade\n${toScript([lockTablesScript(registryLocks), sqlFile("statements/setup-upgrade")])}\\endif\n`,
    toScript([createMigrationTable]),
    migrationScript(versions),
    toScript([tablePrivileges, ...finish]),
    "-- An upgrade blocks the holders of other resources, so it does not wait for the rest of setup.sql.\n",
    `\\if :fenceline_upgrade\ncommit;\n${beginSetup}\\endif\n`,
  ];
  return branch(
    `coalesce(${installedVersionSql(migrations)}, 0) < ${minSchemaVersion(hasTransactions)}`,
    script.join(""),
  );
};

export const isGuarded = (resource: string): string =>
  sql`exists (select from fenceline.guarded where resource = ${resource})`;

/** Adds `worker` to the roles of an existing guard, and warns if its policy differs from the given one. */
export const joinGuard = (
  resource: string,
  worker: string,
  policy: Omit<GuardPolicy, "transactionRoles">,
): string =>
  fill(sqlFile("statements/setup-join"), { guard: JSON.stringify({ resource, worker, ...policy }) });

/** Adds transaction roles, and creates the resource if it is new. Runs before its tables are registered. */
export const addTransactionRoles = (resource: string, roles: readonly string[]): string =>
  fill(sqlFile("statements/setup-transactions"), { transactions: JSON.stringify({ resource, roles }) });

/** Fails if another job's worker would become exempt, and warns if it could disable the guard. */
export const checkOtherWorkers = (migrationRole: string | undefined): string =>
  fill(sqlFile("statements/setup-members"), { marker: roleMarker, migrator: migrationRole ?? "" });

/** Locks the tables whose triggers will change, and those of the `others` queries. Names arrive in a setting, because one could end the dollar quote. */
export const lockChangedTables = (
  resource: string,
  tables: readonly TableName[],
  others: readonly string[],
): string[] => [
  sql`set local fenceline.tables = ${JSON.stringify({ resource, tables: tables.map(tableText) })}`,
  lockTablesScript(
    [
      `select t::regclass::oid, 'share row exclusive' from (select current_setting('fenceline.tables')::json as j) s, json_array_elements_text(j -> 'tables') t
    where exists (select from fenceline.trigger_changes(t::regclass, j ->> 'resource'))`,
      `select d.relid, 'access exclusive' from (${detachedPartitions("current_setting('fenceline.tables')::json ->> 'resource'")}) d`,
      ...others,
    ].join("\n    union all "),
  ),
];
