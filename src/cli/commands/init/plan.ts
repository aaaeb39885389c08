/** Checks the request of `fenceline init` against the database, and decides what to create. */
import { shellWord } from "../../../core/shell.ts";
import type { Database } from "../../../postgres/database.ts";
import { listRoleDifferences } from "../../../postgres/statements/copy-role.ts";
import { policySchemaVersion } from "../../../postgres/statements/policy.ts";
import type { DatabaseAddress } from "../../../postgres/url.ts";
import type { Random } from "../../../runtime/clock.ts";
import { CliError } from "../../errors.ts";
import { listNotes } from "./notes.ts";
import { objectName } from "./object-name.ts";
import type { InitRequest } from "./request.ts";
import { findCreator, type Survey, surveyDatabase } from "./survey.ts";

/** A resource with fenced transactions keeps the login that its first script created, whatever its name. */
const chooseIssuer = ({ issuerRole, isIssuerNamed, resource }: InitRequest, found: Survey): string =>
  isIssuerNamed || found.transactionRoles.length === 0
    ? issuerRole
    : (found.issuers.find((role) => found.created.get(role) === resource) ?? issuerRole);

const findIssuerObstacle = ({ issuerRole, isIssuerNamed, resource }: InitRequest, found: Survey) => {
  const isUsable = found.issuers.includes(issuerRole);
  if (found.transactionRoles.length > 0 && !isIssuerNamed)
    return isUsable
      ? undefined
      : `${resource} has fenced transactions, but no controller login of its own: add --issuer-role with the role in its Secret${found.issuers.length > 0 ? ` (${found.issuers.join(" or ")})` : ""}`;
  if (!found.roles.includes(issuerRole) || (isUsable && isIssuerNamed)) return undefined;
  if (!isUsable && found.created.get(issuerRole) === resource)
    return `role ${issuerRole} already exists: apply the setup.sql that created it, or choose a new name with --issuer-role`;
  return isUsable
    ? `role ${issuerRole} already exists: reuse it and its Secret with --issuer-role ${shellWord(issuerRole)}, or choose a new name with that flag`
    : `role ${issuerRole} already exists, but the controller needs a login role with fenceline_issuer that is neither a worker nor a superuser: name such a role or a new one with --issuer-role`;
};

const findWorkerObstacle = ({ workerRole, copyPrivileges }: InitRequest, found: Survey) => {
  if (workerRole === undefined || !found.canDisable.includes(workerRole)) return undefined;
  if (!found.created.has(workerRole) || found.canDisableDirectly.includes(workerRole))
    return `role ${workerRole} could disable the guard as an owner, a superuser or with the TRIGGER privilege: replace --worker-role with --copy-privileges to create a separate role`;
  // The script replaces such a membership of its own role with copied privileges.
  return copyPrivileges !== undefined &&
    copyPrivileges !== workerRole &&
    found.canDisable.includes(copyPrivileges)
    ? undefined
    : `role ${workerRole} could disable the guard as a member of another role: add --copy-privileges with that role, which replaces the membership with copied privileges`;
};

/** The new FencedResource replaces the live one, so it must keep its transaction roles and keys. */
const findLiveObstacle = ({ resource, transactionRoles, keyed, tables }: InitRequest, found: Survey) => {
  const stored = found.transactionRoles.filter((role) => found.roles.includes(role));
  if (stored.some((role) => !transactionRoles.includes(role)))
    return `${resource} has fenced transactions: add --transaction-role ${stored.map(shellWord).join(" ")}, and remove a role later with fenceline guard install`;
  if (found.keyed === undefined || found.keyed === keyed) return undefined;
  const flag = tables.length > 0 ? "--key-column" : "--keys";
  return found.keyed
    ? `${resource} has keys, which cannot be removed: add ${flag}`
    : `${resource} has no keys, and they cannot be added: remove ${flag}, or choose another --resource`;
};

const findObstacle = (request: InitRequest, found: Survey): string | undefined => {
  if (found.conflict !== null)
    return `${found.conflict}: change an existing guard with fenceline guard install`;
  const missing = [...request.transactionRoles, request.migrationRole, request.copyPrivileges].find(
    (role) => role !== undefined && !found.roles.includes(role),
  );
  return (
    findLiveObstacle(request, found) ??
    findIssuerObstacle(request, found) ??
    findWorkerObstacle(request, found) ??
    (missing === undefined ? undefined : `role ${missing} does not exist: create it, or correct its name`)
  );
};

const clusterUrl = (
  { host, port, database, sslmode }: DatabaseAddress,
  override: string | undefined,
): URL => {
  if (override === undefined && host.startsWith("/"))
    throw new CliError("usage", `pods cannot reach the socket in ${host}: add --database-host`);
  const address = override ?? `${host.includes(":") ? `[${host}]` : host}:${port}`;
  return new URL(`postgresql://${address}/${encodeURIComponent(database)}?sslmode=${sslmode}`);
};

/** Reads the database without changing it. @throws CliError or DatabaseError */
export const planInit = async (
  database: Database & { address: DatabaseAddress },
  given: InitRequest,
  random: Random,
) => {
  const { address, where } = database;
  const url = clusterUrl(address, given.databaseHost);
  const found = await surveyDatabase(database, given);
  const request = { ...given, issuerRole: chooseIssuer(given, found) };
  const obstacle = findObstacle(request, found);
  if (obstacle !== undefined) throw new CliError("failed", `${where}: ${obstacle}`);

  const { copyPrivileges: source, issuerRole, workerRole, migrationRole, tables, namespace, name } = request;
  const notes = listNotes(request, found);
  const copy =
    source === undefined || workerRole === undefined || source === workerRole
      ? undefined
      : { source, worker: workerRole, migrator: migrationRole, tables };
  if (copy !== undefined)
    notes.push(...(await database.run(listRoleDifferences(copy))).map(({ difference }) => difference));
  const newLogin = (role: string | undefined) => {
    if (role === undefined || found.roles.includes(role)) return undefined;
    const password = random.uuid();
    const withLogin = Object.assign(new URL(url), { username: encodeURIComponent(role), password });
    return { role, password, salt: random.uuid(), url: withLogin.href };
  };
  const [issuer, worker] = [newLogin(issuerRole), newLogin(workerRole)];
  if ((issuer ?? worker) !== undefined && /^(localhost$|127\.|\[::1\])/.test(url.hostname))
    notes.push(`The Secrets point to ${url.host}. If pods use another address, set --database-host`);
  const workerCreator = worker === undefined ? workerRole && findCreator(found, workerRole, namespace) : name;
  const isOwnWorker = worker !== undefined || (workerRole !== undefined && found.created.has(workerRole));
  return {
    ...request,
    database: address.database,
    ca: address.ca,
    /** Undefined for an existing role, which keeps its password. */
    issuer,
    worker,
    issuerSecret: objectName(findCreator(found, issuerRole, namespace) ?? name, "issuer"),
    /** Undefined if no script created the worker's Secret in this namespace. */
    workerSecret: workerCreator === undefined ? undefined : objectName(workerCreator, "worker"),
    grants: isOwnWorker && copy === undefined ? found.grants : [],
    copy,
    /** Whether the tables will be guarded without the DDL guard, even if a superuser runs the script. */
    lacksDdlGuard:
      !found.hasDdlGuard && (request.transactionRoles.length > 0 || found.version >= policySchemaVersion),
    notes,
  };
};
export type InitPlan = Awaited<ReturnType<typeof planInit>>;
