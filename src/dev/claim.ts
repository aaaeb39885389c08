/** A folder that one process at a time may use: the file `pid` in it says which. */
import { existsSync, linkSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { messageOf } from "../core/message.ts";
import { readIfThere } from "../postgres/machine.ts";
import { isAlive } from "../runtime/dev-server.ts";

export interface FolderClaim {
  /** Another process that has it, and lives. */
  other: number | undefined;
  /** Gives up what was claimed. */
  end(): void;
}

/** Node's own way to make the folders above too never ends where one cannot be made, as below /proc. */
const makeFolder = (folder: string): void => {
  if (existsSync(folder)) return;
  makeFolder(path.dirname(folder));
  mkdirSync(folder, { mode: 0o700 });
};

/** Makes the folder, and claims it. What a killed process left behind claims nothing. */
export const claimFolder = (folder: string): FolderClaim => {
  try {
    makeFolder(path.resolve(folder));
  } catch (error) {
    throw new Error(`cannot make ${folder}: ${messageOf(error)}`, { cause: error });
  }
  const file = path.join(folder, "pid");
  const own = `${file}.${process.pid}`;
  writeFileSync(own, String(process.pid), { mode: 0o600 });
  try {
    for (;;) {
      try {
        // All of it is there at once, or nothing.
        linkSync(own, file);
        return { other: undefined, end: () => rmSync(file, { force: true }) };
      } catch (error) {
        if (!(error instanceof Error && "code" in error && error.code === "EEXIST")) throw error;
      }
      // It may be gone by now.
      const other = Number(readIfThere(file) ?? "");
      if (other === process.pid) return { other: undefined, end: () => rmSync(file, { force: true }) };
      if (other > 0 && isAlive(other)) return { other, end: () => {} };
      rmSync(file, { force: true });
    }
  } finally {
    rmSync(own, { force: true });
  }
};
