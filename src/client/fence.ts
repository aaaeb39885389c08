/**
 * Work in PostgreSQL under a fencing token: begin, enter, the work, commit.
 *
 * | what happened | what follows |
 * | --- | --- |
 * | the guard refused (FNC..) | rolled back; FenceRefusal, a stale token as StaleToken: never tried again |
 * | 40001, 40P01; session ended or connection lost before COMMIT | surely not applied: again in a new transaction, bounded |
 * | COMMIT without an answer, or the session ended during it | CommitUnknown: look before doing it again |
 * | anything else | rolled back and thrown on as it is |
 */
import type { Client, Pool, PoolClient } from "pg";
import { FencelineError } from "../core/error.ts";
import { parseToken, type Token } from "../core/token.ts";
import { systemClock, systemRandom } from "../runtime/clock.ts";
import { type TransactionLibrary, libraryOf, literal, type TransactionOf } from "./libraries.ts";
import { fenceRefusal, FenceRefusal } from "./refusal.ts";
import { fieldOf, innermost, olderSchema, sqlstateOf } from "./sql-errors.ts";
import { isInTransaction } from "./transaction.ts";

/** A right, as `acquire` gives it, or as read from an agent's files. */
export interface Fence {
  /** `namespace/name`. */
  resource: string;
  /** 1 … 9223372036854775807; text is decimal digits. A JavaScript number would lose some. */
  token: bigint | string;
  /** Aborted when the holder knows that the right is lost: then nothing new is begun. */
  lost?: AbortSignal;
}

/** Isolation level of the transaction. */
export type Isolation = "read committed" | "repeatable read" | "serializable";

/** How the transaction is run. */
export interface FenceOptions {
  /** Default `read committed`; with a library other than pg what that library or the database says. */
  isolation?: Isolation;
  /** How often the work is tried at most. Default 5. */
  attempts?: number;
  /**
   * How far this brings the work, for {@link readCheckpoint}: JSON up to 16 KiB, committed with what the work writes or not at
   * all. It is taken when the work has ended, which may set its fields. With several rights each resource gets it.
   */
  checkpoint?: unknown;
  /** Which one, where a resource has several. Default `main`. */
  checkpointName?: string;
}

/** COMMIT was sent and nobody knows what became of it: the work may have been stored, or not. */
export class CommitUnknown extends FencelineError {
  override readonly name = "CommitUnknown";
  readonly code = "commit_unknown";
}

/** The transaction failed and the work went on: what a statement refused was swallowed. Nothing was stored. */
export class RolledBack extends FencelineError {
  override readonly name = "RolledBack";
  readonly code = "rolled_back";
}

/** Not applied, by whatever may pass by itself. */
const passing = /^(40001|40P01|57P0[123]|08...|53...)$/;

/** Of the driver or the network, with no word of the server. */
const isSevered = (thrown: unknown): boolean => {
  const error = innermost(thrown);
  return (
    /Connection terminated|Client has encountered a connection error|timeout exceeded when trying to connect/.test(
      fieldOf(error, "message") ?? "",
    ) || /^(E[A-Z]+|P10(01|02|08|17))$/.test(fieldOf(error, "code") ?? fieldOf(thrown, "code") ?? "")
  );
};

/** `broken`: the connection of the transaction is. Else an error of the network is that of the work's own errands. */
const isPassing = (thrown: unknown, broken: boolean): boolean => {
  const sqlstate = sqlstateOf(thrown);
  return sqlstate === undefined ? broken && isSevered(thrown) : passing.test(sqlstate);
};

/** The server refused to commit, in so many words; else it may have committed. */
const isRefusedCommit = (thrown: unknown): boolean => {
  const sqlstate = sqlstateOf(thrown);
  return sqlstate !== undefined && !/^(57P0|08|58|XX)/.test(sqlstate);
};

interface CheckedFence {
  resource: string;
  token: Token;
  lost: AbortSignal | undefined;
}

const checked = (fence: Fence): CheckedFence => {
  const token = typeof fence.token === "bigint" ? parseToken(String(fence.token)) : parseToken(fence.token);
  if (token === undefined || token < 1n)
    throw new TypeError(
      `the token of ${fence.resource} is ${JSON.stringify(String(fence.token))}: it must be decimal digits, 1 to 9223372036854775807`,
    );
  return { resource: fence.resource, token, lost: fence.lost };
};

const entriesOf = (fences: Fence | readonly Fence[]): CheckedFence[] =>
  ("resource" in fences ? [fences] : fences).map(checked);

const entering = (entries: readonly CheckedFence[]): string =>
  `select ${entries.map(({ resource, token }) => `fenceline.enter(${literal(resource)}, ${token})`).join(", ")}`;

/**
 * The statement that has to come first in a transaction of your own, as SQL without parameters. Throws a TypeError for a
 * token that is none.
 */
export const enter = (fences: Fence | readonly Fence[]): string => entering(entriesOf(fences));

const mainCheckpoint = "main";

const saving = (entries: readonly CheckedFence[], checkpoint: unknown, name: string): string => {
  const json = JSON.stringify(checkpoint);
  if (json === undefined) throw new TypeError(`a checkpoint is JSON, and ${typeof checkpoint} has none`);
  if (entries.length === 0) throw new TypeError("a checkpoint belongs to a resource, and there is none");
  const save = ({ resource }: CheckedFence): string =>
    `fenceline.save_checkpoint(${literal(resource)}, ${literal(json)}, ${literal(name)})`;
  return `select ${entries.map(save).join(", ")}`;
};

/** SQLSTATE of what a statement gets that belongs into a transaction, where none is open. */
const noTransaction = "25P01";

const ownEnd = (): CommitUnknown =>
  new CommitUnknown(
    "the work ended its own transaction: look what it stored, and leave COMMIT and ROLLBACK to withFence",
  );

const failedBefore = (): RolledBack =>
  new RolledBack("nothing was stored: a statement of this transaction failed, and the work went on");

const noAnswer = (cause: unknown): CommitUnknown =>
  new CommitUnknown("COMMIT got no answer: the work may have been stored, look before doing it again", {
    cause,
  });

type Execute = (text: string) => Promise<unknown>;

/** After the work. The first statement fails unless the transaction is open and sound. */
const conclude = async (execute: Execute, save: (() => string) | undefined): Promise<void> => {
  await execute("savepoint fenceline").catch((error: unknown) => {
    const sqlstate = sqlstateOf(error);
    throw sqlstate === noTransaction ? ownEnd() : sqlstate === "25P02" ? failedBefore() : error;
  });
  if (save !== undefined) await execute(save());
};

/** Before try number `tries` + 1, in milliseconds. */
const pauseMs = (tries: number): number => 20 * 2 ** tries * (1 + systemRandom.float());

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
 * Runs `work` in one transaction under the tokens of `fences`, and commits it. `database` is a Pool or a connected Client
 * of pg, or the main object of Drizzle, Kysely, Knex or Prisma; `work` gets what that library gives for a transaction,
 * open and entered. It must be fit to run again, and neither commit nor roll back.
 *
 * Rejects with StaleToken (stop working), another FenceRefusal, CommitUnknown, RolledBack, the reason of a `lost` signal,
 * a TypeError for a token that is none, or what `work` or the server threw.
 */
export const withFence: WithFence = async <Result>(
  database: object,
  fences: Fence | readonly Fence[],
  work: (transaction: never) => PromiseLike<Result>,
  { isolation, attempts = 5, checkpoint, checkpointName = mainCheckpoint }: FenceOptions = {},
): Promise<Result> => {
  const entries = entriesOf(fences);
  const save = checkpoint === undefined ? undefined : () => saving(entries, checkpoint, checkpointName);
  const library = libraryOf(database);
  if (library === undefined && typeof Reflect.get(database, "connect") !== "function")
    throw new TypeError(
      "withFence does not know this library: run the statement of enter() first in a transaction of your own",
    );
  if (library === undefined && (await isInTransaction(database as Client)))
    throw new TypeError(
      "withFence begins a transaction of its own: give it a pool, or a client that is in none; in one of your own run the statement of enter() first",
    );
  const run = work as (transaction: object) => PromiseLike<Result>;
  for (let tries = 1; ; tries += 1) {
    for (const { lost } of entries) lost?.throwIfAborted();
    try {
      return library === undefined
        ? await once(database as Pool | Client, entries, run, isolation ?? "read committed", save)
        : await onceIn(library, entries, run, isolation, save);
    } catch (error) {
      if (!(error instanceof Passing)) throw error;
      if (tries >= attempts) throw error.cause;
      await systemClock.sleep(pauseMs(tries));
    }
  }
};

/**
 * The checkpoint that was committed last, or undefined where there is none. Once this has answered, no older token can commit
 * anything any more, nor can a COMMIT that got no answer: go on from there. `database` is what `withFence` takes, and it
 * rejects as that does.
 */
export const readCheckpoint = async <Checkpoint = unknown>(
  database: object,
  fence: Fence,
  name: string = mainCheckpoint,
): Promise<Checkpoint | undefined> => {
  const { resource, token, lost } = checked(fence);
  const text = `select fenceline.read_checkpoint(${literal(resource)}, ${token}, ${literal(name)})::text as value`;
  const execute =
    libraryOf(database)?.execute ?? ((client: object, text: string) => (client as PoolClient).query(text));
  const read = async (transaction: object): Promise<unknown> => {
    lost?.throwIfAborted();
    return execute(transaction, text);
  };
  // Under no token: what it calls compares by itself.
  const result = await withFence(database, [], read, { isolation: "read committed" });
  const rows: { value: string | null }[] = Array.isArray(result) ? result : Object(result).rows;
  const value = rows[0]?.value ?? undefined;
  return value === undefined ? undefined : JSON.parse(value);
};

/** Rolled back, and worth another try. */
class Passing extends Error {}

/** A connection for one transaction, and how it is given back. */
interface Connected {
  client: PoolClient | Client;
  release: (broken: boolean) => void;
}

/**
 * A session that is ended between two statements says so by an event, which unheard would end the process. After a pause
 * one read can bring both the connection and its end, so a promise would listen too late.
 */
const connected = (database: Pool | Client, sever: (error: Error) => void): Promise<Connected> =>
  new Promise((resolve, reject) => {
    if (!("totalCount" in database)) {
      database.on("error", sever);
      return resolve({ client: database, release: () => {} });
    }
    database.connect((error, client, release) => {
      if (client === undefined) return reject(error);
      client.on("error", sever);
      resolve({ client, release });
    });
  });

const once = async <Result>(
  database: Pool | Client,
  entries: readonly CheckedFence[],
  work: (client: object) => PromiseLike<Result>,
  isolation: Isolation,
  save: (() => string) | undefined,
): Promise<Result> => {
  let severed: Error | undefined;
  const sever = (error: Error): void => {
    severed ??= error;
  };
  const { client, release } = await connected(database, sever).catch((error: unknown) => {
    throw isPassing(error, true) ? new Passing("no connection", { cause: error }) : error;
  });
  let broken = false;
  let over = false;
  const notice = ({ code }: { code: string | undefined }): void => {
    over ||= code === noTransaction;
  };
  try {
    let result: Result;
    try {
      await client.query(`begin isolation level ${isolation}`);
      await client.query(entering(entries));
      // A pool that was empty, or an advance, may have kept this one waiting.
      for (const { lost } of entries) lost?.throwIfAborted();
      result = await work(client);
      if (save !== undefined) await conclude((text) => client.query(text), save);
    } catch (error) {
      broken = !(await rolledBack(client));
      throw judged(error, broken);
    }
    broken = severed !== undefined;
    if (broken) throw new Passing("not applied", { cause: severed });
    client.on("notice", notice);
    try {
      const { command } = await client.query("commit");
      if (over) throw ownEnd();
      if (command !== "COMMIT") throw failedBefore();
      return result;
    } catch (error) {
      if (error instanceof RolledBack || error instanceof CommitUnknown || isRefusedCommit(error))
        throw judged(error, false);
      broken = true;
      throw noAnswer(error);
    }
  } finally {
    client.off("error", sever);
    client.off("notice", notice);
    release(broken);
  }
};

/**
 * The same in a transaction that a library begins and ends. Most libraries take a COMMIT that rolled back for a success,
 * so the last statement before it is one that fails unless the transaction is open and sound.
 */
const onceIn = async <Result>(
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
        await execute(open, entering(entries));
        for (const { lost } of entries) lost?.throwIfAborted();
        const result = await work(open);
        await conclude((text) => execute(open, text), save);
        ended = { result };
      } catch (error) {
        // A server that answers, if only that the transaction has failed.
        const answers =
          sqlstateOf(error) !== undefined ||
          (await execute(open, "select 1").then(
            () => true,
            (failure: unknown) => sqlstateOf(failure) !== undefined,
          ));
        ended = { error: judged(error, !answers) };
        throw error;
      }
    });
  } catch (error) {
    if (ended === undefined) throw judged(error, true);
    if ("result" in ended) throw isRefusedCommit(error) ? judged(error, false) : noAnswer(error);
  }
  if (ended === undefined) throw new TypeError("the library began no transaction");
  if ("error" in ended) throw ended.error;
  return ended.result;
};

const judged = (error: unknown, broken: boolean): unknown => {
  const refusal = fenceRefusal(error);
  if (refusal instanceof FenceRefusal) return refusal;
  return isPassing(error, broken)
    ? new Passing("not applied", { cause: error })
    : (olderSchema(error) ?? error);
};

const rolledBack = (client: PoolClient | Client): Promise<boolean> =>
  client.query("rollback").then(
    () => true,
    () => false,
  );
