/** How a `fenceline dev` that runs on this machine is found: by a file in a folder of its user. */
import path from "node:path";
import type { Environment } from "../api/environment.ts";
import { fs } from "./builtin.ts";

/** What it takes to reach it. */
export interface DevServer {
  pid: number;
  /** The coordinator: `https://127.0.0.1:port`. */
  server: string;
  caFile: string;
  tokenFile: string;
  /** For the API server that it brings along. */
  kubeconfig: string;
  /** Where the URL of its database stands, if it brought one along. */
  databaseUrlFile?: string;
  /** Every database that it may modify, as `host:port/database`. */
  databases?: string[];
}

/** `FENCELINE_DEV`, else `.fenceline/dev` in the home directory; undefined where there is neither. */
export const devFolder = (env: Environment): string | undefined => {
  if (env["FENCELINE_DEV"]) return path.resolve(env["FENCELINE_DEV"]);
  const home = env["HOME"] ?? env["USERPROFILE"];
  return home ? path.join(home, ".fenceline/dev") : undefined;
};

/** The file whose presence means: it runs. */
export const devFile = (folder: string): string => path.join(folder, "dev.json");

export const isAlive = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error instanceof Error && "code" in error && error.code === "EPERM";
  }
};

/** The one that runs; undefined where none does, also where one was killed and left its file behind. */
export const findDev = (env: Environment = process.env): DevServer | undefined => {
  const folder = devFolder(env);
  if (folder === undefined) return undefined;
  try {
    const found = JSON.parse(fs.readFileSync(devFile(folder), "utf8")) as DevServer;
    return isAlive(found.pid) ? found : undefined;
  } catch {
    return undefined;
  }
};
