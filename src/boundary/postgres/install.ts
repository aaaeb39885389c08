/** Installs a resource's guard as the role that owns its tables. Running it again repairs the guard. */
import { z } from "zod";
import type { Database } from "../../postgres/database.ts";
import { DatabaseError, databaseError } from "../../postgres/errors.ts";
import {
  type BlockingLock,
  defaultLockTimeoutMs,
  guardLock,
  tableLock,
  withLocks,
} from "../../postgres/locks.ts";
import { AdministratorNeeded, migrate } from "../../postgres/schema.ts";
import { type BypassKind, findBypasses } from "../../postgres/statements/bypasses.ts";
import { conflictingTriggers } from "../../postgres/statements/foreign-objects.ts";
import {
  configure,
  describeTable,
  detachedTables,
  guardedResources,
  type GuardedTable,
  guardTable,
  outdatedTables,
  readSchemaVersion,
  registerTable,
  setKeyColumn,
  type TableName,
  tableText,
  unguardTable,
  unlistedTables,
} from "../../postgres/statements/guard.ts";
import { grantIssuer, isIssuer } from "../../postgres/statements/logins.ts";
import { setting } from "../../postgres/statements/mark.ts";
import type { Statement } from "../../postgres/sql.ts";
import type { GuardPolicy, GuardPolicyChange } from "../../postgres/statements/policy.ts";
import type { InstallResult } from "../port.ts";
import { applyPolicy, applyTransactionRoles, declaredPolicy } from "./policy.ts";

/** The desired guard configuration. */
export interface DesiredGuard extends GuardPolicyChange {
  mode: "Hold" | "Once";
  advance: "OnGrant" | "OnFirstWrite";
  tables: readonly GuardedTable[];
}

/** A change to a guard. Omitted settings keep their values. */
export type GuardChange = Partial<DesiredGuard> & Pick<DesiredGuard, "tables">;

export interface GuardChangeOptions {
  /** Total time to wait for locks. */
  timeoutMs?: number;
  signal?: AbortSignal | undefined;
}

interface GuardTransaction extends Pick<Database, "run" | "where"> {
  take(lock: BlockingLock): Promise<void>;
}

const storedSettings = z.object({
  mode: z.enum(["Hold", "Once"]),
  advance: z.enum(["OnGrant", "OnFirstWrite"]),
});

/** Bypasses that Fenceline repairs in addition to triggers. The others come from ownership and privileges. */
const repairableKinds: ReadonlySet<BypassKind> = new Set(["swapped", "probe"]);

/** Runs `change` atomically. It is repeated while a lock is not available. */
const transact = <T>(
  database: Pick<Database, "session" | "where">,
  { timeoutMs = defaultLockTimeoutMs, signal }: GuardChangeOptions,
  change: (transaction: GuardTransaction) => Promise<T>,
): Promise<T> =>
  database.session(
    async (session) => {
      const { where } = database;
      const run: Database["run"] = async ({ text, row }) => z.array(row).parse(await session(text));
      await session("begin isolation level read committed; set local jit = off");
      const result = await withLocks(session, { where, timeoutMs }, (take) => change({ where, run, take }));
      await session("commit");
      return result;
    },
    { withinMs: timeoutMs + 120_000, signal },
  );

/** Adds the table's name to a statement's error. */
const runOnTable = (transaction: GuardTransaction, table: TableName, statement: Statement<unknown>) =>
  transaction.run(statement).catch((error: unknown) => {
    throw databaseError(error, `${transaction.where}: table ${tableText(table)}`, true);
  });

class MissingTable extends DatabaseError {}

/** @throws DatabaseError if the table does not exist. */
export const requireTable = async (database: Pick<Database, "run" | "where">, table: TableName) => {
  const [found] = await database.run(describeTable(table));
  if (found !== undefined) return found;
  throw new MissingTable(
    "rejected",
    `table ${tableText(table)} does not exist in ${database.where}: create it, or correct its name`,
  );
};

/**
 * Checks the named tables before anything is installed.
 * @throws DatabaseError if one is missing or cannot be guarded.
 */
export const checkTables = async (
  database: Pick<Database, "run" | "where">,
  tables: readonly TableName[],
): Promise<void> => {
  for (const table of tables) {
    const found = await requireTable(database, table);
    const name = tableText(table);
    const fail = (message: string) => new DatabaseError("rejected", `${database.where}: ${message}`);
    if (!found.isTable)
      throw fail(
        `cannot guard ${name}: only an ordinary table or the root of a partitioned table can be guarded`,
      );
    if (found.parent !== null)
      throw fail(`cannot guard ${name}: it is a partition or child of ${found.parent}: guard the root table`);
  }
};

/** Guarding or unguarding would replace or drop a trigger by its name. */
const checkTriggerNames = async (
  transaction: GuardTransaction,
  tables: readonly TableName[],
): Promise<void> => {
  for (const table of tables) {
    const [found] = await transaction.run(conflictingTriggers(table));
    if (found !== undefined)
      throw new DatabaseError(
        "rejected",
        `${transaction.where}: the trigger ${found.name} is not the guard's, but has one of its names: rename it first`,
      );
  }
};

/** Applies the settings that differ. Returns the resulting ones. */
const applySettings = async (transaction: GuardTransaction, resource: string, change: GuardChange) => {
  const read = async () => (await transaction.run(setting(resource)))[0];
  let row = await read();
  if (row === undefined && change.transactionRoles !== undefined) {
    await applyTransactionRoles(transaction, resource, change.transactionRoles);
    row = await read();
  }
  if (row === undefined)
    throw new DatabaseError(
      "rejected",
      `${transaction.where}: nothing is guarded for ${resource}: add --table or --transaction-role`,
    );
  const stored = storedSettings.parse(row);
  const { mode = stored.mode, advance = stored.advance } = change;
  if (mode !== stored.mode || advance !== stored.advance)
    await transaction.take({ ...guardLock, text: configure(resource, mode, advance).text });
  return { mode, advance, ...(await applyPolicy(transaction, resource, { ...change, mode, advance })) };
};

/**
 * Guards a resource's tables, then configures and repairs the guard, all in one transaction. It locks only what it
 * changes. Returns the resulting settings.
 * @throws DatabaseError
 */
export const guardTables = (
  database: Pick<Database, "session" | "where">,
  resource: string,
  change: GuardChange,
  options: GuardChangeOptions = {},
): Promise<z.infer<typeof storedSettings> & GuardPolicy> => {
  let repairs: string[] | undefined;
  return transact(database, options, async (transaction) => {
    const version = await readSchemaVersion(transaction);
    await checkTriggerNames(transaction, change.tables);
    for (const table of change.tables) await runOnTable(transaction, table, registerTable(table, resource));
    for (const table of change.tables)
      if (table.keyColumn || (table.keyColumn === null && version >= 5))
        await runOnTable(transaction, table, setKeyColumn(table));
    // The slowest step runs once, before any table is locked: a retry starts with the contended lock already held.
    repairs ??= (await findBypasses(transaction, resource))
      .filter(({ kind, closeWith }) => repairableKinds.has(kind) && !closeWith.startsWith("--"))
      .map(({ closeWith }) => closeWith);
    const settings = await applySettings(transaction, resource, change);
    const detached = await transaction.run(detachedTables(resource));
    const outdated = await transaction.run(outdatedTables(resource, version));
    for (const table of outdated)
      await transaction.take(
        tableLock(tableText(table), table.drops ? "access exclusive" : "share row exclusive"),
      );
    if (outdated.length > 0)
      for (const { name } of detached) await transaction.take(tableLock(name, "access exclusive"));
    for (const table of outdated) await runOnTable(transaction, table, guardTable(table, resource));
    for (const text of new Set(repairs)) await transaction.run({ text, row: z.unknown() });
    return settings;
  });
};

/** Repairs the guard of every table that has one, one resource at a time. @throws DatabaseError */
export const repairAll = async (
  database: Database,
  onRepaired: (resource: string) => void,
  options: GuardChangeOptions = {},
): Promise<void> => {
  const unlisted = await database.run(unlistedTables);
  const known = [...(await database.run(guardedResources)), ...unlisted];
  for (const resource of new Set(known.map((row) => row.resource))) {
    await guardTables(
      database,
      resource,
      { tables: unlisted.filter((row) => row.resource === resource) },
      options,
    );
    onRepaired(resource);
  }
};

/** Removes the guard from all of the tables, or from none. @throws DatabaseError */
export const unguardTables = (
  database: Database,
  tables: readonly TableName[],
  options: GuardChangeOptions,
): Promise<void> =>
  transact(database, options, async (transaction) => {
    await checkTriggerNames(transaction, tables);
    for (const table of tables) await transaction.take(tableLock(tableText(table), "access exclusive"));
    for (const table of tables) await runOnTable(transaction, table, unguardTable(table));
  });

export const installGuard = async (
  database: Database,
  { resource, issuer, ...wanted }: DesiredGuard & { resource: string; issuer: string },
  signal?: AbortSignal,
): Promise<InstallResult> => {
  let operation = " (while installing the schema fenceline)";
  const isTransactional = (wanted.transactionRoles ?? []).length > 0;
  try {
    await migrate(database, undefined, undefined, { ddlGuard: isTransactional && "skip" });
    operation = "";
    await checkTables(database, wanted.tables);
    operation = ` (while ${wanted.tables.length === 0 ? "configuring the transaction roles" : "guarding the tables"})`;
    await guardTables(database, resource, { ...wanted, ...declaredPolicy(wanted) }, { signal });
    operation = ` (while granting fenceline_issuer to ${issuer})`;
    const [found] = await database.run(isIssuer(issuer), { signal });
    if (found?.issuer !== true) await database.run(grantIssuer(issuer), { signal });
    return { outcome: "ok" };
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    if (error instanceof MissingTable && !isTransactional)
      operation =
        "; to guard no table, use fenced transactions: set transactionRoles in the spec, or run fenceline dev --transactions";
    const suffix = error instanceof AdministratorNeeded ? `: ${error.statements.join("; ")}` : operation;
    return { outcome: "failed", message: error.message + suffix };
  }
};
