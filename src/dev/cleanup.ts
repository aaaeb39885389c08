/** Records the guard's state in each database before `fenceline dev` uses it, and restores that state on exit. */
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { type BoundarySpec, parseBoundary } from "../api/crds/boundary-spec.ts";
import type { DatabaseLogin } from "../api/config/database-login.ts";
import { systemNamespace } from "../api/names.ts";
import type { RunningDriver } from "../boundary/definition.ts";
import { guardTables, unguardTables } from "../boundary/postgres/install.ts";
import { completePolicy, readTransactionRoles } from "../boundary/postgres/policy.ts";
import { messageOf } from "../core/message.ts";
import { readCredential } from "../kube/database-login.ts";
import { keyOf } from "../kube/leases.ts";
import type { KubeClient } from "../kube/types.ts";
import type { Database } from "../postgres/database.ts";
import { describeAddress } from "../postgres/pool.ts";
import { DatabaseError } from "../postgres/errors.ts";
import { removeSchema, SchemaError } from "../postgres/schema.ts";
import { sql } from "../postgres/sql.ts";
import { tableText } from "../postgres/statements/guard.ts";
import { parseLogin } from "../postgres/url.ts";
import type { Clock } from "../runtime/clock.ts";
import { withLogin } from "./database.ts";
import { type ExistingGuard, hasSchema, readGuard } from "./guards.ts";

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

const holds = async (database: Database, condition: string): Promise<boolean> =>
  (await database.run({ text: `select where ${condition}`, row: z.unknown() })).length > 0;

/** True without the schema: the role that installs it also owns the marks. */
const canReleaseMarks = (database: Database): Promise<boolean> =>
  holds(
    database,
    `not exists (select from pg_class where relnamespace = to_regnamespace('fenceline') and relname = 'mark'
      and not has_table_privilege(oid, 'UPDATE'))`,
  );

/** A database as it was before this run first used it. */
interface RecordedDatabase {
  hadSchema: boolean;
  hadRoles: boolean;
  /** By URL. */
  logins: Map<string, DatabaseUse & { releases: boolean }>;
  /** The guard of each resource that this run manages, and the login that can change it. */
  guards: Map<string, { login: DatabaseLogin; before: ExistingGuard | undefined }>;
  warned: boolean;
}

type ExistingTable = ExistingGuard["tables"][number];

/** A migration can rename a table, and a restore gives it another OID. */
const findTable = (tables: readonly ExistingTable[], table: ExistingTable): ExistingTable | undefined =>
  tables.find(({ oid }) => oid === table.oid) ?? tables.find((one) => tableText(one) === tableText(table));

/** Prefers a login that can release marks, then one that installs the guard. */
const rank = ({ installs, releases }: { installs: boolean; releases: boolean }): number =>
  2 * Number(releases) + Number(installs);

/** Undoes this run's changes to one guard. */
const restoreGuard = async (
  database: Database,
  resource: string,
  now: ExistingGuard,
  before?: ExistingGuard,
) => {
  const wanted = before ?? { ...now, ...completePolicy({}), tables: [] };
  if (isDeepStrictEqual(now, { ...wanted, issuer: now.issuer })) return;
  await unguardTables(
    database,
    now.tables.filter((table) => findTable(wanted.tables, table) === undefined),
    {},
  );
  await guardTables(database, resource, {
    ...wanted,
    tables: now.tables.flatMap((table) => {
      const original = findTable(wanted.tables, table);
      return original === undefined ? [] : [{ ...table, keyColumn: original.keyColumn }];
    }),
  });
};

/** `issuer` identifies this run; `exempt` selects databases that are kept as they are or discarded as a whole. */
export const makeCleanup = (deps: {
  client: KubeClient;
  clock: Clock;
  issuer: string;
  exempt: (where: string) => boolean;
  warn: (text: string) => void;
}) => {
  const { client, clock, issuer, exempt, warn } = deps;
  const recorded = new Map<string, RecordedDatabase>();

  // High-water marks are never lowered. Without an issuer, the next run or a cluster continues above them.
  const releaseMarks = [
    sql`update fenceline.mark set issuer = null, home = null where issuer = ${issuer}`,
    sql`delete from fenceline.sequence where issuer = ${issuer}`,
  ].join("; ");
  const manualRelease = `To let a cluster or another fenceline dev grant tokens, run there as an administrator: ${releaseMarks}`;

  const recordLogin = async (use: DatabaseUse): Promise<void> => {
    if (exempt(use.where)) return;
    const known = recorded.get(use.where)?.logins.get(use.login.url);
    if (known !== undefined) {
      known.installs ||= use.installs;
      return;
    }
    await withLogin(use.login, clock, async (database) => {
      const hadSchema = await hasSchema(database);
      const hadRoles = await holds(
        database,
        "exists (select from pg_roles where starts_with(rolname, 'fenceline_'))",
      );
      const releases = await canReleaseMarks(database);
      // A concurrent call may have finished first, and the guard may have been installed since.
      const entry = recorded.get(use.where) ?? {
        hadSchema,
        hadRoles,
        logins: new Map(),
        guards: new Map(),
        warned: false,
      };
      entry.logins.set(use.login.url, { ...use, releases });
      recorded.set(use.where, entry);
    });
  };

  /** Records the databases, and warns about each guard that cannot be released. @throws DatabaseError */
  const record = async (uses: readonly DatabaseUse[]): Promise<void> => {
    for (const use of uses) await recordLogin(use);
    for (const [where, entry] of recorded) {
      if (entry.warned || [...entry.logins.values()].some(({ releases }) => releases)) continue;
      entry.warned = true;
      warn(
        `${where}: the database role cannot release the guard on exit, so a cluster would get IssuerMismatch: pass --database-url-file with an administrator's URL for the same host, port and database`,
      );
    }
  };

  const recordGuard = async ({ where, login }: DatabaseUse, resource: string): Promise<void> => {
    const guards = recorded.get(where)?.guards;
    if (guards === undefined || guards.has(resource)) return;
    const before = await withLogin(login, clock, (database) => readGuard(database, resource));
    if (!guards.has(resource)) guards.set(resource, { login, before });
  };

  /** Returns false if something else has started to use the schema. */
  const removeUnusedSchema = async (database: Database, keepRoles: boolean): Promise<boolean> => {
    const isShared = sql`exists (select from fenceline.guarded g join pg_class c on c.oid = g.relid)
      or exists (select from fenceline.mark where issuer <> ${issuer})
      or exists (select from fenceline.sequence where issuer <> ${issuer})`;
    if ((await holds(database, isShared)) || (await readTransactionRoles(database)).length > 0) return false;
    return removeSchema(database, { keepRoles }).catch((error: unknown) => {
      if (!(error instanceof SchemaError)) throw error;
      warn(error.message);
      return false;
    });
  };

  const restore = async (
    where: string,
    { hadSchema, hadRoles, logins, guards }: RecordedDatabase,
  ): Promise<void> => {
    for (const [resource, { login, before }] of guards)
      await withLogin(login, clock, async (database) => {
        const now = await readGuard(database, resource);
        if (now !== undefined && (now.issuer ?? issuer) === issuer)
          await restoreGuard(database, resource, now, before);
      });
    const [use] = [...logins.values()].toSorted((a, b) => rank(b) - rank(a));
    if (use === undefined) return;
    await withLogin(use.login, clock, async (database) => {
      if (!(await hasSchema(database))) return;
      if (await canReleaseMarks(database)) {
        if (hadSchema || !use.installs || !(await removeUnusedSchema(database, hadRoles)))
          await database.run({ text: releaseMarks, row: z.unknown() }, { lockMs: 5_000 });
      } else if (await holds(database, sql`exists (select from fenceline.mark where issuer = ${issuer})`))
        warn(`${where}: the guard was not released. ${manualRelease}`);
    });
  };

  return {
    record,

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
          await record(uses);
          for (const use of uses) if (use.installs) await recordGuard(use, keyOf(resource));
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
      for (const [where, entry] of [...recorded].toReversed())
        await restore(where, entry).catch((error: unknown) => {
          const unguard =
            entry.guards.size > 0
              ? "; undo this run's guards with fenceline guard remove --table, or guard install --no-transaction-role"
              : "";
          failures.push(`${messageOf(error)}${unguard}. ${manualRelease}`);
        });
      if (failures.length > 0) throw new Error(`database cleanup failed: ${failures.join("; ")}`);
    },
  };
};
