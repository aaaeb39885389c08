/** Parses the flags of `fenceline guard` and `fenceline init`. */
import type { GuardChangeOptions } from "../../boundary/postgres/install.ts";
import type { TableName } from "../../postgres/statements/guard.ts";
import type { DatabaseFlags } from "../database.ts";
import { CliError } from "../errors.ts";

export interface GuardFlags extends DatabaseFlags {
  table?: string[];
  resource?: string;
  mode?: string;
  advance?: string;
  connectionTokens?: boolean;
  role?: string[];
  allRoles?: boolean;
  enforcement?: string;
  lockTimeout?: string;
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

export const parseTables = ({ table = [] }: GuardFlags): TableName[] =>
  table.map((text) => {
    const [, schema = "public", name] = tablePattern.exec(text) ?? [];
    if (name === undefined)
      throw new CliError("usage", `--table ${text}: expected table or schema.table in SQL syntax`);
    const read = { schema: identifier(schema), name: identifier(name) };
    // PostgreSQL would truncate the name, and a different table could be guarded.
    if (Object.values(read).some((one) => Buffer.byteLength(one) > 63))
      throw new CliError("usage", `--table ${text}: PostgreSQL identifiers are limited to 63 bytes`);
    return read;
  });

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
}: GuardFlags) => ({
  ...(connectionTokens !== undefined && { connectionTokens }),
  ...((role !== undefined || allRoles === true) && { roles: role ?? [] }),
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
