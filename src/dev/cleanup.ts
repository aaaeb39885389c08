/** Records the guard's state in each database before `fenceline dev` uses it, and restores that state on exit. */
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { type BoundarySpec, parseBoundary } from "../api/boundary-spec.ts";
import type { DatabaseLogin } from "../api/database-login.ts";
import { systemNamespace } from "../api/names.ts";
import type { RunningDriver } from "../boundary/definition.ts";
import { messageOf } from "../core/message.ts";
import { readCredential } from "../kube/database-login.ts";
import { keyOf } from "../kube/leases.ts";
import type { KubeClient } from "../kube/types.ts";
import { type Database, describeAddress } from "../postgres/database.ts";
import { DatabaseError } from "../postgres/errors.ts";
import { removeSchema } from "../postgres/schema.ts";
import { sql } from "../postgres/sql.ts";
import { parseLogin } from "../postgres/url.ts";
import type { Clock } from "../runtime/clock.ts";
import { withLogin } from "./database.ts";

export interface DatabaseUse {
  where: string;
  login: DatabaseLogin;
  /** Whether the guard is installed with this login. */
  installs: boolean;
}

/** Lists the databases that the Secrets of a boundary lead to, the administrator's first. */
export const listDatabaseUses = async (
  client: KubeClient,
  namespace: string,
  { postgresql }: BoundarySpec,
): Promise<DatabaseUse[]> => {
  const uses: DatabaseUse[] = [];
  for (const ref of [postgresql?.adminSecretRef, postgresql?.secretRef]) {
    const found = ref && (await readCredential(client, systemNamespace, namespace, ref));
    if (found?.kind !== "read") continue;
    const parsed = parseLogin(found.login);
    if (parsed.ok)
      uses.push({
        where: describeAddress(parsed.address),
        login: found.login,
        installs: ref === postgresql?.adminSecretRef,
      });
  }
  return uses;
};

const defaultPolicy = { connectionTokens: "false", roles: "{}", enforcement: "Enforce" };

/** The settings are PostgreSQL literals. Schemas before version 5 have none. */
const readPolicies = async (database: Database): Promise<Map<string, typeof defaultPolicy>> => {
  const table = await database.run({
    text: "select where to_regclass('fenceline.policy') is not null",
    row: z.unknown(),
  });
  if (table.length === 0) return new Map();
  const rows = await database.run({
    text: `select resource, connection_tokens::text as "connectionTokens", roles::text, enforcement from fenceline.policy`,
    row: z.object({
      resource: z.string(),
      connectionTokens: z.string(),
      roles: z.string(),
      enforcement: z.string(),
    }),
  });
  return new Map(rows.map(({ resource, ...policy }) => [resource, policy]));
};

/** Undefined if the schema is not installed. */
const readGuards = async (database: Database) => {
  const schema = await database.run({
    text: "select from pg_namespace where nspname = 'fenceline'",
    row: z.unknown(),
  });
  if (schema.length === 0) return undefined;
  const policies = await readPolicies(database);
  const guards = await database.run({
    text: `select resource, issuer, mode, advance,
      array(select relid::text from fenceline.guarded g where g.resource = m.resource) as tables from fenceline.mark m`,
    row: z.object({
      resource: z.string(),
      issuer: z.string().nullable(),
      mode: z.string(),
      advance: z.string(),
      tables: z.array(z.string()),
    }),
  });
  return guards.map((guard) => ({ ...guard, policy: policies.get(guard.resource) ?? defaultPolicy }));
};

/** Undefined if the schema is not installed. */
const canReleaseMarks = async (database: Database): Promise<boolean | undefined> => {
  const [found] = await database.run({
    text: `select has_table_privilege(oid, 'UPDATE') as allowed from pg_class
      where relnamespace = to_regnamespace('fenceline') and relname = 'mark'`,
    row: z.object({ allowed: z.boolean() }),
  });
  return found?.allowed;
};

interface RecordedDatabase extends DatabaseUse {
  before: Awaited<ReturnType<typeof readGuards>>;
}

const lockMs = 5_000;

/** `issuer` identifies this run; `exempt` selects databases that are kept as they are or discarded as a whole. */
export const makeCleanup = (deps: {
  client: KubeClient;
  clock: Clock;
  issuer: string;
  exempt: (where: string) => boolean;
}) => {
  const { client, clock, issuer, exempt } = deps;
  const recorded = new Map<string, RecordedDatabase>();
  const managed = new Set<string>();
  const releasable = new Set<string>();

  // High-water marks are never lowered. Without an issuer, the next run or a cluster continues above them.
  const releaseMarks = [
    sql`update fenceline.mark set issuer = null, home = null where issuer = ${issuer}`,
    sql`delete from fenceline.sequence where issuer = ${issuer}`,
  ].join("; ");

  const describeRepair = ({ installs }: RecordedDatabase): string =>
    installs
      ? "run fenceline guard remove there as an administrator"
      : `pass an administrator's URL with --database-url-file next time. To let a cluster or another fenceline dev grant tokens, run there as an administrator: ${releaseMarks}`;

  const record = async (use: DatabaseUse): Promise<void> => {
    if (exempt(use.where)) return;
    const before = recorded.has(use.where) ? undefined : await withLogin(use.login, clock, readGuards);
    // A concurrent call may have finished first, and the guard may have been installed since.
    const first = recorded.get(use.where) ?? { ...use, before };
    recorded.set(
      use.where,
      first.installs || (releasable.has(use.where) && !use.installs) ? first : { ...first, ...use },
    );
  };

  /** Explains why a guard that these logins do not install could not be released on exit. */
  const findObstacle = async (uses: readonly DatabaseUse[]): Promise<string | undefined> => {
    for (const { where, login } of uses) {
      if (exempt(where) || releasable.has(where)) continue;
      if (uses.some((use) => use.installs && use.where === where)) continue;
      const allowed = await withLogin(recorded.get(where)?.login ?? login, clock, canReleaseMarks);
      if (allowed === false)
        return `${where}: the database role cannot release the guard on exit, so a cluster would get IssuerMismatch: pass --database-url-file with an administrator's URL for the same host, port and database`;
      if (allowed) releasable.add(where);
    }
    return undefined;
  };

  const restore = async (database: Database, { before, installs }: RecordedDatabase): Promise<void> => {
    const now = await readGuards(database);
    if (now === undefined) return;
    if (
      before === undefined &&
      installs &&
      now.every((guard) => guard.issuer === null || guard.issuer === issuer)
    ) {
      await removeSchema(database);
      return;
    }
    const run = (text: string) => database.run({ text, row: z.unknown() }, { lockMs });
    const ours = now.filter(
      (guard) => guard.issuer === issuer || (guard.issuer === null && managed.has(guard.resource)),
    );
    const previous = new Map(before?.map((guard) => [guard.resource, guard]));
    for (const { resource, tables, mode, advance, policy } of ours.filter((guard) =>
      managed.has(guard.resource),
    )) {
      const old = previous.get(resource);
      for (const table of tables)
        if (old?.tables.includes(table) !== true)
          await run(sql`select fenceline.unguard(${table}::oid::regclass)`);
      const { connectionTokens, roles, enforcement } = old?.policy ?? defaultPolicy;
      // Connection tokens restrict the mode, so they are off while it changes. They also have their own trigger.
      if (!isDeepStrictEqual(policy, { connectionTokens, roles, enforcement }))
        await run(sql`select fenceline.configure_policy(${resource}, false);
          select fenceline.configure(${resource}, ${old?.mode ?? mode}, ${old?.advance ?? advance});
          select fenceline.configure_policy(${resource}, ${connectionTokens}, ${roles}, ${enforcement});
          select fenceline.guard(g.relid, g.resource) from fenceline.guarded g join pg_class c on c.oid = g.relid
            where g.resource = ${resource}`);
      else if (old !== undefined)
        await run(sql`select fenceline.configure(${resource}, ${old.mode}, ${old.advance})`);
    }
    if (ours.length > 0) await run(releaseMarks);
  };

  return {
    record,

    /** @throws if a guard could not be released on exit. An unreachable database is checked on first use. */
    async assertRestorable(uses: readonly DatabaseUse[]): Promise<void> {
      const obstacle = await findObstacle(uses).catch((error: unknown) => {
        if (!(error instanceof DatabaseError)) throw error;
        return undefined;
      });
      if (obstacle !== undefined) throw new Error(obstacle);
    },

    /** Keeps the driver away from a database until its state is recorded. */
    wrap: (real: RunningDriver): RunningDriver => ({
      ...real,
      async driver(resource, options) {
        try {
          const uses = await listDatabaseUses(
            client,
            resource.namespace,
            parseBoundary(resource.boundary.text),
          );
          const message = await findObstacle(uses);
          if (message !== undefined) return { kind: "unready", reason: "BoundaryUnreachable", message };
          for (const use of uses) {
            await record(use);
            if (use.installs) managed.add(keyOf(resource));
          }
        } catch (error) {
          if (!(error instanceof DatabaseError)) throw error;
          return { kind: "unready", reason: "BoundaryUnreachable", message: error.message };
        }
        return real.driver(resource, options);
      },
    }),

    /** @throws if a database could not be restored, after trying all the others. */
    async restoreAll(): Promise<void> {
      const failures: string[] = [];
      for (const entry of [...recorded.values()].toReversed())
        await withLogin(entry.login, clock, (database) => restore(database, entry)).catch((error: unknown) =>
          failures.push(`${messageOf(error)}; ${describeRepair(entry)}`),
        );
      if (failures.length > 0) throw new Error(`database cleanup failed: ${failures.join("; ")}`);
    },
  };
};
