/** Locks a directory for one process with a `pid` file. */
import {
  existsSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { messageOf } from "../core/message.ts";
import { errorCode } from "../core/unknown.ts";
import { isAlive } from "../holder/dev-discovery.ts";

export interface DirectoryLock {
  /** The PID of another live process that holds the lock. */
  ownerPid: number | undefined;
  /** Releases the lock. */
  end(): void;
}

/** Avoids Node's recursive mkdir, which loops forever on paths that cannot be created, such as under /proc. */
const createDirectory = (directory: string): void => {
  if (existsSync(directory)) return;
  createDirectory(path.dirname(directory));
  try {
    mkdirSync(directory, { mode: 0o700 });
  } catch (error) {
    // Another instance may have created it since the check.
    if (!existsSync(directory)) throw error;
  }
};

/** The PID in a lock file, 0 if the file names no process, or undefined if there is no such file. */
const readOwner = (file: string): number | undefined => {
  let pid: number;
  try {
    pid = Number(readFileSync(file, "utf8"));
  } catch (error) {
    const stats = lstatSync(file, { throwIfNoEntry: false });
    if (errorCode(error) === "ENOENT" && !stats?.isSymbolicLink()) return undefined;
    pid = stats?.isDirectory() ? Number.NaN : 0;
  }
  if (!Number.isInteger(pid))
    throw new Error(`${file} was not written by fenceline dev: move it, or use another directory`);
  return pid;
};

/** Publishes `own`, which contains this process's PID, as `file`. Returns the PID of a live process that was first. */
const lockFile = (file: string, own: string): number | undefined => {
  for (;;) {
    try {
      // A hard link publishes the complete file atomically.
      linkSync(own, file);
      return undefined;
    } catch (error) {
      if (errorCode(error) !== "EEXIST") throw error;
    }
    const other = readOwner(file);
    if (other === undefined) continue;
    if (other === process.pid) return undefined;
    if (other > 0 && isAlive(other)) return other;
    // Several processes can find the same dead owner. Only the one that locks `next` may replace it.
    const next = `${file}.fenceline-takeover`;
    const successor = lockFile(next, own);
    if (readOwner(file) === other) {
      if (successor === undefined) renameSync(next, file);
      return successor;
    }
    if (successor === undefined) rmSync(next);
  }
};

/** Creates and locks the directory. A lock left by a dead process is replaced. @throws if `pid` is not a lock. */
export const lockDirectory = (directory: string): DirectoryLock => {
  try {
    createDirectory(path.resolve(directory));
  } catch (error) {
    throw new Error(`cannot create ${directory}: ${messageOf(error)}`, { cause: error });
  }
  const file = path.join(directory, "pid");
  const own = `${file}.${process.pid}`;
  writeFileSync(own, String(process.pid), { mode: 0o600 });
  try {
    const ownerPid = lockFile(file, own);
    return { ownerPid, end: ownerPid === undefined ? () => rmSync(file, { force: true }) : () => {} };
  } finally {
    rmSync(own, { force: true });
  }
};
