/**
 * Supported database libraries. Each is recognized by the shape of its objects, so none is a dependency.
 *
 * | library | main object | one statement |
 * | --- | --- | --- |
 * | Prisma | `$transaction(work)` | `transaction.$queryRawUnsafe(text)` |
 * | Kysely | `transaction().execute(work)` | `transaction.executeQuery(query)` |
 * | Knex | `transaction(work)` | `transaction.raw(text)` |
 * | Postgres.js | `begin(work)` | `transaction.unsafe(text)` |
 * | Drizzle and compatible libraries | `transaction(work)` | `transaction.execute(text)` |
 */
import type { PoolClient } from "pg";
import type { ClientBase } from "pg";
import { stringField } from "../core/unknown.ts";

type Work<Transaction> = (transaction: Transaction) => Promise<never>;

/** The transaction object that the library of `Database` passes to its callback. */
export type TransactionOf<Database> = Database extends ClientBase
  ? Database
  : Database extends { $transaction: (work: Work<infer Transaction>, ...more: never) => unknown }
    ? Transaction
    : Database extends { transaction: () => { execute: (work: Work<infer Transaction>) => unknown } }
      ? Transaction
      : Database extends { transaction: (work: Work<infer Transaction>, ...more: never) => unknown }
        ? Transaction
        : Database extends {
              begin: {
                (work: Work<infer Transaction>): unknown;
                (options: string, work: never): unknown;
              };
            }
          ? Transaction
          : never;

export interface TransactionLibrary {
  /** Runs `work` in a transaction and commits it, or rolls back if `work` rejects. */
  transaction: (work: (transaction: object) => Promise<void>) => Promise<unknown>;
  execute: (transaction: object, text: string) => Promise<unknown>;
}

const hasMethod = (value: object, method: string): boolean =>
  typeof Reflect.get(value, method) === "function";

/** Calls a method that is known to exist. */
const call = (value: object, method: string, ...args: readonly unknown[]): unknown =>
  Reflect.apply(Reflect.get(value, method) as (...args: readonly unknown[]) => unknown, value, args);

/** Quotes text for either value of `standard_conforming_strings`. Escapes `?`, which Knex treats as a parameter. */
export const literal = (text: string): string =>
  `${/[\\?]/.test(text) ? "E" : ""}'${text.replaceAll("\\", "\\\\").replaceAll("'", "''").replaceAll("?", "\\x3f")}'`;

/** Returns the function that runs one statement on a library's main object or transaction. */
export const executorOf = (database: object): TransactionLibrary["execute"] | undefined => {
  const method = ["$queryRawUnsafe", "unsafe", "executeQuery", "raw", "execute"].find((name) =>
    hasMethod(database, name),
  );
  if (method === undefined) return undefined;
  if (method !== "executeQuery") return async (target, text) => call(target, method, text);
  return async (target, sql) =>
    call(target, method, {
      sql,
      parameters: [],
      query: { kind: "RawNode", sqlFragments: [sql], parameters: [] },
      queryId: { queryId: "fenceline" },
    });
};

/** Libraries whose `query` and `transaction` only resemble the supported ones, each with a method that identifies it. */
const lookalikes = { Sequelize: "getQueryInterface", TypeORM: "createQueryBuilder" };

/** @throws TypeError if `database` would be mistaken for a supported library. */
export const rejectLookalike = (database: object): void => {
  for (const [name, method] of Object.entries(lookalikes))
    if (hasMethod(database, method))
      throw new TypeError(
        `${name} is not supported: pass a pg Pool; to fence a ${name} transaction, run the statement of enter() first in it`,
      );
};

export const unsupportedLibrary = (): TypeError =>
  new TypeError(
    "withFence does not support this library: run the statement of enter() first in a transaction of your own",
  );

const executeOnTransaction: TransactionLibrary["execute"] = async (transaction, text) => {
  if (!hasMethod(transaction, "execute")) throw unsupportedLibrary();
  return call(transaction, "execute", text);
};

export const libraryOf = (database: object): TransactionLibrary | undefined => {
  rejectLookalike(database);
  const method = ["$transaction", "begin", "transaction"].find((name) => hasMethod(database, name));
  if (method === undefined) return undefined;
  return {
    transaction: async (work) =>
      hasMethod(database, "executeQuery")
        ? call(Object(call(database, method)), "execute", work)
        : call(database, method, work),
    execute: executorOf(database) ?? executeOnTransaction,
  };
};

/** Whether `database` is a library's transaction, in which the library begins another one with a savepoint. */
export const isLibraryTransaction = (database: object): boolean =>
  hasMethod(database, "$transaction")
    ? !hasMethod(database, "$connect")
    : hasMethod(database, "rollback") || Reflect.get(database, "isTransaction") === true;

/** A text column of the first row in the result of pg or a library. */
export const readColumn = (result: unknown, name: string): string | undefined =>
  stringField((Array.isArray(result) ? result : Object(result).rows)?.[0], name);

/** Runs a statement in a transaction of `database`, which belongs to pg or to a supported library. */
export const executeIn = async (database: object, transaction: object, text: string): Promise<unknown> => {
  const library = libraryOf(database);
  return library === undefined ? (transaction as PoolClient).query(text) : library.execute(transaction, text);
};
