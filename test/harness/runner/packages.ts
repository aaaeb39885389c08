/** Installs the third-party packages that tests and the site use. */
import { existsSync, globSync, statSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { compileFlags, goEnvironment } from "../local-cluster/config.ts";
import { runCommand } from "./command.ts";
import { root } from "./levels.ts";

const modifiedMs = (file: string): number => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;

/**
 * Installs the npm and Python packages and builds the Go programs of a directory, unless they are up to date. They
 * are kept out of the root package so that the demo does not wait for them. Returns false after printing why it failed.
 */
export const installPackages = async (directory: string, env: NodeJS.ProcessEnv): Promise<boolean> => {
  const inside = (file: string) => join(root, directory, file);
  const stamp = inside("node_modules/.installed");
  const requirements = inside("requirements.txt");
  const goFiles = globSync(["**/go.mod", "**/*.go"], { cwd: inside("."), exclude: ["node_modules"] });
  const inputs = ["package-lock.json", "requirements.txt", ...goFiles].map(inside);
  if (modifiedMs(stamp) >= Math.max(...inputs.map(modifiedMs))) return true;
  console.log(`installing ${directory}`);
  const npm = ["npm", "ci", "--prefix", inside(".")];
  const pip = ["/usr/bin/pip3", "install", "--no-deps", "--no-compile", "--only-binary=:all:"];
  // Below node_modules, every tool ignores the packages and `npm ci` removes old versions.
  pip.push("--target", inside("node_modules/.python"), "--requirement", requirements);
  const programs = goFiles.filter((file) => file.endsWith("main.go")).map((file) => inside(dirname(file)));
  // A program can be a module of its own.
  const builds = programs.map((program) => [
    "go",
    "-C",
    program,
    "build",
    ...compileFlags,
    "-o",
    inside("node_modules/.bin/"),
  ]);
  for (const command of [npm, ...(existsSync(requirements) ? [pip] : []), ...builds]) {
    const { code, text } = await runCommand(command, "returned", { ...env, ...goEnvironment });
    if (code === 0) continue;
    console.log(text.trimEnd());
    return false;
  }
  await writeFile(stamp, "");
  return true;
};
