/**
 * The connections to one address. They follow the address to a new primary, and their sessions stay within the pool size.
 *
 * | event | action |
 * | --- | --- |
 * | the pool is in use, and has opened no connection for 5 s | opens the reserved connection, to see where the address leads |
 * | a new connection reaches another primary | retires the other connections |
 * | a connection is closed without a response | its session counts toward the pool size until its statement has ended |
 */
import { Pool, type PoolClient, type PoolConfig } from "pg";
import { elapsed } from "../core/time.ts";
import type { Clock } from "../runtime/clock.ts";
import { DatabaseError, databaseError } from "./errors.ts";
import { DatabaseSocket } from "./socket.ts";
import { serverId } from "./statements/server.ts";
import type { DatabaseAddress } from "./url.ts";

export interface DatabasePool {
  /** Callers that are not urgent must leave one connection of the pool unused. */
  connect(isUrgent: boolean): Promise<PoolClient>;
  /** Closes a connection whose statement may still be running. */
  abandon(client: PoolClient): void;
  /** Replaces every connection before its next use. */
  retire(): void;
  /** Closes the connections that no statement uses, and waits for the end of their sessions. Never rejects. */
  closeUnused(): Promise<void>;
  /** Checks in the background where the address leads, unless that is known from the last `maxAgeMs`. */
  checkAddress(maxAgeMs?: number): void;
  /** Increases whenever the connections are retired. */
  generation(): number;
  end(): Promise<void>;
}

export const defaultConnectMs = 5_000;
const defaultIdleMs = 60_000;
/** A server that does not respond never confirms the end of a session. */
const closeTimeoutMs = 1_000;
/** Bounds the time until a changed DNS record takes effect while the former primary still accepts writes. */
const addressIntervalMs = 5_000;

const ignore = () => undefined;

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

const openDriverPool = (address: DatabaseAddress, settings: PoolConfig): Pool => {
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
    // A parameterized statement and its transaction then take one round trip.
    pipeline: true,
    connectionTimeoutMillis: address.connectMs ?? defaultConnectMs,
    allowExitOnIdle: true,
    ...settings,
  });
  // An idle connection that breaks is replaced by the next statement.
  pool.on("error", ignore);
  // An error on a busy connection rejects its query. Listen immediately: after a process pause, one read can deliver
  // both the handshake and the disconnect.
  pool.on("connect", (client) => client.on("error", ignore));
  return pool;
};

interface SessionRow {
  pid: number;
  /** Null on a standby. */
  primary: string | null;
  running: number[];
}

/** `running` lists those of `abandoned` that still execute a statement. No timeout ends the wait for a synchronous standby. */
const describeSession = (abandoned: readonly number[], timeoutMs: number): string =>
  `begin isolation level read committed; set local statement_timeout = ${Math.ceil(timeoutMs / 2)};
  select pg_backend_pid() as pid, case when not pg_is_in_recovery() then ${serverId} end as primary, ${
    abandoned.length === 0
      ? "'{}'::integer[]"
      : `array(select a.pid from pg_stat_activity a where a.pid in (${abandoned.join()}) and a.pid <> pg_backend_pid()
          and a.application_name = 'fenceline' and a.state = 'active')`
  } as running; commit`;

/** A multi-statement query returns one result per statement. */
export const collectRows = <Row>(result: { rows: Row[] } | { rows: Row[] }[]): Row[] =>
  [result].flat().flatMap(({ rows }) => rows);

/** Undefined if the server withholds a function. A statement that needs the function then reports that itself. */
const readSession = async (
  client: PoolClient,
  abandoned: readonly number[],
  timeoutMs: number,
): Promise<SessionRow | undefined> => {
  try {
    return collectRows(await client.query<SessionRow>(describeSession(abandoned, timeoutMs)))[0];
  } catch (error) {
    if (databaseError(error, "", true).sqlstate !== "42501") throw error;
    await client.query("rollback");
    return undefined;
  }
};

export const describeAddress = ({ host, port, database }: DatabaseAddress): string =>
  `${host}:${port}/${database}`;

/**
 * `size` includes one connection that is reserved for urgent statements and for checks of the address. A connection is
 * closed after `idleMs` without a statement.
 */
export const openPool = (
  address: DatabaseAddress,
  clock: Pick<Clock, "mono" | "timer">,
  size: number,
  idleMs = defaultIdleMs,
): DatabasePool => {
  const connectMs = address.connectMs ?? defaultConnectMs;
  const ordinary = openDriverPool(address, { max: size - 1, idleTimeoutMillis: idleMs });
  let reservedSocket: DatabaseSocket | undefined;
  const reserved = openDriverPool(address, {
    max: 1,
    idleTimeoutMillis: idleMs,
    stream: () => (reservedSocket = new DatabaseSocket()),
  });
  const sessions = new WeakMap<PoolClient, { pid: number | undefined; generation: number }>();
  const abandoned = new Set<number>();
  let generation = 0;
  let primary: string | undefined;
  let checkedAt = clock.mono();

  const register = async (client: PoolClient): Promise<void> => {
    const suspects = [...abandoned];
    const cancel = clock.timer(connectMs, () =>
      client.connection.stream.destroy(new Error(`no response within ${connectMs} ms`)),
    );
    const row = await readSession(client, suspects, connectMs).finally(cancel);
    for (const pid of suspects) if (!row?.running.includes(pid)) abandoned.delete(pid);
    const reached = row?.primary ?? primary;
    if (primary !== undefined && reached !== primary) generation += 1;
    primary = reached;
    checkedAt = clock.mono();
    sessions.set(client, { pid: row?.pid, generation });
  };

  /** The ordinary connections that have passed {@link admit}. */
  const admitted = new Set<PoolClient>();
  ordinary.on("remove", (client) => admitted.delete(client));

  const admit = (client: PoolClient): void => {
    if (abandoned.size > 0 && abandoned.size + admitted.size >= size - 1)
      throw new DatabaseError(
        "unreachable",
        `${describeAddress(address)}: earlier statements are still running in the sessions ${[...abandoned].join(", ")}: check whether they wait for a synchronous standby or for storage`,
      );
    admitted.add(client);
  };

  const close = (client: PoolClient): void => {
    admitted.delete(client);
    client.release(true);
  };

  const take = async (pool: Pool): Promise<PoolClient> => {
    for (;;) {
      const client = await pool.connect();
      if (!sessions.has(client))
        try {
          await register(client);
          if (pool === ordinary) admit(client);
        } catch (error) {
          close(client);
          throw error;
        }
      if (sessions.get(client)?.generation === generation) return client;
      close(client);
    }
  };

  const reconnectReserved = async (): Promise<void> => {
    if (reserved.idleCount > 0) close(await reserved.connect());
    close(await take(reserved));
  };

  const closeAndWait = async (pool: Pool): Promise<void> => {
    const client = await pool.connect();
    const { stream } = client.connection;
    const cancel = clock.timer(closeTimeoutMs, () => stream.destroy());
    const closed = stream.closed ? undefined : new Promise((resolve) => stream.once("close", resolve));
    close(client);
    await closed;
    cancel();
  };

  return {
    connect: (isUrgent) =>
      take(isUrgent && ordinary.idleCount <= ordinary.waitingCount ? reserved : ordinary),
    abandon(client) {
      const pid = sessions.get(client)?.pid;
      if (pid !== undefined) abandoned.add(pid);
      // The driver would wait for the response.
      client.connection.stream.destroy();
      close(client);
    },
    retire: () => void (generation += 1),
    async closeUnused() {
      await Promise.allSettled(
        [ordinary, reserved].flatMap((pool) =>
          Array.from({ length: pool.idleCount - pool.waitingCount }, () => closeAndWait(pool)),
        ),
      );
    },
    checkAddress(maxAgeMs = addressIntervalMs) {
      if (elapsed(checkedAt, clock.mono()) < maxAgeMs || reserved.totalCount > reserved.idleCount) return;
      checkedAt = clock.mono();
      // A server that accepts no new connection can still serve the open ones.
      reconnectReserved().catch(ignore);
    },
    generation: () => generation,
    async end() {
      reservedSocket?.destroy();
      await Promise.all([ordinary.end(), reserved.end()]);
    },
  };
};
