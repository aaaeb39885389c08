/** Lets a page's installation commands run without changing the checkout or the machine's global packages. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { onTestFinished } from "vitest";
import { python } from "../../../examples/demo/python.ts";
import { cached, reportToStderr } from "../../harness/local-cluster/build.ts";
import { exec } from "../../harness/local-cluster/exec.ts";
import { root } from "../../harness/runner/levels.ts";
import { copyCheckout } from "../release/checkout.ts";

/** A clone after `npm ci`, in a new home directory. `npm install -g` puts its commands first on the `PATH`. */
export const prepareClone = async (searchPath = process.env["PATH"]) => {
  const HOME = mkdtempSync(path.join(tmpdir(), "fenceline-clone-"));
  onTestFinished(() => rmSync(HOME, { recursive: true }));
  const clone = path.join(HOME, "fenceline");
  await copyCheckout(clone);
  const prefix = path.join(HOME, "global");
  const PATH = [path.join(prefix, "bin"), path.dirname(process.execPath), searchPath].join(path.delimiter);
  return { clone, env: { HOME, PATH, npm_config_prefix: prefix, npm_config_offline: "true" } };
};

const read = (file: string) => readFileSync(path.join(root, file), "utf8");

/**
 * Returns the environment in which pip builds the Python package and installs a pinned psycopg without a network. The
 * first call needs one.
 */
export const cacheWheels = async (): Promise<NodeJS.ProcessEnv> => {
  const pins = read("clients/python/pyproject.toml") + read("examples/langgraph/requirements.txt");
  const packages = pins.match(/\b(flit_core|psycopg[\w-]*|typing.extensions)==[\w.]+/g) ?? [];
  const inputs = [...packages, await exec(python, ["--version"])];
  const directory = await cached("wheels", inputs, reportToStderr, async (cwd) => {
    await exec(python, ["-m", "pip", "download", ...packages], { cwd });
  });
  return { PIP_NO_INDEX: "1", PIP_FIND_LINKS: directory };
};

/** The settings with which npm reaches this machine's registry and cache from another home directory. */
export const readNpmSettings = async (): Promise<NodeJS.ProcessEnv> => {
  const settings = Object.entries(process.env).filter(([name]) =>
    /_proxy$|^NODE_EXTRA_CA_CERTS$/i.test(name),
  );
  for (const key of ["userconfig", "registry", "cache"])
    settings.push([`npm_config_${key}`, (await exec("npm", ["config", "get", key], { cwd: root })).trim()]);
  return { ...Object.fromEntries(settings), npm_config_prefer_offline: "true", npm_config_audit: "false" };
};
