/**
 * Runs PostgreSQL transactions under a fencing token: BEGIN, `fenceline.enter`, the work, COMMIT.
 *
 * | Failure | Result |
 * | --- | --- |
 * | The guard rejects the write (FNC..) | Rolled back. FenceRefusal or StaleToken; never retried |
 * | 40001, 40P01, or a connection lost before COMMIT | Nothing was stored: retried a limited number of times |
 * | No response to COMMIT, or the session ends during it | CommitUnknown |
 * | Anything else | Rolled back and rethrown |
 */
import type { Client, Pool, PoolClient } from "pg";
import { backoffMs } from "../core/backoff.ts";
import { FencelineError } from "../core/error.ts";
import { stringField } from "../core/unknown.ts";
import { systemClock, systemRandom } from "../runtime/clock.ts";
import { enterTransaction, type Execute, hasEntered, presentTokens } from "./entry.ts";
import {
  type CheckedFence,
  checkFence,
  checkFences,
  enterSql,
  type Fence,
  saveCheckpointSql,
} from "./fence-statements.ts";
import {
  executeIn,
  isLibraryTransaction,
  type TransactionLibrary,
  libraryOf,
  literal,
  readColumn,
  type TransactionOf,
  unsupportedLibrary,
} from "./libraries.ts";
import { fenceRefusal, FenceRefusal } from "./refusal.ts";
import { innermost, olderSchema, sqlstateOf } from "./sql-errors.ts";
import { reportStaleToken } from "./tolerance.ts";
import { isInTransaction } from "./transaction.ts";

export type { Fence } from "./fence-statements.ts";

/** Isolation level of the transaction. */
export type Isolation = "read committed" | "repeatable read" | "serializable";

/** Options of {@link withFence}. */
export interface FenceOptions {
  /** Default: `read committed` with pg, otherwise the library's or the database's default. */
  isolation?: Isolation;
  /** Maximum number of tries. Default: 5. */
  attempts?: number;
  /**
   * Progress to commit atomically with the work, for {@link readCheckpoint}: JSON up to 16 KiB. It is serialized after
   * the work finishes, so the work can set its fields. With several fences, it is saved for each resource or key.
   */
  checkpoint?: unknown;
  /** Distinguishes several checkpoints of one resource. Default: `main`. */
  checkpointName?: string;
}

/** The outcome of COMMIT is unknown. Check the data or the checkpoint before retrying. */
export class CommitUnknown extends FencelineError {
  override readonly name = "CommitUnknown";
  readonly code = "commit_unknown";
}

/** The work swallowed a statement's error, so the transaction was rolled back and nothing was stored. */
export class RolledBack extends FencelineError {
  override readonly name = "RolledBack";
  readonly code = "rolled_back";
}

/** SQLSTATEs of temporary failures that store nothing. */
const transientSqlstates = /^(40001|40P01|57P0[123]|08...|53...)$/;

/** A driver or network error, as opposed to a server response. */
const isConnectionError = (thrown: unknown): boolean => {
  const error = innermost(thrown);
  return (
    /Connection terminated|Client has encountered a connection error|timeout exceeded when trying to connect/.test(
      stringField(error, "message") ?? "",
    ) || /^(E[A-Z]+|P10(01|02|08|17))$/.test(stringField(error, "code") ?? stringField(thrown, "code") ?? "")
  );
};

/** A network error counts only if this transaction's connection is `broken`; otherwise it came from the work. */
const isTransient = (thrown: unknown, broken: boolean): boolean => {
  const sqlstate = sqlstateOf(thrown);
  return sqlstate === undefined ? broken && isConnectionError(thrown) : transientSqlstates.test(sqlstate);
};

/** Whether the server explicitly rejected COMMIT. After any other error it may have committed. */
const isRejectedCommit = (thrown: unknown): boolean => {
  const sqlstate = sqlstateOf(thrown);
  return sqlstate !== undefined && !/^(57P0|08|58|XX)/.test(sqlstate);
};

/**
 * Returns the SQL statement, without parameters, to run first in a transaction that you manage yourself, before any
 * savepoint. If it fails, roll back the whole transaction.
 *
 * @throws TypeError if a token or key is invalid.
 * @example
 * ```ts
 * await client.query("begin");
 * await client.query(enter(holding));
 * ```
 */
export const enter = (fences: Fence | readonly Fence[]): string => enterSql(checkFences(fences));

const mainCheckpoint = "main";

/** SQLSTATE no_active_sql_transaction. */
const noTransaction = "25P01";

const endedByWork = (): CommitUnknown =>
  new CommitUnknown(
    "the work ended its own transaction: check what it stored, and leave COMMIT and ROLLBACK to withFence",
  );

const failedBefore = (): RolledBack =>
  new RolledBack(
    "nothing was stored: a statement of this transaction failed, and the work ignored the error",
  );

const noResponse = (cause: unknown): CommitUnknown =>
  new CommitUnknown("COMMIT got no response: check whether the work was stored before retrying", {
    cause,
  });

const isTransactional = (entries: readonly CheckedFence[]): boolean =>
  entries.some((one) => one.isTransactional);

/**
 * Saves the checkpoint, after a statement has proved that the transaction is still open and has not failed. Without
 * triggers, it must also be the transaction that presented the tokens.
 */
const prepareCommit = async (
  execute: Execute,
  entries: readonly CheckedFence[],
  save: (() => string) | undefined,
): Promise<void> => {
  try {
    if (!isTransactional(entries)) await execute("savepoint fenceline");
    else if (!(await hasEntered(execute))) throw endedByWork();
  } catch (error) {
    const sqlstate = sqlstateOf(error);
    throw sqlstate === noTransaction ? endedByWork() : sqlstate === "25P02" ? failedBefore() : error;
  }
  if (save !== undefined) await execute(save());
};

interface WithFence {
  <Result>(
    pool: Pool,
    fences: Fence | readonly Fence[],
    work: (client: PoolClient) => Promise<Result>,
    options?: FenceOptions,
  ): Promise<Result>;
  <Database extends object, Result>(
    database: Database,
    fences: Fence | readonly Fence[],
    work: (transaction: TransactionOf<Database>) => PromiseLike<Result>,
    options?: FenceOptions,
  ): Promise<Result>;
}

/**
 * Runs `work` in one transaction under the tokens of `fences`, and commits it. `database` is a pg Pool or connected
 * Client, or a Postgres.js, Drizzle, Kysely, Knex or Prisma instance. `work` receives that library's transaction. It
 * must be safe to run again, and must not commit or roll back.
 *
 * @throws `StaleToken` if a higher token was granted. Stop working.
 * @throws {@link FenceRefusal} if the guard rejects the write for another reason.
 * @throws {@link CommitUnknown} if the outcome of COMMIT is unknown.
 * @throws {@link RolledBack} if `work` swallowed a statement's error.
 * @throws `SchemaOutdated` if the guard is not installed or is too old.
 * @throws TypeError if a token or key is invalid, or `database` is unsupported or already in a transaction.
 * @throws The reason of an aborted `lost` signal, or any error from `work` or the server.
 * @example
 * ```ts
 * await withFence(pool, holding, (tx) => tx.query("update orders set state = 'paid' where id = $1", [7]));
 * ```
 */
export const withFence: WithFence = async <Result>(
  database: object,
  fences: Fence | readonly Fence[],
  work: (transaction: never) => PromiseLike<Result>,
  { isolation, attempts = 5, checkpoint, checkpointName = mainCheckpoint }: FenceOptions = {},
): Promise<Result> => {
  const entries = checkFences(fences);
  const save =
    checkpoint === undefined ? undefined : () => saveCheckpointSql(entries, checkpoint, checkpointName);
  const library = libraryOf(database);
  if (library === undefined && typeof Reflect.get(database, "connect") !== "function")
    throw unsupportedLibrary();
  if (library === undefined && (await isInTransaction(database)))
    throw new TypeError(
      "withFence begins a transaction of its own: pass a pool or an idle client; inside your own transaction, run the statement of enter() first",
    );
  // The caller could catch a rejection, and commit the rest of its transaction.
  if (isTransactional(entries) && isLibraryTransaction(database))
    throw new TypeError(
      "withFence cannot fence a transaction that is already open: pass the library's main object, and move the whole transaction into withFence",
    );
  const run = work as (transaction: object) => PromiseLike<Result>;
  for (let tries = 1; ; tries += 1) {
    for (const { lost } of entries) lost?.throwIfAborted();
    try {
      return library === undefined
        ? await runWithPg(database as Pool | Client, entries, run, isolation ?? "read committed", save)
        : await runWithLibrary(library, entries, run, isolation, save);
    } catch (error) {
      reportStaleToken(entries, error);
      if (!(error instanceof TransientFailure)) throw error;
      if (tries >= attempts) throw error.cause;
      await systemClock.sleep(backoffMs(tries, { baseMs: 40, jitter: [1, 2] }, systemRandom.float()));
    }
  }
};

/**
 * Returns the last committed checkpoint, or undefined if there is none. After it returns, neither an older token nor an
 * unacknowledged COMMIT can still commit, so it is safe to resume from the result.
 *
 * @throws The errors of {@link withFence}, which accepts the same kinds of `database`.
 * @example
 * ```ts
 * const nextLine = (await readCheckpoint<number>(pool, holding)) ?? 0;
 * ```
 */
export const readCheckpoint = async <Checkpoint = unknown>(
  database: object,
  fence: Fence,
  name: string = mainCheckpoint,
): Promise<Checkpoint | undefined> => {
  const entry = checkFence(fence);
  const { scope, token, lost } = entry;
  // The prefix keeps a library's plugin from parsing the JSON.
  const text = `select '=' || fenceline.read_checkpoint(${literal(scope)}, ${token}, ${literal(name)})::text as value`;
  const read = async (transaction: object): Promise<unknown> => {
    lost?.throwIfAborted();
    return presentTokens((select) => executeIn(database, transaction, select), [entry], text);
  };
  // No fence is passed, because read_checkpoint checks the token itself.
  const result = await withFence(database, [], read, { isolation: "read committed" }).catch(
    (error: unknown) => {
      reportStaleToken([fence], error);
      throw error;
    },
  );
  const value = readColumn(result, "value");
  return value === undefined ? undefined : JSON.parse(value.slice(1));
};

/** The transaction was rolled back and can be retried. */
class TransientFailure extends Error {}

/** A connection checked out for one transaction. */
interface Connected {
  client: PoolClient | Client;
  release: (broken: boolean) => void;
}

/**
 * pg reports a session terminated between statements as an `error` event, which crashes the process if unhandled. After
 * a pause, one read can deliver both the connection and its termination, so a promise would attach the listener too late.
 */
const checkOut = (database: Pool | Client, onConnectionError: (error: Error) => void): Promise<Connected> =>
  new Promise((resolve, reject) => {
    if (!("totalCount" in database)) {
      database.on("error", onConnectionError);
      return resolve({ client: database, release: () => {} });
    }
    database.connect((error, client, release) => {
      if (client === undefined) return reject(error);
      client.on("error", onConnectionError);
      resolve({ client, release });
    });
  });

const runWithPg = async <Result>(
  database: Pool | Client,
  entries: readonly CheckedFence[],
  work: (client: object) => PromiseLike<Result>,
  isolation: Isolation,
  save: (() => string) | undefined,
): Promise<Result> => {
  let connectionError: Error | undefined;
  const onConnectionError = (error: Error): void => {
    connectionError ??= error;
  };
  const { client, release } = await checkOut(database, onConnectionError).catch((error: unknown) => {
    throw isTransient(error, true) ? new TransientFailure("no connection", { cause: error }) : error;
  });
  const execute: Execute = (text) => client.query(text);
  let broken = false;
  let over = false;
  const notice = ({ code }: { code: string | undefined }): void => {
    over ||= code === noTransaction;
  };
  try {
    let result: Result;
    try {
      await client.query(`begin isolation level ${isolation}`);
      await enterTransaction(execute, entries);
      // The lease may have been lost while waiting for a connection or for a concurrent grant.
      for (const { lost } of entries) lost?.throwIfAborted();
      result = await work(client);
      if (save !== undefined || isTransactional(entries)) await prepareCommit(execute, entries, save);
    } catch (error) {
      broken = !(await tryRollback(client));
      throw classifyError(error, broken);
    }
    broken = connectionError !== undefined;
    if (broken) throw new TransientFailure("not applied", { cause: connectionError });
    client.on("notice", notice);
    try {
      const { command } = await client.query("commit");
      if (over) throw endedByWork();
      if (command !== "COMMIT") throw failedBefore();
      return result;
    } catch (error) {
      if (error instanceof RolledBack || error instanceof CommitUnknown || isRejectedCommit(error))
        throw classifyError(error, false);
      broken = true;
      throw noResponse(error);
    }
  } finally {
    client.off("error", onConnectionError);
    client.off("notice", notice);
    release(broken);
  }
};

/**
 * One try in a transaction that a library manages. Most libraries report success when COMMIT actually rolled back, so
 * the transaction is checked first.
 */
const runWithLibrary = async <Result>(
  { transaction, execute }: TransactionLibrary,
  entries: readonly CheckedFence[],
  work: (transaction: object) => PromiseLike<Result>,
  isolation: Isolation | undefined,
  save: (() => string) | undefined,
): Promise<Result> => {
  let ended: { result: Result } | { error: unknown } | undefined;
  try {
    await transaction(async (open) => {
      try {
        if (isolation !== undefined) await execute(open, `set transaction isolation level ${isolation}`);
        await enterTransaction((text) => execute(open, text), entries);
        for (const { lost } of entries) lost?.throwIfAborted();
        const result = await work(open);
        await prepareCommit((text) => execute(open, text), entries, save);
        ended = { result };
      } catch (error) {
        // Any server response, even an error, shows that the connection is intact.
        const responds =
          sqlstateOf(error) !== undefined ||
          (await execute(open, "select 1").then(
            () => true,
            (failure: unknown) => sqlstateOf(failure) !== undefined,
          ));
        ended = { error: classifyError(error, !responds) };
        throw error;
      }
    });
  } catch (error) {
    if (ended === undefined) throw classifyError(error, true);
    if ("result" in ended) throw isRejectedCommit(error) ? classifyError(error, false) : noResponse(error);
  }
  if (ended === undefined) throw new TypeError("the library began no transaction");
  if ("error" in ended) throw ended.error;
  return ended.result;
};

const classifyError = (error: unknown, broken: boolean): unknown => {
  const rejection = fenceRefusal(error);
  if (rejection instanceof FenceRefusal) return rejection;
  return isTransient(error, broken)
    ? new TransientFailure("not applied", { cause: error })
    : (olderSchema(error) ?? error);
};

const tryRollback = (client: PoolClient | Client): Promise<boolean> =>
  client.query("rollback").then(
    () => true,
    () => false,
  );
