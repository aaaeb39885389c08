/** The files through which commands find `fenceline dev`. Their directory can also contain files of the user. */
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { z } from "zod";
import { readOptionalFile } from "../postgres/machine.ts";
import { devFile } from "../holder/dev-discovery.ts";

const discovery = z.looseObject({ pid: z.number(), server: z.string() });

/** The files that a killed run left in `folder`, according to its discovery file. */
const listLeftovers = (folder: string): string[] => {
  try {
    const found = discovery.parse(JSON.parse(readOptionalFile(devFile(folder)) ?? ""));
    // Only the names count, because the directory may have been moved.
    const names = [
      "caFile",
      "tokenFile",
      "kubeconfig",
      "locksUrlFile",
      "databaseUrlFile",
      "adminDatabaseUrlFile",
      "webDatabaseUrlFile",
    ].flatMap((field) => (typeof found[field] === "string" ? [path.basename(found[field])] : []));
    const certificates = names.includes("database-url")
      ? ["sslrootcert", "sslcert", "sslkey"].map((name) => `database-${name}.pem`)
      : [];
    return [...names, ...certificates, "dev.json"].map((name) => path.join(folder, name));
  } catch {
    return [];
  }
};

/**
 * Writes the files in order, and returns a function that removes them.
 * @throws before any change if that would replace a file of another program.
 */
export const writeConnectionFiles = (folder: string, files: readonly [string, string][]): (() => void) => {
  const leftovers = listLeftovers(folder);
  const isDefault = folder.endsWith(path.join(".fenceline", "dev"));
  for (const [file] of files)
    if (!isDefault && !leftovers.includes(file) && existsSync(file))
      throw new Error(
        `${file} was not written by fenceline dev: move it, or set FENCELINE_DEV to another directory`,
      );
  for (const file of leftovers) rmSync(file, { force: true });
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  for (const [file, text] of files) writeFileSync(file, text, { mode: 0o600 });
  return () => {
    for (const [file] of files) rmSync(file, { force: true });
  };
};
