/** A small connection pool for one database. Every operation has a timeout and works through any pooler. */
import { Pool, type PoolClient, type QueryResult } from "pg";
import { z } from "zod";
import type { Clock } from "../runtime/clock.ts";
import { DatabaseError, databaseError, readOnlyMessage } from "./errors.ts";
import { makeLimiter } from "../runtime/limiter.ts";
import { DatabaseSocket } from "./socket.ts";
import type { Statement } from "./sql.ts";
import type { DatabaseAddress } from "./url.ts";

export interface RunOptions {
  /** Limits the wait for a free connection, and then the operation, whose connection is discarded on expiry. */
  withinMs?: number;
  /** `lock_timeout` of the transaction. */
  lockMs?: number;
  /** May use the connection reserved for terminating blocking sessions. */
  urgent?: boolean;
  /** Makes `run` fail with SQLSTATE 25006 on a read-only connection, even if the statement only reads. */
  requireWritable?: boolean;
  signal?: AbortSignal | undefined;
}

/** Runs statements sequentially on one connection. */
export type Session = (text: string) => Promise<Record<string, unknown>[]>;

export interface Database {
  /** `host:port/database`, for messages. */
  readonly where: string;
  /** Runs a statement in its own READ COMMITTED transaction, in one round trip. @throws DatabaseError */
  run<Row>(statement: Statement<Row>, options?: RunOptions): Promise<Row[]>;
  /** Runs a parameterized statement in its own transaction. @throws DatabaseError */
  query(text: string, values: unknown[]): Promise<{ rows: Record<string, unknown>[] }>;
  /** Runs statements that manage their own transactions, then discards the connection. @throws DatabaseError */
  session<T>(use: (session: Session) => Promise<T>, options?: RunOptions): Promise<T>;
  /** Increases with every timeout, and every failure that retires the pooled connections. */
  generation(): number;
  end(): Promise<void>;
}

const ignore = () => undefined;

const maxConnections = 4;
const idleMs = 60_000;
const connectMs = 5_000;
const defaultTimeoutMs = 10_000;

/** Bounds the time until a changed DNS record takes effect while the old server still accepts writes. */
const maxLifetimeSeconds = 300;

/** A session stays read-only, or on its standby, after the address leads to a writable server again. */
const isConnectionFault = ({ kind, sqlstate }: DatabaseError): boolean =>
  kind !== "rejected" || sqlstate === "25006" || sqlstate === "55000";

const buildTlsOptions = ({ sslmode, ca, certificate }: DatabaseAddress) => {
  if (sslmode === "disable") return false;
  const trusted = { ...certificate, ...(ca !== undefined && { ca }) };
  switch (sslmode) {
    case "require":
      return { ...certificate, rejectUnauthorized: false };
    case "verify-ca":
      return { ...trusted, checkServerIdentity: () => undefined };
    case "verify-full":
      return trusted;
  }
};

const collectRows = (result: unknown): Record<string, unknown>[] => {
  // A multi-statement query returns one result per statement.
  const results = (Array.isArray(result) ? result : [result]) as QueryResult<Record<string, unknown>>[];
  return results.flatMap(({ rows }) => rows);
};

export const describeAddress = ({ host, port, database }: DatabaseAddress): string =>
  `${host}:${port}/${database}`;

/** `connections` is the maximum pool size, including one reserved for urgent statements. */
export const openDatabase = (
  address: DatabaseAddress,
  clock: Pick<Clock, "timer">,
  connections = maxConnections,
): Database => {
  const where = describeAddress(address);
  const pool = new Pool({
    host: address.host,
    port: address.port,
    stream: () => new DatabaseSocket(),
    database: address.database,
    user: address.user,
    // A function, because an empty string would make the driver consult password files and the environment.
    password: () => address.password,
    ssl: buildTlsOptions(address),
    options: address.options,
    // The driver reads omitted options from the environment.
    sslnegotiation: "postgres",
    client_encoding: "UTF8",
    application_name: "fenceline",
    max: connections,
    idleTimeoutMillis: idleMs,
    connectionTimeoutMillis: address.connectMs ?? connectMs,
    maxLifetimeSeconds,
    allowExitOnIdle: true,
  });
  // An idle connection that breaks is replaced by the next statement.
  pool.on("error", ignore);
  // An error on a busy connection rejects its query. Listen immediately: after a process pause, one read can deliver
  // both the handshake and the disconnect.
  pool.on("connect", (client) => client.on("error", ignore));
  const ordinary = makeLimiter(connections - 1);
  let queueTimeouts = 0;

  // One faulty connection retires all: finding the others by their own timeouts would multiply the recovery time.
  let generation = 0;
  const generations = new WeakMap<PoolClient, number>();
  const connect = async (): Promise<PoolClient> => {
    for (;;) {
      const client = await pool.connect();
      if (!generations.has(client)) generations.set(client, generation);
      if (generations.get(client) === generation) return client;
      client.release(true);
    }
  };

  /** Runs `use` with a connection and a timeout. `sent` tracks whether anything may have reached the server. */
  const within = async <T>(
    use: (client: PoolClient) => Promise<T>,
    { withinMs = defaultTimeoutMs, urgent = false, signal }: RunOptions,
    keep: boolean,
  ): Promise<T> => {
    signal?.throwIfAborted();
    const deadline = new AbortController();
    // Create the error lazily, because capturing its stack costs more than the rest of this function.
    const expire = () =>
      deadline.abort(
        new DatabaseError(sent ? "unknown" : "unreachable", `${where}: no response within ${withinMs} ms`),
      );
    let cancel = clock.timer(withinMs, expire);
    const ended = signal === undefined ? deadline.signal : AbortSignal.any([deadline.signal, signal]);
    let connecting: Promise<PoolClient> | undefined;
    let client: PoolClient | undefined;
    let releaseSlot: () => void = ignore;
    let sent = false;
    let isReusable = false;
    const giveUp = Promise.withResolvers<never>();
    giveUp.promise.catch(() => undefined);
    const abort = () => giveUp.reject(ended.reason);
    ended.addEventListener("abort", abort, { once: true });
    try {
      if (!urgent) {
        releaseSlot = await ordinary.take(ended);
        // Time in the queue is no fault of a connection. If it counted, a backlog would replace a connection for
        // every statement, and the cost of the new ones would sustain the backlog.
        cancel();
        cancel = clock.timer(withinMs, expire);
      }
      connecting = connect();
      client = await Promise.race([connecting, giveUp.promise]);
      sent = true;
      const result = await Promise.race([use(client), giveUp.promise]);
      isReusable = keep;
      return result;
    } catch (error) {
      if (signal?.aborted && error === signal.reason) throw error;
      const known = databaseError(error, where, sent, address.password);
      if (connecting === undefined) queueTimeouts += 1;
      else if (isConnectionFault(known)) generation += 1;
      // The connection is reusable if the server responded and the transaction has ended.
      isReusable = keep && !isConnectionFault(known);
      throw known;
    } finally {
      cancel();
      ended.removeEventListener("abort", abort);
      if (client !== undefined) client.release(!isReusable);
      // Close a connection that opens after the timeout.
      else connecting?.then((late) => late.release(true), ignore);
      releaseSlot();
    }
  };

  return {
    where,
    async run({ text, row }, options = {}) {
      const lock = options.lockMs === undefined ? "" : `set local lock_timeout = ${options.lockMs};`;
      const rows = await within(
        async (client) => {
          try {
            const check = options.requireWritable ? "show transaction_read_only;" : "";
            const all = collectRows(
              await client.query(`begin isolation level read committed; ${check}${lock} ${text}; commit`),
            );
            if (options.requireWritable && all.shift()?.["transaction_read_only"] === "on")
              throw new DatabaseError("rejected", `${where}: ${readOnlyMessage} (SQLSTATE 25006)`, "25006");
            return all;
          } catch (error) {
            if (!isConnectionFault(databaseError(error, where, true))) await client.query("rollback");
            throw error;
          }
        },
        options,
        true,
      );
      const read = z.array(row).safeParse(rows);
      if (!read.success)
        throw new DatabaseError(
          "rejected",
          `${where}: unexpected result from the schema fenceline: check that its version matches this release`,
        );
      return read.data;
    },
    query: (text, values) =>
      within((client) => client.query<Record<string, unknown>>(text, values), {}, true),
    session: (use, options = {}) =>
      within((client) => use(async (text) => collectRows(await client.query(text))), options, false),
    generation: () => generation + queueTimeouts,
    end: () => pool.end(),
  };
};

const checkWritable: Statement<{ writable: boolean }> = {
  text: "select not pg_is_in_recovery() as writable",
  row: z.object({ writable: z.boolean() }),
};

/** Opens the first address that accepts the credentials and is writable. As in libpq, a rejected login ends the search. */
export const openFirst = async (
  addresses: readonly DatabaseAddress[],
  clock: Pick<Clock, "timer">,
): Promise<Database & { address: DatabaseAddress }> => {
  const failures: DatabaseError[] = [];
  for (const [index, address] of addresses.entries()) {
    const database = openDatabase(address, clock);
    const failure = await database
      .run(checkWritable, { withinMs: (address.connectMs ?? connectMs) + defaultTimeoutMs })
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
