import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeAll, expect, inject, onTestFinished, test } from "vitest";
import { installPythonPackages } from "../../../examples/demo/python.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { exec } from "../../harness/local-cluster/exec.ts";
import { buildImage } from "../../harness/local-cluster/image.ts";
import { writePythonImage } from "../../harness/local-cluster/images.ts";
import { sandboxAddress } from "../../harness/local-cluster/node.ts";
import { freePorts } from "../../harness/local-cluster/ports.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { shellEnvironment } from "../../harness/local-cluster/shell.ts";
import { clientPrograms } from "../../harness/postgres-servers/installed.ts";
import { installCommand } from "../../support/cli/terminal.ts";
import { ensureInstalled, loadPostgresImage } from "../../support/e2e/installation.ts";
import { startReachable } from "../../support/e2e/shop.ts";
import { listBlocks, readShellBlock, runMarkdownCommands } from "../../support/markdown-commands.ts";

const root = path.join(import.meta.dirname, "../../..");
const lab = sharedNodes({ concurrent: true });
beforeAll(() => ensureInstalled(lab));

/** An empty directory outside the checkout, and the environment of a reader who has the CLI. */
const prepareReader = async () => {
  const home = mkdtempSync(path.join(inject("postgres").folder, "reader-"));
  const cwd = path.join(home, "work");
  mkdirSync(cwd);
  const shell = await shellEnvironment(lab.access);
  const programs = [installCommand(home), clientPrograms(), shell["PATH"]];
  const env = { ...shell, PATH: programs.join(":"), HOME: home };
  return { cwd, env };
};

const pythonGuide = "docs/guides/python.md";

/** Other files use the namespace `shop`. */
const inOwnNamespace = (text: string) => text.replaceAll("shop", "guide");

/** Loads an image with the Python package, psycopg and the guide's `worker.py`. */
const loadWorkerImage = async (name: string, directory: string) => {
  const worker = path.join(directory, "worker.py");
  writeFileSync(worker, inOwnNamespace(listBlocks(pythonGuide, "python")[0] ?? ""));
  const sources = (await installPythonPackages("langgraph")).map((packages) => `${packages}/.`);
  const archive = path.join(directory, "worker.tar");
  await writePythonImage(archive, name, [worker, ...sources]);
  await Promise.all(lab.nodes.map((node) => node.load(archive)));
};

test("the image has the license and notices, and no dependency tree or native module", async () => {
  const archive = await buildImage(releaseVersion);
  const [{ Layers: layers }] = JSON.parse(await exec("tar", ["-xOf", archive, "manifest.json"]));
  const list = 'for layer; do tar -xOf "$0" "$layer" | tar -t; done';
  const files = (await exec("sh", ["-ec", list, archive, ...layers])).split("\n");
  expect(files).toEqual(expect.arrayContaining(["licenses/LICENSE", "licenses/THIRD-PARTY-NOTICES.txt"]));
  expect(files.filter((file) => /node_modules|\.node$/.test(file))).toEqual([]);
});

test("the first-job tutorial works as printed", { timeout: 400_000 }, async () => {
  const [{ cwd, env }, [port]] = await Promise.all([prepareReader(), freePorts(1), loadPostgresImage(lab)]);
  const page = readFileSync(path.join(root, "docs/getting-started/first-job.md"), "utf8");
  // Stops the port forward if a step fails.
  const trap = "```sh\ntrap 'jobs -p | xargs -r kill || true' EXIT\n```\n\n";
  const commands = trap + page.replaceAll("15432", String(port));
  const output = await runMarkdownCommands(commands, env, cwd);
  expect(output.join("")).toContain("stale_fencing_token");
});

test("the Python guide's worker reaches a rejected write in pods", { timeout: 400_000 }, async () => {
  const kubectl = (...args: string[]) => lab.kubectl(["-n", "guide", ...args]);
  onTestFinished(async () => {
    await kubectl("delete", "namespace", "guide", "--wait=false", "--ignore-not-found");
  });
  const { cwd, env } = await prepareReader();
  const image = "localhost/guide-worker:1";
  await loadWorkerImage(image, env.HOME);
  await using server = await startReachable(inject("postgres"));
  const host = `${sandboxAddress}:${server.port}`;
  const url = `postgres://postgres@${host}/postgres?sslmode=disable`;
  const table = /create table accounts[^"]+/.exec(readShellBlock(pythonGuide, "create table"))?.[0] ?? "";
  await exec("psql", [url, "-c", table], { env });

  const follow = async (text: string) => {
    const block = inOwnNamespace(readShellBlock(pythonGuide, text));
    const reader = { ...env, IMAGE: image, FENCELINE_DATABASE_URL: url };
    return (await runMarkdownCommands(block.replace("postgres.tutorial.svc", host), reader, cwd)).join("");
  };
  await follow("fenceline init");
  await follow("kind: Deployment");
  // The guide says to repeat this step if a renewal detects the loss before a write does.
  await expect
    .poll(() => follow("fenceline release"), { timeout: 120_000, interval: 1000 })
    .toContain("lost: stale_fencing_token");
});
