/** Validates the flags of `fenceline init`, without a database. */
import { systemNamespace } from "../../../api/names.ts";
import { namespaceText, nameText, resourceText } from "../../../api/text.ts";
import { tableText } from "../../../postgres/statements/guard.ts";
import { parseGuardSettings, parseResource, parseTables } from "../../args/guard.ts";
import { CliError } from "../../errors.ts";
import type { InitFlags } from "./flags.ts";

const parseRole = (flag: string, role: string): string => {
  if (!/^\P{Cc}+$/u.test(role) || Buffer.byteLength(role) > 63 || role.startsWith("pg_"))
    throw new CliError(
      "usage",
      `invalid role name ${role}: set ${flag} to 1 to 63 bytes that do not begin with pg_`,
    );
  return role;
};

/** Rejects the flags that do not apply to the chosen kind of fencing. */
const checkCombination = (flags: InitFlags): void => {
  if (flags.table !== undefined) {
    if (flags.keys === true && flags.keyColumn === undefined)
      throw new CliError(
        "usage",
        "--keys with --table requires --key-column: name the column with each row's key",
      );
    return;
  }
  if (flags.transactionRole === undefined)
    throw new CliError(
      "usage",
      "--transaction-role or --table is required: name the application's database role to fence its transactions, or the tables to guard",
    );
  if (flags.keyColumn !== undefined)
    throw new CliError("usage", "--key-column requires --table: for keys without guarded tables, use --keys");
  for (const [flag, value] of [
    ["--worker-role", flags.workerRole],
    ["--copy-privileges", flags.copyPrivileges],
    ["--migration-role", flags.migrationRole],
    ["--all-roles", flags.allRoles],
    ["--enforcement", flags.enforcement],
  ] as const)
    if (value !== undefined)
      throw new CliError("usage", `${flag} applies only to guarded tables: remove it, or add --table`);
};

const parseOutageTolerance = ({ outageTolerance, transactionRole }: InitFlags): number => {
  // The default covers a five-minute outage of the control plane and its recovery.
  if (outageTolerance === undefined) return transactionRole === undefined ? 600 : 0;
  if (!/^\d+$/.test(outageTolerance) || Number(outageTolerance) > 86_400)
    throw new CliError("usage", `--outage-tolerance ${outageTolerance}: expected 0 to 86400 seconds`);
  if (transactionRole !== undefined && Number(outageTolerance) > 0)
    throw new CliError(
      "usage",
      "--outage-tolerance cannot be used with --transaction-role, because a write without a token is accepted: remove it",
    );
  return Number(outageTolerance);
};

/** @throws CliError */
export const parseInitFlags = (flags: InitFlags) => {
  const resource = parseResource(flags);
  const { serviceAccount, controllerNamespace = systemNamespace, databaseHost } = flags;
  const [namespace = "", name = ""] = resource.split("/");
  for (const [flag, value, schema] of [
    ["--resource", resource, resourceText],
    ["--service-account", serviceAccount, nameText],
    ["--controller-namespace", controllerNamespace, namespaceText],
  ] as const)
    if (value !== undefined && !schema.safeParse(value).success)
      throw new CliError(
        "usage",
        `${flag} ${value}: invalid Kubernetes name: use lower-case letters, digits and hyphens`,
      );
  if (
    databaseHost !== undefined &&
    (!databaseHost || URL.parse(`postgres://${databaseHost}`)?.host !== databaseHost)
  )
    throw new CliError("usage", `--database-host ${databaseHost}: expected host or host:port`);
  checkCombination(flags);
  const tables = [...new Map(parseTables(flags).map((table) => [tableText(table), table])).values()];
  if (tables.length > 256) throw new CliError("usage", "--table: name at most 256 tables");
  const transactionRoles = [...new Set(flags.transactionRole)]
    .map((role) => parseRole("--transaction-role", role))
    .toSorted();
  if (transactionRoles.length > 64) throw new CliError("usage", "--transaction-role: name at most 64 roles");
  const prefix = resource.replaceAll(/\W/g, "_");
  const workerRole =
    tables.length === 0 ? undefined : parseRole("--worker-role", flags.workerRole ?? `${prefix}_worker`);
  const issuerRole = parseRole("--issuer-role", flags.issuerRole ?? `${prefix}_issuer`);
  if (workerRole !== undefined && new Set([workerRole, issuerRole, flags.migrationRole]).size < 3)
    throw new CliError(
      "usage",
      "the worker, issuer and migration roles must differ, or the worker could bypass the guard",
    );
  if (transactionRoles.includes(issuerRole))
    throw new CliError(
      "usage",
      "the issuer and transaction roles must differ, or the application could record its own tokens",
    );
  const { enforcement = "Enforce" } = parseGuardSettings(flags);
  return {
    ...flags,
    resource,
    namespace,
    name,
    tables,
    transactionRoles,
    keyed: flags.keys === true || flags.keyColumn !== undefined,
    /** Undefined without tables. */
    workerRole,
    issuerRole,
    isIssuerNamed: flags.issuerRole !== undefined,
    controllerNamespace,
    enforcement,
    /** With fenced transactions, the program presents its tokens itself, and may be behind a pooler. */
    connectionTokens: transactionRoles.length === 0,
    outageToleranceSeconds: parseOutageTolerance(flags),
  };
};
export type InitRequest = ReturnType<typeof parseInitFlags>;
