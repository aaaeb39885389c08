/**
 * Records each check and level that passes, for `--resume`. A record is valid for one source tree and one set of
 * options. Records are kept below node_modules, so `npm ci` discards them.
 */
import { spawnSync } from "node:child_process";
import { createHash, hash } from "node:crypto";
import { lstatSync, mkdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./levels.ts";
import type { Result } from "./report.ts";

const directory = join(root, "node_modules/.cache/fenceline-passed");

/** Hashes every file that git does not ignore, committed or not. Returns undefined outside a git checkout. */
export const hashSourceTree = (): string | undefined => {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8", maxBuffer: Infinity });
  if (status !== 0 || stdout === "") return undefined;
  const tree = createHash("sha256");
  for (const name of stdout.split("\0").toSorted()) {
    const file = join(root, name);
    const stats = lstatSync(file, { throwIfNoEntry: false });
    if (stats === undefined || stats.isDirectory()) continue;
    const content = stats.isSymbolicLink() ? readlinkSync(file) : readFileSync(file);
    tree.update(`${name}\0${stats.mode}\0${hash("sha256", content)}\0`);
  }
  return tree.digest("hex");
};

/** Everything outside the source tree that selects tests or their size. `--long` sets FENCELINE_LONG. */
const hashOptions = (env: NodeJS.ProcessEnv): string => {
  const names = Object.keys(env).filter((name) => /^(FENCELINE_|KUBEBUILDER_ASSETS$)/.test(name));
  const variables = names.toSorted().map((name) => [name, env[name]]);
  return hash("sha256", JSON.stringify([process.version, variables]));
};

const recordFile = (step: string, env: NodeJS.ProcessEnv) =>
  join(directory, `${step}-${hashOptions(env)}.json`);

/** The result of a step, if it passed for the current source tree and these options. */
export const readPass = (step: string, env: NodeJS.ProcessEnv): Result | undefined => {
  try {
    const record = JSON.parse(readFileSync(recordFile(step, env), "utf8")) as {
      tree: string;
      result: Result;
    };
    return record.tree === hashSourceTree() ? record.result : undefined;
  } catch {
    // There is no record, or the run was killed while writing it.
    return undefined;
  }
};

export const forgetPass = (step: string, env: NodeJS.ProcessEnv): void =>
  rmSync(recordFile(step, env), { force: true });

/** Records a whole step if every test in it passed and the source tree still has the hash `tree` from its start. */
export const recordPass = (result: Result, tree: string | undefined, env: NodeJS.ProcessEnv): void => {
  if (result.passed === 0 || result.failed + result.skipped > 0) return;
  if (tree === undefined || tree !== hashSourceTree()) return;
  mkdirSync(directory, { recursive: true });
  const recordedAt = new Date().toISOString().replace(/\.\d+/, "");
  writeFileSync(recordFile(result.name, env), JSON.stringify({ tree, result: { ...result, recordedAt } }));
};
