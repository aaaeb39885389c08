import { execFile } from "node:child_process";
import { mkdir } from "node:fs/promises";
import path from "node:path";
import { promisify } from "node:util";

const run = promisify(execFile);

/** Installs a released commit from this repository's history under `parent`, and returns the path of its CLI. */
export const installRelease = async (commit: string, parent: string): Promise<string> => {
  const cwd = path.join(parent, commit);
  await mkdir(cwd, { recursive: true });
  await run("git", ["archive", "-o", `${cwd}.tar`, commit], {
    cwd: path.join(import.meta.dirname, "../../.."),
  });
  await run("tar", ["-xf", `${cwd}.tar`], { cwd });
  await run("npm", ["ci", "--ignore-scripts", "--omit=optional", "--prefer-offline", "--no-audit"], { cwd });
  return path.join(cwd, "bin/fenceline.js");
};
