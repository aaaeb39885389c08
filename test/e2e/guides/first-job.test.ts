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
const transactionsGuide = "docs/guides/transactions.md";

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

test("the Python guide's worker runs in pods, and moves to guarded tables and back", {
  timeout: 400_000,
}, async () => {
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
  const reader = { ...env, IMAGE: image, FENCELINE_DATABASE_URL: url };
  const follow = async (page: string, text: string) => {
    const block = inOwnNamespace(readShellBlock(page, text)).replace("postgres.tutorial.svc", host);
    return (await runMarkdownCommands(block, reader, cwd)).join("");
  };
  const slowly = { timeout: 120_000, interval: 1000 };
  const readLogs = () => follow(pythonGuide, "kubectl logs").catch(() => "");
  const listEvents = async () => (await readLogs()).match(/acquired|lost:/g)?.toSorted();

  for (const step of ["create role app", "fenceline init", "kind: Deployment"])
    await follow(pythonGuide, step);
  await follow(transactionsGuide, "shop/reports");
  await expect.poll(listEvents, slowly).toEqual(["acquired"]);
  await follow(transactionsGuide, "--enforcement Audit");
  await follow(pythonGuide, "fenceline release");
  // A second loss would mean that guarding the table had stopped the holder.
  await expect.poll(listEvents, slowly).toEqual(["acquired", "acquired", "lost:"]);
  expect(await kubectl("get", "fr/accounts", "-o=jsonpath={.status.guarantee}")).toBe("Transactional");

  const workerUrl = await kubectl("get", "secret/fenceline-accounts-worker", "-o=jsonpath={.data.url}");
  await kubectl("patch", "secret/database", "--patch", JSON.stringify({ data: { url: workerUrl } }));
  await kubectl("delete", "pods", "--all", "--grace-period=1");
  await expect.poll(listEvents, slowly).toEqual(["acquired"]);
  await follow(transactionsGuide, "--no-transaction-role");
  // A renewal can detect the loss before a write does.
  const takeOver = async () => {
    await follow(pythonGuide, "fenceline release");
    return readLogs();
  };
  await expect.poll(takeOver, slowly).toContain("lost: stale_fencing_token");
  await follow(transactionsGuide, "guard remove");
});
