/** Reads, compares and changes a guard's policy. A schema older than version 5 has the default policy. */
import type { Database } from "../../postgres/database.ts";
import { DatabaseError } from "../../postgres/errors.ts";
import { shellWord } from "../../core/shell.ts";
import { type Bypass, policyBypasses } from "../../postgres/statements/bypasses.ts";
import { readSchemaVersion } from "../../postgres/statements/guard.ts";
import {
  configurePolicy,
  configureTransactions,
  type GuardPolicy,
  type GuardPolicyChange,
  missingRoles,
  policySchemaVersion,
  storedPolicy,
  storedTransactionRoles,
  transactionsSchemaVersion,
  writers,
} from "../../postgres/statements/policy.ts";
import type { RoleScope } from "../port.ts";

const defaultPolicy: GuardPolicy = {
  connectionTokens: false,
  roles: [],
  enforcement: "Enforce",
  transactionRoles: [],
};

/** Takes omitted settings from `base`. */
export const completePolicy = (change: GuardPolicyChange, base = defaultPolicy): GuardPolicy => ({
  connectionTokens: change.connectionTokens ?? base.connectionTokens,
  roles: [...new Set(change.roles ?? base.roles)].toSorted(),
  enforcement: change.enforcement ?? base.enforcement,
  transactionRoles: [...new Set(change.transactionRoles ?? base.transactionRoles)].toSorted(),
});

/**
 * The policy that a spec declares. Without tables it leaves their settings alone: tables that were removed from the spec
 * stay guarded, and the default settings would make them reject the roles that are exempt today.
 */
export const declaredPolicy = (
  spec: GuardPolicyChange & { tables: readonly unknown[] },
): GuardPolicyChange =>
  spec.tables.length === 0 && spec.transactionRoles !== undefined
    ? { transactionRoles: spec.transactionRoles }
    : completePolicy(spec);

const toFlags = ({ connectionTokens, roles, enforcement, transactionRoles }: GuardPolicy): string[] => [
  connectionTokens ? "--connection-tokens" : "--no-connection-tokens",
  roles.map((role) => `--role ${shellWord(role)}`).join(" ") || "--all-roles",
  `--enforcement ${enforcement}`,
  transactionRoles.map((role) => `--transaction-role ${shellWord(role)}`).join(" ") ||
    "--no-transaction-role",
];

/** Returns the flags of `guard install` that change `stored` into `wanted`. */
export const policyFlags = (wanted: GuardPolicyChange, stored = defaultPolicy): string[] =>
  toFlags(completePolicy(wanted)).filter((flag) => !toFlags(stored).includes(flag));

/** Lists the transaction roles of one resource, or of all. An older schema has none. @throws DatabaseError */
export const readTransactionRoles = async (database: Pick<Database, "run">, resource?: string) =>
  (await readSchemaVersion(database)) < transactionsSchemaVersion
    ? []
    : database.run(storedTransactionRoles(resource));

/** The stored policy, and the state of its transaction roles. */
const readPolicyState = async (database: Pick<Database, "run">, resource: string) => {
  const version = await readSchemaVersion(database);
  if (version < policySchemaVersion) return undefined;
  const [stored] = await database.run(storedPolicy(resource));
  const listed =
    version < transactionsSchemaVersion ? [] : await database.run(storedTransactionRoles(resource));
  return {
    policy: completePolicy({ ...stored, transactionRoles: listed.map(({ role }) => role) }),
    listed,
  };
};

/** Returns undefined if the schema is too old to store a policy. @throws DatabaseError */
export const readPolicy = async (
  database: Pick<Database, "run">,
  resource: string,
): Promise<GuardPolicy | undefined> => (await readPolicyState(database, resource))?.policy;

export interface PolicyState {
  policy?: GuardPolicy;
  /** Omitted if every role needs a token. */
  scope?: RoleScope;
  bypasses: readonly Bypass[];
}

/** Calls guard functions, so check first that they are unmodified. @throws DatabaseError */
export const inspectPolicy = async (
  database: Pick<Database, "run">,
  resource: string,
): Promise<PolicyState> => {
  const { policy, listed = [] } = (await readPolicyState(database, resource)) ?? {};
  if (policy === undefined) return { policy: defaultPolicy, bypasses: [] };
  const scope: RoleScope = { fenced: [], exempt: [] };
  for (const { role, fenced } of await database.run(writers(resource)))
    scope[fenced ? "fenced" : "exempt"].push(role);
  const bypasses = await database.run(policyBypasses(resource));
  if (scope.fenced.length === 0)
    bypasses.push({
      kind: "scope",
      door: `no login role needs a token for ${resource}`,
      state: "open",
      closeWith: "-- grant one of the fenced roles to the job's login role",
    });
  for (const { role } of listed.filter(({ isUsable }) => !isUsable))
    bypasses.push({
      kind: "access",
      door: `the transaction role ${role} was renamed or dropped, or lacks its privileges on the schema fenceline`,
      state: "open",
      closeWith: `-- run fenceline guard install --resource ${resource} with --transaction-role for each current role`,
    });
  for (const { role } of listed.filter(({ isSuperuser }) => isSuperuser))
    bypasses.push({
      kind: "evict",
      door: `the transaction role ${role} is a superuser, so its open transaction cannot be terminated and blocks an ownership transfer`,
      state: "warning",
      closeWith: "-- connect the application as a role that is not a superuser",
    });
  return { policy, bypasses, ...((policy.roles.length > 0 || scope.exempt.length > 0) && { scope }) };
};

/** Checks a change without using the `fenceline` schema. @throws DatabaseError if it is invalid. */
export const checkPolicy = async (
  database: Pick<Database, "run" | "where">,
  {
    roles = [],
    transactionRoles = [],
    connectionTokens,
    mode,
    advance,
  }: GuardPolicyChange & { mode?: string; advance?: string },
  hasTransactions = transactionRoles.length > 0,
): Promise<void> => {
  const fail = (message: string) => new DatabaseError("rejected", `${database.where}: ${message}`);
  if (connectionTokens === true && (mode === "Once" || advance === "OnFirstWrite"))
    throw fail(
      "connection tokens require mode Hold and advance OnGrant: use those, or --no-connection-tokens",
    );
  if (hasTransactions && advance === "OnFirstWrite")
    throw fail(
      "fenced transactions require advance OnGrant: use --advance OnGrant, or --no-transaction-role",
    );
  const [missing] = await database.run(missingRoles([...roles, ...transactionRoles]));
  if (missing !== undefined)
    throw fail(`role "${missing.role}" does not exist: create it first, or correct its name`);
};

const outdatedSchema = (where: string, flags: readonly string[]): DatabaseError =>
  new DatabaseError(
    "rejected",
    `${where}: ${flags.join(" ")} requires a newer schema fenceline: run fenceline guard install as the role that installed it, or as a superuser`,
  );

/** Replaces the transaction roles, which creates the resource if it is new. @throws DatabaseError */
export const applyTransactionRoles = async (
  database: Pick<Database, "run" | "where">,
  resource: string,
  transactionRoles: string[],
): Promise<void> => {
  if ((await readSchemaVersion(database)) >= transactionsSchemaVersion) {
    // A role that only guards its own tables lacks the privilege to call the function.
    if (transactionRoles.length > 0 || (await database.run(storedTransactionRoles(resource))).length > 0)
      await database.run(configureTransactions(resource, transactionRoles));
  } else if (transactionRoles.length > 0)
    throw outdatedSchema(database.where, policyFlags({ transactionRoles }));
};

/** Applies the given settings to a guard with this mode and advance, and returns its policy. @throws DatabaseError */
export const applyPolicy = async (
  database: Pick<Database, "run" | "where">,
  resource: string,
  change: GuardPolicyChange & { mode: string; advance: string },
): Promise<GuardPolicy> => {
  const stored = await readPolicy(database, resource);
  const policy = completePolicy(change, stored);
  const { connectionTokens, transactionRoles } = policy;
  await checkPolicy(database, { ...change, connectionTokens }, transactionRoles.length > 0);
  if (change.transactionRoles !== undefined)
    await applyTransactionRoles(database, resource, transactionRoles);
  const flags = policyFlags({ ...policy, transactionRoles: stored?.transactionRoles }, stored);
  if (stored === undefined && flags.length > 0) throw outdatedSchema(database.where, flags);
  // Unchanged role names are resolved again, because a restore changes their OIDs.
  if (flags.length > 0 || (change.roles ?? []).length > 0)
    await database.run(configurePolicy(resource, change));
  return policy;
};
