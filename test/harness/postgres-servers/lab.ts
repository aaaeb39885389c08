/**
 * Shared directory for test servers, with an initialized data directory to copy. PostgreSQL cannot run as root, so
 * under root another user owns the files.
 */
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { findPrograms, listBinDirectories } from "../../../src/dev/programs.ts";
import { serverPrograms } from "./installed.ts";
import { bundledPrograms } from "./majors.ts";
import { alive, identify, type ProcessId } from "../local-cluster/process.ts";

export interface User {
  uid: number;
  gid: number;
}

/** Servers run as the current user or, under root, as `postgres` with `nobody` as the fallback. */
export const serverUser = (): User => {
  const own = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
  if (own.uid !== 0) return own;
  const users = readFileSync("/etc/passwd", "utf8").split("\n");
  const line = ["postgres:", "nobody:"].flatMap(
    (name) => users.find((entry) => entry.startsWith(name)) ?? [],
  );
  const [, , uid, gid] = line[0]?.split(":") ?? [];
  if (uid === undefined || gid === undefined)
    throw new Error("cannot run PostgreSQL as root: create the user postgres or nobody");
  return { uid: Number(uid), gid: Number(gid) };
};

/** Only Linux is certain to have C.UTF-8. */
const locale = process.platform === "linux" ? "C.UTF-8" : "C";

/** Minimal environment, so that inherited PG* variables cannot redirect PostgreSQL programs. */
export const serverEnvironment = (): NodeJS.ProcessEnv => ({ PATH: process.env["PATH"], LC_ALL: locale });

/** Runs a PostgreSQL program as the server user and returns its output. */
export const runProgram = (
  program: string,
  args: readonly string[],
  input?: string,
  programs = serverPrograms(),
): string =>
  execFileSync(path.join(programs, program), args, {
    ...serverUser(),
    cwd: "/",
    env: serverEnvironment(),
    encoding: "utf8",
    stdio: [input === undefined ? "ignore" : "pipe", "pipe", "pipe"],
    ...(input !== undefined && { input }),
  });

const prefix = "fenceline-postgres-";

/** Removes directories left by processes that exited without cleaning up. */
const removeLeftovers = async (): Promise<void> => {
  for (const name of readdirSync(tmpdir()).filter((name) => name.startsWith(prefix))) {
    const folder = path.join(tmpdir(), name);
    try {
      const owner = JSON.parse(readFileSync(path.join(folder, "owner"), "utf8")) as ProcessId;
      if (!alive(owner)) await rm(folder, { recursive: true, force: true });
    } catch {
      // The directory is still being created or belongs to another user.
    }
  }
};

export interface Lab {
  folder: string;
  /** Directory containing `postgres` and `initdb`. */
  programs: string;
  /** An initialized data directory that has never been started. */
  template: string;
}

/** Selects the same binaries as `fenceline dev`, without downloading any. */
const anyPrograms = (): string =>
  findPrograms(listBinDirectories(process.env["PATH"]), serverUser())?.folder ?? bundledPrograms();

/** Creates a disposable directory for test servers. Each server exits with the process that started it. */
export const makeLab = async (programs = anyPrograms()): Promise<Lab & AsyncDisposable> => {
  await removeLeftovers();
  const folder = mkdtempSync(path.join(tmpdir(), prefix));
  // Without /proc, the directory has no recorded owner, and no other process removes it.
  const owner = identify(process.pid);
  if (owner) writeFileSync(path.join(folder, "owner"), JSON.stringify(owner));
  const { uid, gid } = serverUser();
  chownSync(folder, uid, gid);
  chmodSync(folder, 0o711);
  const template = path.join(folder, "template");
  mkdirSync(template, { mode: 0o700 });
  chownSync(template, uid, gid);
  const options = [
    "--username=postgres",
    "--auth=trust",
    "--encoding=UTF8",
    `--locale=${locale}`,
    "--no-sync",
    "--no-instructions",
  ];
  runProgram("initdb", ["--pgdata", template, ...options], undefined, programs);
  return {
    folder,
    programs,
    template,
    [Symbol.asyncDispose]: () =>
      rm(folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 }),
  };
};
