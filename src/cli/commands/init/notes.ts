/** Describes how the files of `fenceline init` affect the existing roles and resources. Pure. */
import { shellWord } from "../../../core/shell.ts";
import { minSchemaVersion } from "../../../postgres/statements/setup-script.ts";
import { objectName } from "./object-name.ts";
import type { InitRequest } from "./request.ts";
import { findCreator, type Survey } from "./survey.ts";

const note = (text: string, items: readonly string[]) =>
  items.length > 0 ? [`${text}: ${items.join(", ")}`] : [];

const listChoices = (flag: string, roles: readonly string[]): string =>
  roles
    .slice(0, 3)
    .map((role) => `${flag} ${shellWord(role)}`)
    .join(" or ");

const describeIssuer = ({ issuerRole, namespace, name }: InitRequest, found: Survey): string[] => {
  if (found.roles.includes(issuerRole)) {
    const creator = findCreator(found, issuerRole, namespace);
    const secret = objectName(creator ?? name, "issuer");
    return [
      creator === undefined
        ? `The controller needs the URL of ${issuerRole} in the key url of the Secret ${namespace}/${secret}. Create it, or name your Secret in the Role and the secretRef of resource.yaml`
        : `The controller logs in as ${issuerRole}, with the existing Secret ${secret}`,
    ];
  }
  const reusable = found.issuers.filter((role) => findCreator(found, role, namespace) !== undefined);
  return reusable.length === 0
    ? []
    : [
        `The namespace ${namespace} already has a controller login for this database. To reuse it and its Secret, add ${listChoices("--issuer-role", reusable)}`,
      ];
};

/** A program has one database URL, and each resource fences only the roles that it lists. */
const describeOtherWorkers = (request: InitRequest, workerRole: string, found: Survey): string[] => {
  const { resource, allRoles, namespace } = request;
  if (found.roles.includes(workerRole) || found.workers.length === 0) return [];
  const isNear = (role: string) => Number(findCreator(found, role, namespace) !== undefined);
  const others = found.workers.toSorted((a, b) => isNear(b) - isNear(a));
  const fix = `If one program uses both resources, run init again with ${listChoices("--worker-role", others)}`;
  return [
    allRoles
      ? `The new role ${workerRole} is exempt from the resources that fence only other roles. ${fix}`
      : `Warning: these worker roles are exempt from ${resource}, which accepts their writes without a token: ${others.join(", ")}. ${fix}`,
  ];
};

const describeTables = (request: InitRequest, workerRole: string, found: Survey): string[] => {
  const { migrationRole, allRoles, copyPrivileges, transactionRoles } = request;
  const others = found.writers.filter((role) => role !== workerRole && !(allRoles && role === migrationRole));
  return [
    ...describeOtherWorkers(request, workerRole, found),
    // Fenced transactions can write any table, so the job probably uses others.
    ...(transactionRoles.length > 0 && copyPrivileges === undefined && !found.roles.includes(workerRole)
      ? [
          `${workerRole} can access only the named tables. For the application's privileges, add ${listChoices("--copy-privileges", transactionRoles)}`,
        ]
      : []),
    ...note(
      allRoles
        ? "These roles can write today, and will need a token and fenceline_worker"
        : `These roles keep writing without a token, unless they are members of ${workerRole}`,
      others,
    ),
    ...note(
      `Migrations that ${allRoles ? "write rows, " : ""}drop, rename or change a type need --migration-role, or a later grant of fenceline_migrator. The tables belong to`,
      migrationRole === undefined && (allRoles || found.hasDdlGuard || transactionRoles.length === 0)
        ? found.owners
        : [],
    ),
    ...note(
      `Granting fenceline_migrator to a role also exempts its members. First revoke from ${workerRole} any membership in`,
      copyPrivileges === undefined || [workerRole, migrationRole].includes(copyPrivileges)
        ? []
        : [copyPrivileges],
    ),
    ...note(
      `Check that the row security policies of these tables cover ${workerRole}`,
      copyPrivileges === undefined ? found.rowSecurity : [],
    ),
  ];
};

/** Returns sentences without their final period. */
export const listNotes = (request: InitRequest, found: Survey): string[] => {
  const { workerRole, transactionRoles, resource } = request;
  const isOutdated = found.version > 0 && found.version < minSchemaVersion(transactionRoles.length > 0);
  return [
    ...describeIssuer(request, found),
    ...(workerRole === undefined ? [] : describeTables(request, workerRole, found)),
    ...note(
      "The controller cannot terminate a superuser's transaction, so an open one blocks the next holder. These roles are superusers",
      transactionRoles.filter((role) => found.superusers.includes(role)),
    ),
    ...note(
      "For a full pg_dump, these roles will need pg_read_all_data, which a worker must not have",
      found.backups,
    ),
    ...(isOutdated ? [`setup.sql upgrades the schema fenceline from version ${found.version}`] : []),
    ...(found.transactionRoles.length > 0
      ? [
          `resource.yaml replaces the FencedResource ${resource} and its RBAC. Check with kubectl diff that it keeps your settings and ServiceAccount`,
        ]
      : []),
  ];
};
