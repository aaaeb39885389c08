/** Builds and installs the package outside the checkout. */
import { execFile } from "node:child_process";
import { globSync } from "node:fs";
import { cp, mkdir, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { npm } from "../../support/package-consumers.ts";

const run = promisify(execFile);
const root = join(import.meta.dirname, "../../..");

/** Copies the files that the build needs below `directory`, and returns their path. */
export const copySource = async (directory: string): Promise<string> => {
  const source = join(directory, "source");
  const needed = [".npmrc", "package.json", "package-lock.json", "rolldown.config.ts", "tsconfig.json"];
  for (const name of [
    ...needed,
    "tsconfig.build.json",
    "LICENSE",
    "README.md",
    "bin",
    "crds",
    "openapi",
    "docs",
    "CHANGELOG.md",
    ...globSync(["{charts,examples}/*/README.md", "examples/README.md"], { cwd: root }),
    "src",
    "test/tools/package.json",
    ".gitignore",
  ])
    await cp(join(root, name), join(source, name), { recursive: true, verbatimSymlinks: true });
  await symlink(join(root, "node_modules"), join(source, "node_modules"));
  return source;
};

/** Creates an application that depends only on `spec`, and installs it from its lock file as its CI would. */
export const installPackage = async (directory: string, spec: string): Promise<string> => {
  const project = join(directory, "application");
  await mkdir(project);
  await writeFile(join(project, "package.json"), '{ "private": true }');
  await npm(project, "install", "--package-lock-only", spec);
  await npm(project, "ci");
  return project;
};

/** Uses the test kit to write with a paused worker's token. Returns the error code. */
export const writeLate = async (project: string): Promise<string> => {
  const script = join(project, "refuses.mjs");
  await writeFile(
    script,
    `import { acquire } from "fenceline/client";
import { startDev } from "fenceline/testing";
const dev = await startDev();
const worker = await acquire(dev.connect(), "shop/orders");
await dev.pause("shop/orders");
await dev.advance(15_000);
await acquire(dev.connect(), "shop/orders");
console.log(await dev.write(worker, "too late").catch(({ code }) => code));
await dev.close();`,
  );
  return (await run(process.execPath, [script])).stdout;
};
