/** The default database of `fenceline dev`: the user's own, or the server that `--postgres` starts. */
import path from "node:path";
import type { DatabaseLogin } from "../api/config/database-login.ts";
import { readAddresses } from "../cli/connect/database.ts";
import type { CliDeps } from "../cli/deps.ts";
import { CliError } from "../cli/errors.ts";
import { type Database, openDatabase, openFirst } from "../postgres/database.ts";
import { type DatabaseAddress, parseLogin } from "../postgres/url.ts";
import type { Clock } from "../runtime/clock.ts";

export interface DevDatabase {
  /** `host:port/database`. */
  where: string;
  /** For the controller and the gateway. */
  login: DatabaseLogin;
  /** For the user's programs. */
  worker: DatabaseLogin;
  /** For programs that write guarded tables without a token. Only `--postgres` creates such a role. */
  web?: DatabaseLogin;
  /** Started by `--postgres`, so it needs no cleanup. */
  embedded?: true;
}

/** Runs `use` on connections that are closed afterwards. */
export const withLogin = async <T>(
  login: DatabaseLogin,
  clock: Clock,
  use: (database: Database, address: DatabaseAddress) => Promise<T>,
): Promise<T> => {
  const parsed = parseLogin(login);
  if (!parsed.ok) throw new Error(parsed.message);
  const database = openDatabase(parsed.address, clock);
  try {
    return await use(database, parsed.address);
  } finally {
    await database.end();
  }
};

export const toLogin = ({
  user,
  password,
  host,
  port,
  database,
  sslmode,
  ca,
  certificate,
}: DatabaseAddress): DatabaseLogin => {
  const credentials = (password === "" ? [user] : [user, password]).map(encodeURIComponent).join(":");
  const server = `${host.includes(":") ? `[${host}]` : host}:${port}`;
  return {
    url: `postgres://${credentials}@${server}/${encodeURIComponent(database)}?sslmode=${sslmode}`,
    ca,
    certificate,
  };
};

/** Reads `--database-url-file` as every command does, and settles on the host and TLS mode that work. */
export const resolveDatabase = async (
  databaseUrlFile: string,
  deps: Pick<CliDeps, "env" | "clock" | "stderr">,
): Promise<DevDatabase> => {
  const addresses = readAddresses({ databaseUrlFile }, deps);
  if (addresses.some(({ host, options }) => host.startsWith("/") || Boolean(options)))
    throw new CliError(
      "usage",
      `--database-url-file ${databaseUrlFile}: the controller connects over TCP without session options: name a host such as localhost, and remove options (PGOPTIONS)`,
    );
  const database = await openFirst(addresses, deps.clock);
  await database.end();
  const login = toLogin(database.address);
  return { where: database.where, login, worker: login };
};

/** Paths and contents of `urlFile` and of the certificate files that its URL names. */
export const renderLoginFiles = (
  { url, ca, certificate }: DatabaseLogin,
  urlFile: string,
): [string, string][] => {
  const files = Object.entries({
    sslrootcert: ca,
    sslcert: certificate?.cert,
    sslkey: certificate?.key,
  }).flatMap(([name, text]) =>
    text === undefined
      ? []
      : [{ name, text, file: path.join(path.dirname(urlFile), `database-${name}.pem`) }],
  );
  const query = files.map(({ name, file }) => `&${name}=${encodeURIComponent(file)}`).join("");
  return [...files.map(({ file, text }): [string, string] => [file, text]), [urlFile, url + query]];
};

/** The `stringData` of a Secret for this login. */
export const renderLoginSecret = (
  { url, ca, certificate }: DatabaseLogin,
  key: string,
): Record<string, string> => ({
  [key]: url,
  ...(ca !== undefined && { "ca.crt": ca }),
  ...(certificate !== undefined && { "tls.crt": certificate.cert, "tls.key": certificate.key }),
});
