/** `fenceline guard`: plans, installs and removes the guard in a PostgreSQL database. */
import { parse, resourceText } from "../../../api/text.ts";
import {
  checkTables,
  guardTables,
  repairAll,
  requireTable,
  unguardTables,
} from "../../../boundary/postgres/install.ts";
import { checkPolicy } from "../../../boundary/postgres/policy.ts";
import type { Database } from "../../../postgres/database.ts";
import { migrations } from "../../../postgres/migrations.ts";
import { AdministratorNeeded, migrate, removeSchema } from "../../../postgres/schema.ts";
import { readSchemaVersion, tableText } from "../../../postgres/statements/guard.ts";
import { initRoles } from "../../../postgres/statements/init-roles.ts";
import { backupRoles } from "../../../postgres/statements/logins.ts";
import { withDatabase } from "../../connect/database.ts";
import type { CliDeps } from "../../deps.ts";
import { CliError } from "../../errors.ts";
import {
  type GuardFlags,
  parseGuardSettings,
  parseLockTimeout,
  parseResource,
  parseTables,
} from "../../args/guard.ts";
import { describeGuard, describeTransactions, guardSql } from "./sql.ts";
import { readGuarded } from "./resources.ts";
import { describeLeftoverRoles } from "./leftover-roles.ts";
import { printable } from "../../output/text.ts";

const printLine = ({ stdout }: CliDeps, text: string): unknown => stdout.write(`${printable(text)}\n`);

/** An invalid Kubernetes name is only a warning, because tokens may come from another issuer. */
const warnIfInvalidName = (resource: string, { stderr }: CliDeps): void => {
  if (!parse(resourceText, resource).ok)
    stderr.write(
      `fenceline: ${printable(resource)} is not a valid FencedResource name, so the controller cannot grant tokens for it\n`,
    );
};

/** Prints the installation SQL for review or manual execution, without connecting to a database. */
export const plan = (flags: GuardFlags, { stdout }: CliDeps): void => {
  const tables = parseTables(flags);
  const guarded =
    tables.length === 0 && !flags.transactionRole
      ? undefined
      : { resource: parseResource(flags), tables, ...parseGuardSettings(flags) };
  if (flags.transactionRole && guarded?.advance === "OnFirstWrite")
    throw new CliError("usage", "--transaction-role requires --advance OnGrant");
  stdout.write(guardSql(guarded));
};

/** Printed as an SQL comment, because statements for an administrator may follow it. */
const warnAboutBackups = async (database: Database, deps: CliDeps): Promise<void> => {
  if ((await readSchemaVersion(database)) > 0) return;
  const roles = (await database.run(backupRoles)).map(({ role }) => role);
  if (roles.length > 0)
    printLine(
      deps,
      `-- After the installation, a full pg_dump fails as ${roles.join(", ")}; for a backup role that is not a worker, run: grant pg_read_all_data to <role>`,
    );
};

/** Without tables or settings, installs the schema (which the token store also needs) and repairs all existing guards. */
export const install = async (flags: GuardFlags, deps: CliDeps): Promise<void> => {
  const tables = parseTables(flags);
  const settings = parseGuardSettings(flags);
  const options = parseLockTimeout(flags);
  // Without --resource, --mode and --advance have always been ignored.
  const configures = Object.keys(settings).some(
    (name) => flags.resource !== undefined || !["mode", "advance"].includes(name),
  );
  const resource = tables.length > 0 || configures ? parseResource(flags) : undefined;
  if (resource !== undefined) warnIfInvalidName(resource, deps);
  await withDatabase(flags, deps, async (database) => {
    await checkTables(database, tables);
    await checkPolicy(database, settings);
    await warnAboutBackups(database, deps);
    const ddlGuard = flags.ddlGuard ?? (Boolean(flags.transactionRole) && "skip");
    const applied = await migrate(database, migrations, options.timeoutMs, { ddlGuard }).catch(
      (error: unknown) => {
        if (error instanceof AdministratorNeeded)
          deps.stdout.write(error.statements.map((statement) => `${statement};\n`).join(""));
        throw error;
      },
    );
    printLine(
      deps,
      `${database.where}: the schema fenceline is ${applied.length === 0 ? "up to date" : `at version ${applied.at(-1)}`}`,
    );
    if (resource === undefined) {
      await repairAll(database, (known) => printLine(deps, `${known}: the guard is up to date`), options);
      return;
    }
    const { mode, advance, ...policy } = await guardTables(
      database,
      resource,
      { ...settings, tables },
      options,
    );
    for (const table of tables)
      printLine(deps, `${tableText(table)} ${describeGuard(resource, policy, table.keyColumn)}`);
    if (policy.transactionRoles.length > 0)
      printLine(deps, describeTransactions(resource, policy.transactionRoles));
    printLine(
      deps,
      `${resource}: mode ${mode}, ${advance}${policy.connectionTokens ? ", connection tokens" : ""}${policy.enforcement === "Audit" ? ", audit mode" : ""}; next, run fenceline guard verify --resource ${resource}`,
    );
  });
};

/** `--resource` does not narrow `--all`, so the command must not delete more than it names. */
const mustBeOnlyResource = async (database: Database, resource: string): Promise<void> => {
  const others = (await readGuarded(database)).filter((one) => one !== resource);
  if (others.length > 0)
    throw new CliError(
      "usage",
      `${database.where}: --all would also remove the guards of ${others.join(", ")}: use --table to unguard ${resource} or guard install --no-transaction-role to end its fenced transactions, or omit --resource to remove everything`,
    );
};

/** Empty if the guard is missing, damaged or not readable, which must not prevent its removal. */
const listGuarded = (database: Database): Promise<string[]> => readGuarded(database, () => true);

/** Removes the guard from tables. `--all` removes the whole schema, including the high-water marks. */
export const remove = async (flags: GuardFlags, deps: CliDeps): Promise<void> => {
  const tables = parseTables(flags);
  if ((flags.all === true) === tables.length > 0)
    throw new CliError(
      "usage",
      "--table or --all is required: use either --table to unguard a table, or --all to drop the schema, after which stale tokens are accepted again",
    );
  await withDatabase(flags, deps, async (database) => {
    // Removal drops the memberships that identify the roles of version 0.1.0.
    const roles = await database.run(initRoles);
    const before = await listGuarded(database);
    if (flags.all === true) {
      if (flags.resource !== undefined) await mustBeOnlyResource(database, flags.resource);
      const isRemoved = await removeSchema(database);
      printLine(
        deps,
        isRemoved
          ? `${database.where}: the schema fenceline was removed; nothing is guarded`
          : `${database.where}: your tables are no longer guarded; the schema fenceline and its high-water marks remain: only a superuser can remove them, or the role that installed the DDL guard`,
      );
      if (isRemoved) {
        for (const line of describeLeftoverRoles(roles, before)) printLine(deps, line);
        return;
      }
    } else {
      for (const table of tables) await requireTable(database, table);
      await unguardTables(database, tables, parseLockTimeout(flags));
      for (const table of tables)
        printLine(deps, `${tableText(table)} is no longer guarded; the high-water mark is kept`);
    }
    const after = await listGuarded(database);
    const unguarded = before.filter((resource) => !after.includes(resource));
    for (const line of describeLeftoverRoles(roles, unguarded, after)) printLine(deps, line);
  });
};
