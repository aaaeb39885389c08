/** The database that a command is about: by a file, or by the environment. */
import { readFileSync } from "node:fs";
import { type Database, openFirst } from "../postgres/database.ts";
import { type DatabaseAddress, parseDatabaseUrl } from "../postgres/url.ts";
import type { CliDeps } from "./deps.ts";
import { CliError } from "./errors.ts";
import { printable } from "./output/text.ts";

export interface DatabaseFlags {
  databaseUrlFile?: string;
  caFile?: string;
}

/** Where the URL is, if no file is named. Arguments can be read by everybody on the machine. */
export const urlVariable = "FENCELINE_DATABASE_URL";

/** Each names a database for psql, so that no URL is needed. */
const psqlVariables = ["PGSERVICE", "PGHOST", "PGDATABASE"];

/** What names a database, each empty or undefined where it does not. */
export const namedDatabases = ({ databaseUrlFile }: DatabaseFlags, env: CliDeps["env"]) => [
  databaseUrlFile,
  ...[urlVariable, ...psqlVariables].map((name) => env[name]),
];

const byteOrderMarks: Record<string, string> = { fffe: "utf-16le", feff: "utf-16be" };

/** Reads UTF-8, or UTF-16 as Windows saves it. The path `-` is standard input. */
export const fileText = (flag: string, path: string): string => {
  try {
    const bytes = readFileSync(path === "-" ? 0 : path);
    return new TextDecoder(byteOrderMarks[bytes.toString("hex", 0, 2)] ?? "utf-8").decode(bytes);
  } catch (error) {
    const code = error instanceof Error && "code" in error ? String(error.code) : String(error);
    throw new CliError("usage", `cannot read ${flag} ${path}: ${code}: name a file that can be read`);
  }
};

/** The addresses to try, in order. Every command reads its database URL through this function. */
export const readAddresses = (
  { databaseUrlFile, caFile }: DatabaseFlags,
  { env, stderr }: Pick<CliDeps, "env" | "stderr">,
): DatabaseAddress[] => {
  const url =
    databaseUrlFile === undefined
      ? env[urlVariable] || (psqlVariables.some((name) => env[name]) ? "" : undefined)
      : fileText("--database-url-file", databaseUrlFile);
  // To psql an empty text is the database of whoever asks; a file is empty because something failed.
  if (databaseUrlFile !== undefined && url?.trim() === "")
    throw new CliError("usage", `--database-url-file ${databaseUrlFile}: it is empty: write the URL there`);
  if (url === undefined)
    throw new CliError(
      "usage",
      `no database is named: give --database-url-file, or set ${urlVariable} or PGHOST`,
    );
  const ca = caFile === undefined ? undefined : fileText("--ca-file", caFile);
  const parsed = parseDatabaseUrl(url, ca, env);
  if (!parsed.ok) throw new CliError("usage", parsed.message);
  for (const note of parsed.notes) stderr.write(`fenceline: ${printable(note)}\n`);
  return [parsed.address, ...parsed.others];
};

export const withDatabase = async <T>(
  flags: DatabaseFlags,
  deps: CliDeps,
  use: (database: Database) => Promise<T>,
): Promise<T> => {
  const database = await openFirst(readAddresses(flags, deps), deps.clock);
  try {
    return await use(database);
  } finally {
    await database.end();
  }
};
