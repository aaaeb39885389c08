/** Locks a directory for one process with a `pid` file. */
import { existsSync, linkSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { messageOf } from "../core/message.ts";
import { errorCode } from "../core/unknown.ts";
import { readOptionalFile } from "../postgres/machine.ts";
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
    for (;;) {
      try {
        // A hard link publishes the complete file atomically.
        linkSync(own, file);
        return { ownerPid: undefined, end: () => rmSync(file, { force: true }) };
      } catch (error) {
        if (errorCode(error) !== "EEXIST") throw error;
      }
      // The file may have been removed in the meantime.
      const other = Number(readOptionalFile(file) ?? "");
      if (!Number.isInteger(other))
        throw new Error(`${file} was not written by fenceline dev: move it, or use another directory`);
      if (other === process.pid) return { ownerPid: undefined, end: () => rmSync(file, { force: true }) };
      if (other > 0 && isAlive(other)) return { ownerPid: other, end: () => {} };
      rmSync(file, { force: true });
    }
  } finally {
    rmSync(own, { force: true });
  }
};
