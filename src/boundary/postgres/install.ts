/** Installs a resource's guard as the role that owns its tables. Running it again repairs the guard. */
import { z } from "zod";
import type { Database } from "../../postgres/database.ts";
import { DatabaseError } from "../../postgres/errors.ts";
import { AdministratorNeeded, migrate } from "../../postgres/schema.ts";
import { type BypassKind, findBypasses } from "../../postgres/statements/bypasses.ts";
import { grantIssuer, isIssuer } from "../../postgres/statements/grant-issuer.ts";
import {
  configure,
  guardedResources,
  guardTable,
  tableExists,
  type TableName,
  tableText,
  unlistedTables,
} from "../../postgres/statements/guard.ts";
import type { InstallResult } from "../port.ts";

/** The desired guard configuration. */
export interface DesiredGuard {
  mode: "Hold" | "Once";
  advance: "OnGrant" | "OnFirstWrite";
  tables: readonly TableName[];
}

/** How long to wait for a table's writers. */
const lockMs = 10_000;

/** Bypasses that Fenceline repairs. The others come from table ownership and privileges, which the user controls. */
const repairableKinds: ReadonlySet<BypassKind> = new Set(["unguarded", "swapped", "trigger", "probe"]);

/** Closes the repairable bypasses of a resource's guard. */
const repairGuard = async (
  database: Database,
  resource: string,
  tables: readonly TableName[],
  signal?: AbortSignal,
): Promise<void> => {
  const closing = (await findBypasses(database, resource, tables))
    .filter(({ kind, closeWith }) => repairableKinds.has(kind) && !closeWith.startsWith("--"))
    .map(({ closeWith }) => closeWith);
  for (const text of new Set(closing)) await database.run({ text, row: z.unknown() }, { lockMs, signal });
};

/** Repairs the guard of every table that has one. Throws a DatabaseError. */
export const repairAll = async (
  database: Database,
  onRepaired: (resource: string) => void,
): Promise<void> => {
  for (const { resource, ...table } of await database.run(unlistedTables))
    await database.run(guardTable(table, resource), { lockMs });
  for (const { resource } of await database.run(guardedResources)) {
    await repairGuard(database, resource, []);
    onRepaired(resource);
  }
};

/**
 * Guards a resource's tables, then configures and repairs the guard. Calls `onGuarded` after each table.
 * @throws DatabaseError
 */
export const guardTables = async (
  database: Database,
  resource: string,
  { mode, advance, tables }: DesiredGuard,
  onGuarded: (table: TableName) => void = () => undefined,
  signal?: AbortSignal,
): Promise<void> => {
  const options = { lockMs, signal };
  // Check first, so that a misspelled table name does not cause a partial installation.
  for (const table of tables)
    if ((await database.run(tableExists(table), { signal }))[0]?.exists !== true)
      throw new DatabaseError(
        "refused",
        `${database.where}: table ${tableText(table)} does not exist: create it first, or correct its name`,
      );
  for (const table of tables) {
    await database.run(guardTable(table, resource), options);
    onGuarded(table);
  }
  await database.run(configure(resource, mode, advance), options);
  await repairGuard(database, resource, tables, signal);
};

export const installGuard = async (
  database: Database,
  { resource, issuer, ...wanted }: DesiredGuard & { resource: string; issuer: string },
  signal?: AbortSignal,
): Promise<InstallResult> => {
  let operation = "installing schema fenceline";
  try {
    await migrate(database);
    operation = `guarding the tables of ${resource}`;
    await guardTables(database, resource, wanted, undefined, signal);
    operation = `granting role fenceline_issuer to ${issuer}`;
    const [found] = await database.run(isIssuer(issuer), { signal });
    if (found?.issuer !== true) await database.run(grantIssuer(issuer), { signal });
    return { outcome: "ok" };
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    const statements = error instanceof AdministratorNeeded ? `: ${error.statements.join("; ")}` : "";
    return { outcome: "failed", message: `${operation}: ${error.message}${statements}` };
  }
};
