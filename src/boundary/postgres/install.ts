/** Installs the guard of one resource, by a login that owns its tables. Doing it again repairs what was changed. */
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
import type { Installed } from "../port.ts";

/** How a guard is to be. */
export interface Wanted {
  mode: "Hold" | "Once";
  advance: "OnGrant" | "OnFirstWrite";
  tables: readonly TableName[];
}

/** So long writers of a table are waited for. */
const lockMs = 10_000;

/** Bypasses that are ours to close. The others are opened by what people decided: who owns a table, and who may do what. */
const ours: ReadonlySet<BypassKind> = new Set(["unguarded", "swapped", "trigger", "probe"]);

/** Closes what became open of the guard of a resource. */
const repairGuard = async (
  database: Database,
  resource: string,
  tables: readonly TableName[],
  signal?: AbortSignal,
): Promise<void> => {
  const closing = (await findBypasses(database, resource, tables))
    .filter(({ kind, closeWith }) => ours.has(kind) && !closeWith.startsWith("--"))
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
 * Guards the tables of a resource, sets how it works, and repairs the guard. `onGuarded` hears of each step that is
 * done. Throws a DatabaseError.
 */
export const guardTables = async (
  database: Database,
  resource: string,
  { mode, advance, tables }: Wanted,
  onGuarded: (table: TableName) => void = () => undefined,
  signal?: AbortSignal,
): Promise<void> => {
  const options = { lockMs, signal };
  // Before anything is changed: a misspelt table leaves nothing behind.
  for (const table of tables)
    if ((await database.run(tableExists(table), { signal }))[0]?.exists !== true)
      throw new DatabaseError(
        "refused",
        `${database.where}: there is no table ${tableText(table)}: create it first, or correct its name`,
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
  { resource, issuer, ...wanted }: Wanted & { resource: string; issuer: string },
  signal?: AbortSignal,
): Promise<Installed> => {
  let doing = "the schema fenceline";
  try {
    await migrate(database);
    doing = `the guard of ${resource}`;
    await guardTables(database, resource, wanted, undefined, signal);
    doing = `role fenceline_issuer for ${issuer}`;
    const [found] = await database.run(isIssuer(issuer), { signal });
    if (found?.issuer !== true) await database.run(grantIssuer(issuer), { signal });
    return { outcome: "ok" };
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    const statements = error instanceof AdministratorNeeded ? `: ${error.statements.join("; ")}` : "";
    return { outcome: "failed", message: `${doing}: ${error.message}${statements}` };
  }
};
