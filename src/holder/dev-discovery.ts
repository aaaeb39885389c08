/** Discovers a local `fenceline dev` through a file in the user's directory. */
import path from "node:path";
import type { Environment } from "../api/config/environment.ts";
import { errorCode } from "../core/unknown.ts";
import { fs } from "../runtime/builtin.ts";

/** Connection details of a running `fenceline dev`. */
export interface DevServer {
  pid: number;
  /** The coordinator: `https://127.0.0.1:port`. */
  server: string;
  caFile: string;
  tokenFile: string;
  /** The kubeconfig of its embedded API server. */
  kubeconfig: string;
  /** File containing the value of `FENCELINE_LOCKS_URL`. */
  locksUrlFile?: string;
  /** File containing the workers' URL of its default database, if it has one. */
  databaseUrlFile?: string;
  /** File containing the superuser's URL of the PostgreSQL server that it started, if any. */
  adminDatabaseUrlFile?: string;
  /** File containing a URL of that server whose role is exempt from its guards. */
  webDatabaseUrlFile?: string;
  /** Every database that it may modify, as `host:port/database`. */
  databases?: string[];
}

/** `FENCELINE_DEV`, or `.fenceline/dev` in the home directory. Undefined if neither is available. */
export const devDirectory = (env: Environment): string | undefined => {
  if (env["FENCELINE_DEV"]) return path.resolve(env["FENCELINE_DEV"]);
  const home = env["HOME"] ?? env["USERPROFILE"];
  return home ? path.join(home, ".fenceline/dev") : undefined;
};

/** The discovery file that `fenceline dev` writes while it is running. */
export const devFile = (directory: string): string => path.join(directory, "dev.json");

export const isAlive = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return errorCode(error) === "EPERM";
  }
};

/** Returns the running `fenceline dev`, if any. Ignores a file left by a killed process. */
export const findDev = (env: Environment): DevServer | undefined => {
  const directory = devDirectory(env);
  if (directory === undefined) return undefined;
  try {
    const found = JSON.parse(fs.readFileSync(devFile(directory), "utf8")) as DevServer;
    return isAlive(found.pid) ? found : undefined;
  } catch {
    return undefined;
  }
};
