/** The pools of the PostgreSQL driver. Resources with the same credentials share them, and their limits. */
import type { DatabaseLogin } from "../../api/config/database-login.ts";
import { type Database, maxConnections, openDatabase } from "../../postgres/database.ts";
import { parseLogin } from "../../postgres/url.ts";
import type { Clock } from "../../runtime/clock.ts";
import { type IdleQueue, makeIdleQueue } from "./idle-queue.ts";
import { makeWaitSlots, type WaitSlots } from "./wait-slots.ts";

export interface BoundaryConnection {
  /** For requests, and for the background work of active resources. */
  active: Database;
  /** For the background work of idle resources. Use it through `queue`. */
  idle: Database;
  /** Shared by all credentials for one host and port. */
  queue: IdleQueue;
  /** The name of the database role. */
  user: string;
  waiting: WaitSlots;
}

export interface Connections {
  /** On failure, `message` explains why the URL is invalid without quoting it. */
  open(login: DatabaseLogin): { ok: true; connection: BoundaryConnection } | { ok: false; message: string };
  /** Takes the connection of each resource, and closes the pools of all others. */
  keep(connections: readonly BoundaryConnection[]): void;
}

/** A replica closes a connection that it has not used for this long. */
const closeAfterMs = 10_000;

export const makeConnections = (clock: Pick<Clock, "mono" | "timer">): Connections => {
  const known = new Map<string, BoundaryConnection>();
  const queues = new Map<string, IdleQueue>();
  let resources = new Map<IdleQueue, BoundaryConnection[]>();

  const findQueue = (server: string): IdleQueue => {
    const queue: IdleQueue =
      queues.get(server) ?? makeIdleQueue(clock, () => resources.get(queue)?.length ?? 0);
    queues.set(server, queue);
    return queue;
  };

  return {
    open(login) {
      const name = JSON.stringify(login);
      const found = known.get(name);
      if (found !== undefined) return { ok: true, connection: found };
      const parsed = parseLogin(login);
      if (!parsed.ok) return parsed;
      const { address } = parsed;
      const connection = {
        active: openDatabase(address, clock, maxConnections, closeAfterMs),
        idle: openDatabase(address, clock, maxConnections, closeAfterMs),
        queue: findQueue(`${address.host}:${address.port}`),
        user: address.user,
        waiting: makeWaitSlots(clock),
      };
      known.set(name, connection);
      return { ok: true, connection };
    },
    keep(connections) {
      const used = new Set(connections);
      for (const [name, connection] of known)
        if (!used.has(connection)) {
          known.delete(name);
          void connection.active.end();
          void connection.idle.end();
        }
      resources = Map.groupBy(connections, ({ queue }) => queue);
      for (const [server, queue] of queues) if (!resources.has(queue)) queues.delete(server);
    },
  };
};
