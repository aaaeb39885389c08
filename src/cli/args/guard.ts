/** Parses the flags of `fenceline guard` and `fenceline init`. */
import type { GuardChangeOptions } from "../../boundary/postgres/install.ts";
import type { GuardedTable } from "../../postgres/statements/guard.ts";
import type { DatabaseFlags } from "../connect/database.ts";
import { CliError } from "../errors.ts";

export interface GuardFlags extends DatabaseFlags {
  table?: string[];
  keyColumn?: string[];
  resource?: string;
  mode?: string;
  advance?: string;
  connectionTokens?: boolean;
  role?: string[];
  allRoles?: boolean;
  /** False for `--no-transaction-role`. */
  transactionRole?: string[] | false;
  enforcement?: string;
  lockTimeout?: string;
  ddlGuard?: boolean;
  output?: string;
  all?: boolean;
}

const part = String.raw`"(?:[^"]|"")+"|[^".\s]+`;
const tablePattern = new RegExp(`^(?:(${part})\\.)?(${part})$`);

/** Parses an SQL identifier. A to Z are folded to lower case unless it is quoted. */
const identifier = (text: string): string =>
  text.startsWith('"')
    ? text.slice(1, -1).replaceAll('""', '"')
    : text.replace(/[A-Z]/g, (letter) => letter.toLowerCase());

/** Returns the key column of each table, or none. */
const parseKeyColumns = ({
  table = [],
  keyColumn = [],
  mode = "Hold",
  advance = "OnGrant",
}: GuardFlags): string[] => {
  if (keyColumn.length === 0) return [];
  if (table.length === 0 || ![1, table.length].includes(keyColumn.length))
    throw new CliError("usage", "--key-column: give it once for all tables, or once for each --table");
  if (mode.toLowerCase() === "once" || advance.toLowerCase() === "onfirstwrite")
    throw new CliError("usage", "--key-column requires --mode Hold and --advance OnGrant");
  return table.map((_, index) => {
    const text = keyColumn[index % keyColumn.length] ?? "";
    if (!new RegExp(`^(?:${part})$`).test(text) || Buffer.byteLength(identifier(text)) > 63)
      throw new CliError(
        "usage",
        `--key-column ${text}: expected one column name in SQL syntax, of at most 63 bytes`,
      );
    return identifier(text);
  });
};

export const parseTables = (flags: GuardFlags): GuardedTable[] => {
  const keyColumns = parseKeyColumns(flags);
  return (flags.table ?? []).map((text, index) => {
    const [, schema = "public", name] = tablePattern.exec(text) ?? [];
    if (name === undefined)
      throw new CliError("usage", `--table ${text}: expected table or schema.table in SQL syntax`);
    const read = { schema: identifier(schema), name: identifier(name) };
    // PostgreSQL would truncate the name, and a different table could be guarded.
    if (Object.values(read).some((one) => Buffer.byteLength(one) > 63))
      throw new CliError("usage", `--table ${text}: PostgreSQL identifiers are limited to 63 bytes`);
    const keyColumn = keyColumns[index];
    return { ...read, ...(keyColumn !== undefined && { keyColumn }) };
  });
};

export const parseResource = ({ resource }: GuardFlags): string => {
  if (resource === undefined) throw new CliError("usage", "--resource is required: use namespace/name");
  if (!/^[^/\s]+\/[^/\s]+$/.test(resource) || resource.length > 317)
    throw new CliError("usage", `--resource ${resource}: use namespace/name, at most 317 characters`);
  return resource;
};

const choice = <T extends string>(flag: string, text: string, of: readonly T[]): T => {
  const found = of.find((one) => one.toLowerCase() === text.toLowerCase());
  if (found === undefined) throw new CliError("usage", `${flag} ${text}: choose ${of.join(" or ")}`);
  return found;
};

/** Returns only the settings whose flags were given. */
export const parseGuardSettings = ({
  mode,
  advance,
  connectionTokens,
  role,
  allRoles,
  enforcement,
  transactionRole,
}: GuardFlags) => ({
  ...(connectionTokens !== undefined && { connectionTokens }),
  ...((role !== undefined || allRoles === true) && { roles: role ?? [] }),
  ...(transactionRole !== undefined && { transactionRoles: transactionRole || [] }),
  ...(enforcement !== undefined && {
    enforcement: choice("--enforcement", enforcement, ["Audit", "Enforce"]),
  }),
  ...(mode !== undefined && { mode: choice("--mode", mode, ["Hold", "Once"]) }),
  ...(advance !== undefined && { advance: choice("--advance", advance, ["OnGrant", "OnFirstWrite"]) }),
});

export const parseLockTimeout = ({ lockTimeout }: GuardFlags): GuardChangeOptions => {
  if (lockTimeout === undefined) return {};
  const seconds = Number(lockTimeout);
  if (!(seconds > 0 && seconds <= 3600))
    throw new CliError("usage", `--lock-timeout ${lockTimeout}: expected seconds, above 0 and at most 3600`);
  return { timeoutMs: seconds * 1000 };
};
