/** Runs statements on one database. Each has a timeout in the client and a shorter one in the server, through any pooler. */
import type { PoolClient } from "pg";
import { z } from "zod";
import { elapsed } from "../core/time.ts";
import type { Clock } from "../runtime/clock.ts";
import { DatabaseError, databaseError, readOnlyMessage } from "./errors.ts";
import { makeLimiter } from "../runtime/limiter.ts";
import { collectRows, defaultConnectMs, describeAddress, openPool } from "./pool.ts";
import type { Statement } from "./sql.ts";
import { requireServer, type ServerRule } from "./statements/server.ts";
import type { DatabaseAddress } from "./url.ts";

export interface RunOptions {
  /** Limits the wait for a free connection, and then the operation. The server cancels it slightly earlier. */
  withinMs?: number;
  /** `lock_timeout` of the transaction. */
  lockMs?: number;
  /** May use the connection reserved for terminating blocking sessions. */
  urgent?: boolean;
  /** Makes `run` fail with SQLSTATE 25006 on a read-only connection, even if the statement only reads. */
  requireWritable?: boolean;
  /** On another server, `run` and `query` fail with SQLSTATE FNC07 before the statement. */
  server?: ServerRule | undefined;
  signal?: AbortSignal | undefined;
}

/** Runs statements sequentially on one connection. */
export type Session = (text: string) => Promise<Record<string, unknown>[]>;

export interface Database {
  /** `host:port/database`, for messages. */
  readonly where: string;
  /** Runs a statement in its own READ COMMITTED transaction, in one round trip. @throws DatabaseError */
  run<Row>(statement: Statement<Row>, options?: RunOptions): Promise<Row[]>;
  /** Runs a parameterized statement in the same way. @throws DatabaseError */
  query(
    text: string,
    values: unknown[],
    options?: Pick<RunOptions, "server">,
  ): Promise<{ rows: Record<string, unknown>[] }>;
  /** Runs statements that manage their own transactions, then discards the connection. @throws DatabaseError */
  session<T>(use: (session: Session) => Promise<T>, options?: RunOptions): Promise<T>;
  /** Increases with every timeout, and every failure that retires the pooled connections. */
  generation(): number;
  /** Closes the connections that no statement uses, and waits for the end of their sessions. Never rejects. */
  closeUnused(): Promise<void>;
  end(): Promise<void>;
}

const ignore = () => undefined;

/** The default size of a pool. */
export const maxConnections = 4;
const defaultTimeoutMs = 10_000;
/** The part of the client's remaining time that the server gets. The rest is for the response. */
const serverShare = 0.9;
/** After a statement has reached the wrong server, the address is checked this often. */
const wrongServerIntervalMs = 500;

/** A session stays read-only, or on its standby, after the address leads to a writable server again. */
const isConnectionFault = ({ kind, sqlstate }: DatabaseError): boolean =>
  kind !== "rejected" || sqlstate === "25006" || sqlstate === "55000";

/** The open connections are the only ones that a full server has for this pool. */
const isServerFull = ({ sqlstate }: DatabaseError): boolean => sqlstate === "53300";

/** Replaces the server's own limits, which could end an advance before it evicts. PostgreSQL 17 added the last one. */
const setTimeouts = (ms: number): string =>
  `set local statement_timeout = ${ms}; set local idle_in_transaction_session_timeout = ${ms};
  select where case when current_setting('transaction_timeout', true) <> '0' then set_config('transaction_timeout', '0', true) is null end`;

/** No query may precede the choice of an isolation level, or the rollback of a transaction that has failed. */
const addTimeouts = (text: string, timeouts: string): string =>
  /^(begin|rollback)\b/.test(text) ? `${text}; ${timeouts}` : `${timeouts}; ${text}`;

const begin = (timeout: string, { lockMs, server }: RunOptions): string =>
  [
    "begin isolation level read committed",
    timeout,
    ...(lockMs === undefined ? [] : [`set local lock_timeout = ${lockMs}`]),
    ...(server === undefined ? [] : [requireServer(server)]),
  ].join("; ");

/** Settles like `promise`, or rejects with the signal's reason if that is aborted first. */
export const unlessAborted = <T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> =>
  signal === undefined
    ? promise
    : new Promise((resolve, reject) => {
        const abort = () => reject(signal.reason);
        if (signal.aborted) abort();
        signal.addEventListener("abort", abort, { once: true });
        promise.finally(() => signal.removeEventListener("abort", abort)).then(resolve, reject);
      });

/** `timeout` returns the statements that limit the server to the time that is left. */
type TimedOperation<T> = (client: PoolClient, timeout: () => string) => Promise<T>;

type Rows = Record<string, unknown>[];

const queryRows = async (client: PoolClient, text: string, values?: unknown[]): Promise<Rows> =>
  collectRows(await client.query<Rows[number]>(text, values));

/** `connections` is the maximum pool size, including one reserved for urgent statements. An unused one is closed after `idleMs`. */
export const openDatabase = (
  address: DatabaseAddress,
  clock: Pick<Clock, "mono" | "timer">,
  connections = maxConnections,
  idleMs?: number,
): Database => {
  const where = describeAddress(address);
  const pool = openPool(address, clock, connections, idleMs);
  const ordinary = makeLimiter(connections - 1);
  /** The deadline of each operation in progress, with its caller's signal. */
  const operations = new Map<AbortController, AbortSignal | undefined>();
  let transientFailures = 0;

  /** One faulty connection retires all: finding the others by their own timeouts would multiply the recovery time. */
  const recordFailure = (error: DatabaseError, wasQueued: boolean): void => {
    if (wasQueued || isServerFull(error) || error.sqlstate === "57014") transientFailures += 1;
    else if (isConnectionFault(error)) pool.retire();
    else if ("isWrongServer" in error.detail) pool.checkAddress(wrongServerIntervalMs);
  };

  /**
   * Runs `use` with a connection and a timeout. With `keep`, an abort does not end a statement that was sent: closing
   * its connection would not stop it, and the next statement would add a session.
   */
  const within = async <T>(
    use: TimedOperation<T>,
    { withinMs = defaultTimeoutMs, urgent = false, signal }: RunOptions,
    keep: boolean,
  ): Promise<T> => {
    signal?.throwIfAborted();
    const deadline = new AbortController();
    // Create the error lazily, because capturing its stack costs more than the rest of this function.
    const expire = () =>
      deadline.abort(
        new DatabaseError(client ? "unknown" : "unreachable", `${where}: no response within ${withinMs} ms`),
      );
    let cancel = clock.timer(withinMs, expire);
    const ended = signal === undefined ? deadline.signal : AbortSignal.any([deadline.signal, signal]);
    const interrupted = keep ? deadline.signal : ended;
    let connecting: Promise<PoolClient> | undefined;
    let client: PoolClient | undefined;
    let releaseSlot: () => void = ignore;
    let isReusable = false;
    operations.set(deadline, signal);
    try {
      if (!urgent) {
        releaseSlot = await ordinary.take(ended);
        // Time in the queue is no fault of a connection. If it counted, a backlog would replace a connection for
        // every statement, and the cost of the new ones would sustain the backlog.
        cancel();
        cancel = clock.timer(withinMs, expire);
      }
      const start = clock.mono();
      const leftMs = () => Math.max(1, Math.floor(serverShare * (withinMs - elapsed(start, clock.mono()))));
      connecting = pool.connect(urgent);
      client = await unlessAborted(connecting, ended);
      pool.checkAddress();
      const result = await unlessAborted(
        use(client, () => setTimeouts(leftMs())),
        interrupted,
      );
      isReusable = keep;
      return result;
    } catch (error) {
      if (signal?.aborted && error === signal.reason) throw error;
      const known = databaseError(error, where, client !== undefined, address.password);
      recordFailure(known, connecting === undefined);
      // The connection is reusable if the server responded and the transaction has ended.
      isReusable = keep && !isConnectionFault(known);
      throw known;
    } finally {
      cancel();
      operations.delete(deadline);
      // Close a connection that opens after the timeout.
      if (client === undefined) connecting?.then((late) => late.release(true), ignore);
      else if (interrupted.aborted) pool.abandon(client);
      else client.release(!isReusable);
      releaseSlot();
    }
  };

  return {
    where,
    async run({ text, row }, options = {}) {
      const transact: TimedOperation<Rows> = async (client, timeout) => {
        try {
          const check = options.requireWritable ? "show transaction_read_only;" : "";
          const all = await queryRows(client, `${begin(timeout(), options)}; ${check} ${text}; commit`);
          if (options.requireWritable && all.shift()?.["transaction_read_only"] === "on")
            throw new DatabaseError("rejected", `${where}: ${readOnlyMessage} (SQLSTATE 25006)`, "25006");
          return all;
        } catch (error) {
          if (!isConnectionFault(databaseError(error, where, true))) await client.query("rollback");
          throw error;
        }
      };
      const read = z
        .array(row)
        .safeParse(await unlessAborted(within(transact, options, true), options.signal));
      if (!read.success)
        throw new DatabaseError(
          "rejected",
          `${where}: unexpected result from the schema fenceline: check that its version matches this release`,
        );
      return read.data;
    },
    query(text, values, options = {}) {
      const transact: TimedOperation<{ rows: Rows }> = async (client, timeout) => {
        // After a failure, COMMIT rolls the transaction back.
        const steps = [
          queryRows(client, begin(timeout(), options)),
          queryRows(client, text, values),
          queryRows(client, "commit"),
        ];
        await Promise.allSettled(steps);
        return { rows: (await Promise.all(steps)).flat() };
      };
      return within(transact, options, true);
    },
    session: (use, options = {}) =>
      within(
        (client, timeout) => use((text) => queryRows(client, addTimeouts(text, timeout()))),
        options,
        false,
      ),
    generation: () => pool.generation() + transientFailures,
    closeUnused: () => pool.closeUnused(),
    end() {
      for (const [deadline, signal] of operations) if (signal?.aborted) deadline.abort(signal.reason);
      return pool.end();
    },
  };
};

const checkWritable: Statement<{ writable: boolean }> = {
  text: "select not pg_is_in_recovery() as writable",
  row: z.object({ writable: z.boolean() }),
};

/** Opens the first address that accepts the credentials and is writable. As in libpq, a rejected login ends the search. */
export const openFirst = async (
  addresses: readonly DatabaseAddress[],
  clock: Pick<Clock, "mono" | "timer">,
): Promise<Database & { address: DatabaseAddress }> => {
  const failures: DatabaseError[] = [];
  for (const [index, address] of addresses.entries()) {
    const database = openDatabase(address, clock);
    const failure = await database
      .run(checkWritable, { withinMs: (address.connectMs ?? defaultConnectMs) + defaultTimeoutMs })
      .then(([row]) =>
        row?.writable
          ? undefined
          : new DatabaseError(
              "unreachable",
              `${database.where}: the server is a standby: connect to the primary`,
            ),
      )
      .catch((error: unknown) => databaseError(error, database.where, false));
    if (failure === undefined) return { ...database, address };
    failures.push(failure);
    await database.end();
    const next = addresses[index + 1];
    if (failure.kind === "rejected" && (next?.host !== address.host || next.port !== address.port)) break;
  }
  throw failures.find(({ kind }) => kind === "rejected") ?? failures.at(-1) ?? new TypeError("no address");
};
