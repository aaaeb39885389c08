/** Chooses the spec of a resource that no manifest declares. */
import type { DatabaseLogin } from "../api/config/database-login.ts";
import { keyOf, type LockName, type ResourceName } from "../kube/leases.ts";
import type { Database } from "../postgres/database.ts";
import { DatabaseError } from "../postgres/errors.ts";
import type { Clock } from "../runtime/clock.ts";
import type { ProblemError } from "../runtime/http/server.ts";
import { problemError } from "../runtime/problem-error.ts";
import { withLogin } from "./database.ts";
import { type GuardSettings, hasTable, readGuard } from "./guards.ts";

export interface UndeclaredSettings {
  clock: Clock;
  leaseSeconds: number;
  /** Used wherever the manifests supply no Secret; without it, the scratch boundary is. */
  database: DatabaseLogin | undefined;
  keyColumn?: string | undefined;
  connectionTokens?: boolean;
}

/** PostgreSQL truncates longer identifiers in the same way. */
const maxTableNameLength = 63;

export const notReady = (detail: string, retryAfterMs: number): ProblemError =>
  problemError("not_ready", detail, { retryAfterMs });

/** Undefined if there is no database. */
const inspect = async <T>(
  { database, clock }: UndeclaredSettings,
  resource: ResourceName,
  read: (database: Database) => Promise<T>,
) =>
  database &&
  withLogin(database, clock, read).catch((error: unknown) => {
    if (!(error instanceof DatabaseError)) throw error;
    throw notReady(`cannot read the guard of ${keyOf(resource)}: ${error.message}`, 1_000);
  });

/** A resource's name cannot contain underscores, so its dashes also match those. */
const chooseTable = async (settings: UndeclaredSettings, resource: ResourceName): Promise<string> => {
  const exact = resource.name.slice(0, maxTableNameLength);
  const snakeCase = exact.replaceAll("-", "_");
  if (settings.database === undefined || snakeCase === exact) return exact;
  return (await inspect(settings, resource, (one) => hasTable(one, exact))) ? exact : snakeCase;
};

/** The guard of an undeclared resource: the one that it has, or else a new one on the table of the same name. */
const chooseGuard = async (settings: UndeclaredSettings, resource: LockName): Promise<GuardSettings> => {
  const { keyColumn = "id", connectionTokens = false } = settings;
  const existing = await inspect(settings, resource, (one) => readGuard(one, keyOf(resource)));
  if (existing !== undefined && existing.tables.length > 0) return existing;
  const name = await chooseTable(settings, resource);
  const tables = [{ schema: "public", name, keyColumn: resource.key === undefined ? null : keyColumn }];
  return {
    mode: "Hold",
    advance: "OnGrant",
    connectionTokens,
    roles: [],
    enforcement: "Enforce",
    transactionRoles: [],
    tables,
  };
};

/** @throws ProblemError if the database is unreachable. */
export const buildUndeclaredSpec = async (settings: UndeclaredSettings, resource: LockName) => {
  const { database, leaseSeconds } = settings;
  const guard = await chooseGuard(settings, resource);
  const login = { name: "fenceline-dev-database" };
  const postgresql = {
    secretRef: login,
    ...(database !== undefined && { manage: true, adminSecretRef: login }),
    mode: guard.mode,
    ...(guard.connectionTokens && { connectionTokens: true }),
    ...(guard.roles.length > 0 && { roles: guard.roles }),
    ...(guard.enforcement === "Audit" && { enforcement: guard.enforcement }),
    tables: guard.tables.map(({ schema, name, keyColumn }) => ({
      schema,
      name,
      ...(keyColumn !== null && { keyColumn }),
    })),
  };
  return {
    lease: { durationSeconds: leaseSeconds },
    boundary: { type: "PostgreSQL", advance: guard.advance, postgresql },
    ...(guard.tables.some((table) => table.keyColumn !== null) && { keys: {} }),
  };
};
