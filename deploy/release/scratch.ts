/** Temporary directories. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

/** Runs `work` with a new directory, and then deletes it. */
export const withScratch = <T>(work: (directory: string) => T): T => {
  const directory = mkdtempSync(path.join(tmpdir(), "fenceline-release-"));
  try {
    return work(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
};
