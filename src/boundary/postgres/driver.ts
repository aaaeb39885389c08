/**
 * The PostgreSQL boundary driver. Secrets are cached until a caller requests a fresh read. This is safe because the
 * boundary hash in the Lease identifies the credential that it was bound with.
 */
import type { DatabaseLogin } from "../../api/config/database-login.ts";
import { parseBoundary } from "../../api/crds/boundary-spec.ts";
import type { ResourceSpec } from "../../core/resource.ts";
import { elapsed, type MonoTime } from "../../core/time.ts";
import { type Database, openDatabase } from "../../postgres/database.ts";
import { DatabaseError } from "../../postgres/errors.ts";
import { marks } from "../../postgres/statements/mark.ts";
import { parseLogin } from "../../postgres/url.ts";
import type { Clock } from "../../runtime/clock.ts";
import { inSecret, readCredential, type SecretRef } from "../../kube/database-login.ts";
import { type BlockerMemory, makeBlockerPoll, takeBlockers } from "./blockers.ts";
import { installGuard } from "./install.ts";
import type { InstallResult } from "../port.ts";
import { makePostgresBoundary } from "./boundary.ts";
import { withServers } from "./servers.ts";
import type { DriverDeps, DriverResult, RunningDriver } from "../definition.ts";
import { makeWaitSlots, type WaitSlots } from "./wait-slots.ts";

/** Sessions that block an advance for this long are terminated. The advance times out 1 s later. */
const evictAfterMs = 1_000;
const pollIntervalMs = 1_000;
const pollTimeoutMs = 2_000;
/** Entries unused for this long are dropped: the resource was deleted or uses another boundary. */
const maxIdleMs = 300_000;

interface BoundaryConnection {
  database: Database;
  /** The name of the database role. */
  user: string;
  waiting: WaitSlots;
}

interface Connections {
  /** On failure, `message` explains why the URL is invalid without quoting it. */
  open(login: DatabaseLogin): { ok: true; connection: BoundaryConnection } | { ok: false; message: string };
  /** Closes every pool that is not in `connections`. */
  keep(connections: ReadonlySet<BoundaryConnection>): void;
}

/** Resources with the same credentials share one pool, so the connection limit applies to all of them together. */
const makeConnections = (clock: Pick<Clock, "mono" | "timer">): Connections => {
  const known = new Map<string, BoundaryConnection>();
  return {
    open(login) {
      const name = JSON.stringify(login);
      const found = known.get(name);
      if (found !== undefined) return { ok: true, connection: found };
      const parsed = parseLogin(login);
      if (!parsed.ok) return parsed;
      const connection = {
        database: openDatabase(parsed.address, clock),
        user: parsed.address.user,
        waiting: makeWaitSlots(clock),
      };
      known.set(name, connection);
      return { ok: true, connection };
    },
    keep(connections) {
      for (const [name, connection] of known)
        if (!connections.has(connection)) {
          known.delete(name);
          void connection.database.end();
        }
    },
  };
};

interface CachedBoundary {
  key: `${string}/${string}`;
  text: string;
  version: string;
  connection: BoundaryConnection;
  reached: DriverResult;
  usedAt: MonoTime;
  /** The boundary's state at the last poll. */
  seen: string | undefined;
  blockers: BlockerMemory;
}

export const makePostgresDriver = (deps: DriverDeps): RunningDriver => {
  const { client, clock, issuer, namespace: system, metrics } = deps;
  const connections: Connections = makeConnections(clock);
  const entries = new Map<string, CachedBoundary>();
  const onEvicted = () => metrics.evictionsTotal.inc();
  const pollBlockers = makeBlockerPoll({ clock, issuer, onEvicted, find: (key) => entries.get(key) });

  const login = (resource: ResourceSpec, ref: SecretRef, signal?: AbortSignal) =>
    readCredential(client, system, resource.namespace, ref, signal);

  /** The table owner's credentials are rarely needed, so neither they nor the connection are cached. */
  const install = async (
    resource: ResourceSpec,
    ref: SecretRef,
    wanted: Parameters<typeof installGuard>[1],
    signal?: AbortSignal,
  ): Promise<InstallResult> => {
    const credential = await login(resource, ref, signal);
    if (credential.kind === "unready") return { outcome: "failed", message: credential.message };
    const parsed = parseLogin(credential.login);
    if (!parsed.ok) return { outcome: "failed", message: inSecret(resource.namespace, ref, parsed.message) };
    const database = openDatabase(parsed.address, clock);
    try {
      return await installGuard(database, wanted, signal);
    } finally {
      await database.end();
    }
  };

  const dropIdle = (): void => {
    const now = clock.mono();
    for (const [key, { usedAt }] of entries) if (elapsed(usedAt, now) >= maxIdleMs) entries.delete(key);
    connections.keep(new Set([...entries.values()].map(({ connection }) => connection)));
  };

  const reach = async (resource: ResourceSpec, signal: AbortSignal | undefined): Promise<DriverResult> => {
    const key = `${resource.namespace}/${resource.name}` as const;
    const { text } = resource.boundary;
    const { postgresql: spec, advance } = parseBoundary(text);
    if (spec === undefined)
      return {
        kind: "unready",
        reason: "BoundaryNotSupported",
        message: "spec.boundary.postgresql is missing",
      };
    const credential = await login(resource, spec.secretRef, signal);
    if (credential.kind === "unready") return credential;
    const { version } = credential;
    const known = entries.get(key);
    if (known?.text === text && known.version === version) {
      known.usedAt = clock.mono();
      return known.reached;
    }
    const opened = connections.open(credential.login);
    if (!opened.ok) {
      const message = inSecret(resource.namespace, spec.secretRef, opened.message);
      return { kind: "unready", reason: "SecretInvalid", message };
    }
    const { database, user, waiting } = opened.connection;
    const { adminSecretRef: admin, mode, connectionTokens, roles, enforcement, transactionRoles } = spec;
    const tables = (spec.tables ?? []).map((table) => ({ ...table, keyColumn: table.keyColumn ?? null }));
    const wanted = { mode, advance, tables, connectionTokens, roles, enforcement, transactionRoles };
    const blockers = known?.blockers ?? { report: undefined, evictions: [] };
    const built = withServers(database, database.where, (runner) =>
      makePostgresBoundary({
        database: runner,
        waiting,
        resource: key,
        issuer,
        clock,
        evictAfterMs,
        onEvicted,
        wanted,
        takeBlockers: async () => takeBlockers(blockers),
        keyed: resource.keys !== undefined,
        ...(admin !== undefined && {
          install: (signal?: AbortSignal) =>
            install(resource, admin, { ...wanted, resource: key, issuer: user }, signal),
        }),
      }),
    );
    const reached = { kind: "reached", ...built, through: version } as const;
    entries.set(key, {
      key,
      text,
      version,
      connection: opened.connection,
      reached,
      usedAt: clock.mono(),
      seen: undefined,
      blockers,
    });
    dropIdle();
    return reached;
  };

  /** Returns a fingerprint of each boundary's state, for change detection. */
  const pollConnection = async (
    connection: BoundaryConnection,
    of: readonly CachedBoundary[],
    signal: AbortSignal,
  ) => {
    try {
      const rows = await connection.database.run(marks(of.map(({ key }) => key)), {
        withinMs: pollTimeoutMs,
        requireWritable: true,
        signal,
      });
      const fingerprints = new Map(
        rows.map((row) => [row.resource, `${row.server} ${row.closing ?? ""} ${row.granted} ${row.refused}`]),
      );
      // A reconcile that failed between two successful polls is repeated, too.
      const generation = connection.database.generation();
      return (key: string) => `${generation} ${fingerprints.get(key) ?? "missing"}`;
    } catch (error) {
      if (!(error instanceof DatabaseError)) throw error;
      return () => "away";
    }
  };

  /** Skips a database whose last poll is still in progress, so one that does not respond delays no other. */
  const watch: NonNullable<RunningDriver["watch"]> = async (changed, signal) => {
    const polls = new Map<BoundaryConnection, Promise<void>>();
    const failed = new AbortController();
    const ended = AbortSignal.any([signal, failed.signal]);
    const poll = async (connection: BoundaryConnection, of: readonly CachedBoundary[]): Promise<void> => {
      try {
        const fingerprints = await pollConnection(connection, of, signal);
        for (const entry of of) {
          const seen = fingerprints(entry.key);
          if (entry.seen !== seen) changed(entry.key);
          entry.seen = seen;
        }
        // A second timeout would delay the poll that notices the database's recovery.
        if (of.some(({ seen }) => seen !== "away"))
          for (const key of await pollBlockers(connection.database, of, signal)) changed(key);
      } catch (error) {
        failed.abort(error);
      }
      polls.delete(connection);
    };
    try {
      for (;;) {
        await clock.sleep(pollIntervalMs, ended);
        for (const [connection, of] of Map.groupBy(entries.values(), ({ connection }) => connection))
          if (!polls.has(connection)) polls.set(connection, poll(connection, of));
      }
    } catch (error) {
      await Promise.all(polls.values());
      if (!signal.aborted) throw error;
    }
  };

  return {
    async driver(resource, { fresh = false, signal }) {
      const known = entries.get(`${resource.namespace}/${resource.name}`);
      if (!fresh && known !== undefined && known.text === resource.boundary.text) {
        known.usedAt = clock.mono();
        return known.reached;
      }
      return reach(resource, signal);
    },

    watch,

    end() {
      entries.clear();
      connections.keep(new Set());
    },
  };
};
