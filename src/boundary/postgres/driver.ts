/**
 * The PostgreSQL boundary driver. Secrets are cached until a caller requests a fresh read. This is safe because the
 * boundary hash in the Lease identifies the credential that it was bound with.
 */
import { parseBoundary } from "../../api/crds/boundary-spec.ts";
import type { ResourceSpec } from "../../core/resource.ts";
import { elapsed, type MonoTime } from "../../core/time.ts";
import { type Database, openDatabase } from "../../postgres/database.ts";
import { parseLogin } from "../../postgres/url.ts";
import { inSecret, readCredential, type SecretRef } from "../../kube/database-login.ts";
import { makeBlockerPoll, takeBlockers } from "./blockers.ts";
import { installGuard } from "./install.ts";
import type { FindOptions } from "../access.ts";
import type { InstallResult } from "../port.ts";
import { makePostgresBoundary } from "./boundary.ts";
import { withServers } from "./servers.ts";
import type { DriverDeps, DriverResult, ResourceStates, RunningDriver } from "../definition.ts";
import { makeConnections } from "./connections.ts";
import { pollBoundaries, type PolledBoundary } from "./poll.ts";

/** Sessions that block an advance for this long are terminated. The advance times out 1 s later. */
const evictAfterMs = 1_000;
/** Entries unused for this long are dropped: the resource was deleted or uses another boundary. */
const maxUnusedMs = 300_000;

const alwaysActive: ResourceStates = { isActive: () => true, isFailing: () => false };

interface CachedBoundary extends PolledBoundary {
  text: string;
  version: string;
  reached: Record<"forRequests" | "inBackground", DriverResult>;
  usedAt: MonoTime;
}

export const makePostgresDriver = (deps: DriverDeps): RunningDriver => {
  const { client, clock, issuer, namespace: system, metrics, states = alwaysActive } = deps;
  const connections = makeConnections(clock);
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

  const dropUnused = (): void => {
    const now = clock.mono();
    for (const [key, { usedAt }] of entries) if (elapsed(usedAt, now) >= maxUnusedMs) entries.delete(key);
    connections.keep([...entries.values()].map(({ connection }) => connection));
  };

  const use = (entry: CachedBoundary, background = false): DriverResult => {
    entry.usedAt = clock.mono();
    return background ? entry.reached.inBackground : entry.reached.forRequests;
  };

  const reach = async (
    resource: ResourceSpec,
    { signal, background }: FindOptions,
  ): Promise<DriverResult> => {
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
    if (known?.text === text && known.version === version) return use(known, background);
    const opened = connections.open(credential.login);
    if (!opened.ok) {
      const message = inSecret(resource.namespace, spec.secretRef, opened.message);
      return { kind: "unready", reason: "SecretInvalid", message };
    }
    const { connection } = opened;
    const { active, queue, user, waiting } = connection;
    const { adminSecretRef: admin, mode, connectionTokens, roles, enforcement, transactionRoles } = spec;
    const tables = (spec.tables ?? []).map((table) => ({ ...table, keyColumn: table.keyColumn ?? null }));
    const wanted = { mode, advance, tables, connectionTokens, roles, enforcement, transactionRoles };
    const blockers = known?.blockers ?? { report: undefined, evictions: [] };
    const build = (runner: Pick<Database, "run">) =>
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
      });
    const through = (database: Pick<Database, "run">): DriverResult => ({
      kind: "reached",
      ...withServers(database, active.where, build),
      through: version,
    });
    const reached = {
      forRequests: through(active),
      inBackground: through(queue.open(connection, () => states.isActive(key))),
    };
    const entry = {
      key,
      text,
      version,
      connection,
      reached,
      usedAt: clock.mono(),
      seen: undefined,
      blockers,
    };
    entries.set(key, entry);
    dropUnused();
    return use(entry, background);
  };

  return {
    async driver(resource, options) {
      const known = entries.get(`${resource.namespace}/${resource.name}`);
      return options.fresh !== true && known?.text === resource.boundary.text
        ? use(known, options.background)
        : reach(resource, options);
    },

    watch: (changed, signal) =>
      pollBoundaries({ clock, states, list: () => entries.values(), pollBlockers }, changed, signal),

    end() {
      entries.clear();
      connections.keep([]);
    },
  };
};
