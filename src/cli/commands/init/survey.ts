/** Reads what `fenceline init` needs to know about a database, and changes nothing. */
import { checkTables } from "../../../boundary/postgres/install.ts";
import { readTransactionRoles } from "../../../boundary/postgres/policy.ts";
import type { Database } from "../../../postgres/database.ts";
import { DatabaseError } from "../../../postgres/errors.ts";
import { readSchemaVersion, tableText } from "../../../postgres/statements/guard.ts";
import { initRoles } from "../../../postgres/statements/init-roles.ts";
import { findColumn, inspectDatabase, usesKeys } from "../../../postgres/statements/inspect.ts";
import { backupRoles } from "../../../postgres/statements/logins.ts";
import { CliError } from "../../errors.ts";
import type { InitRequest } from "./request.ts";

/** Any role may generate the files for an administrator, so the guard's own tables can be unreadable. */
const noneIfDenied = (error: unknown): never[] => {
  if (error instanceof DatabaseError && error.sqlstate === "42501") return [];
  throw error;
};

/** @throws CliError or DatabaseError */
export const surveyDatabase = async (database: Database, { resource, tables }: InitRequest) => {
  await checkTables(database, tables);
  for (const table of tables)
    if (table.keyColumn && (await database.run(findColumn(table, table.keyColumn))).length === 0)
      throw new CliError(
        "failed",
        `${database.where}: ${tableText(table)} has no column ${table.keyColumn}: correct --key-column`,
      );
  const version = await readSchemaVersion(database);
  const [inspection] = await database.run(inspectDatabase(resource, tables));
  if (inspection === undefined) throw new TypeError("the inspection returned no row");
  const stored = await readTransactionRoles(database, resource).catch(noneIfDenied);
  const [keys] = stored.length === 0 ? [] : await database.run(usesKeys(resource)).catch(noneIfDenied);
  const backups = version === 0 ? await database.run(backupRoles) : [];
  return {
    ...inspection,
    version,
    /** The resource's current transaction roles. */
    transactionRoles: stored.map(({ role }) => role),
    /** Whether the resource's fenced transactions use keys, if that is known. */
    keyed: keys?.keyed,
    backups: backups.map(({ role }) => role),
    /** The roles that earlier scripts created in this database, each with the resource of its script. */
    created: new Map(
      (await database.run(initRoles)).flatMap((row) =>
        row.resource === null ? [] : [[row.role, row.resource] as const],
      ),
    ),
  };
};
export type Survey = Awaited<ReturnType<typeof surveyDatabase>>;

/** The name of the resource in this namespace whose script created the role, and therefore its Secret. */
export const findCreator = ({ created }: Survey, role: string, namespace: string): string | undefined => {
  const [own, name] = created.get(role)?.split("/") ?? [];
  return own === namespace ? name : undefined;
};
