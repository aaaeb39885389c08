/** Locks a directory for one process with a `pid` file. */
import { existsSync, linkSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { messageOf } from "../core/message.ts";
import { readIfThere } from "../postgres/machine.ts";
import { isAlive } from "../runtime/dev-server.ts";

export interface FolderClaim {
  /** The PID of another live process that holds the lock. */
  other: number | undefined;
  /** Releases the lock. */
  end(): void;
}

/** Avoids Node's recursive mkdir, which loops forever on paths that cannot be created, such as under /proc. */
const makeFolder = (folder: string): void => {
  if (existsSync(folder)) return;
  makeFolder(path.dirname(folder));
  mkdirSync(folder, { mode: 0o700 });
};

/** Creates and locks the directory. A lock left by a dead process is replaced. */
export const claimFolder = (folder: string): FolderClaim => {
  try {
    makeFolder(path.resolve(folder));
  } catch (error) {
    throw new Error(`cannot create ${folder}: ${messageOf(error)}`, { cause: error });
  }
  const file = path.join(folder, "pid");
  const own = `${file}.${process.pid}`;
  writeFileSync(own, String(process.pid), { mode: 0o600 });
  try {
    for (;;) {
      try {
        // A hard link publishes the complete file atomically.
        linkSync(own, file);
        return { other: undefined, end: () => rmSync(file, { force: true }) };
      } catch (error) {
        if (!(error instanceof Error && "code" in error && error.code === "EEXIST")) throw error;
      }
      // The file may have been removed in the meantime.
      const other = Number(readIfThere(file) ?? "");
      if (other === process.pid) return { other: undefined, end: () => rmSync(file, { force: true }) };
      if (other > 0 && isAlive(other)) return { other, end: () => {} };
      rmSync(file, { force: true });
    }
  } finally {
    rmSync(own, { force: true });
  }
};
