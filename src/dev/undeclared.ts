/** Chooses the spec of a resource that no manifest declares. */
import type { DatabaseLogin } from "../api/config/database-login.ts";
import { completePolicy } from "../boundary/postgres/policy.ts";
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
  /** The workers' role, if `--transactions` selects fenced transactions instead of a guarded table. */
  transactionRole?: string | undefined;
}

/** The Secret that every undeclared resource references. */
export const undeclaredSecret = "fenceline-dev-database";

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

/** Prefers the resource's existing tables, then fenced transactions, and then the table of the same name. */
const chooseGuard = async (settings: UndeclaredSettings, resource: LockName): Promise<GuardSettings> => {
  const { keyColumn = "id", connectionTokens = false, transactionRole } = settings;
  const existing = await inspect(settings, resource, (one) => readGuard(one, keyOf(resource)));
  if (existing !== undefined && existing.tables.length > 0) return existing;
  const defaults = { mode: "Hold", advance: "OnGrant" } as const;
  const transactionRoles = [
    ...(existing?.transactionRoles ?? []),
    ...(transactionRole ? [transactionRole] : []),
  ];
  if (transactionRoles.length > 0)
    return {
      ...defaults,
      ...completePolicy({ transactionRoles }),
      mode: existing?.mode ?? "Hold",
      tables: [],
    };
  const name = await chooseTable(settings, resource);
  const tables = [{ schema: "public", name, keyColumn: resource.key === undefined ? null : keyColumn }];
  return { ...defaults, ...completePolicy({ connectionTokens }), tables };
};

/** @throws ProblemError if the database is unreachable. */
export const buildUndeclaredSpec = async (settings: UndeclaredSettings, resource: LockName) => {
  const { database, leaseSeconds } = settings;
  const guard = await chooseGuard(settings, resource);
  const login = { name: undeclaredSecret };
  const tables = guard.tables.map(({ schema, name, keyColumn }) => ({
    schema,
    name,
    ...(keyColumn !== null && { keyColumn }),
  }));
  const hasKeys =
    tables.length > 0 ? tables.some((table) => "keyColumn" in table) : resource.key !== undefined;
  const postgresql = {
    secretRef: login,
    ...(database !== undefined && { manage: true, adminSecretRef: login }),
    mode: guard.mode,
    ...(guard.connectionTokens && { connectionTokens: true }),
    ...(guard.roles.length > 0 && { roles: guard.roles }),
    ...(guard.enforcement === "Audit" && { enforcement: guard.enforcement }),
    ...(guard.transactionRoles.length > 0 && { transactionRoles: guard.transactionRoles }),
    ...(tables.length > 0 && { tables }),
  };
  return {
    lease: { durationSeconds: leaseSeconds },
    boundary: { type: "PostgreSQL", advance: guard.advance, postgresql },
    ...(hasKeys && { keys: {} }),
  };
};
