import { type SpawnOptions, spawn } from "node:child_process";
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import os from "node:os";
import path from "node:path";
import { Command, CommanderError, InvalidArgumentError } from "commander";
import { loadImage } from "../../support/e2e/installation.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { cacheSiteGenerator, installReleaseTools } from "../local-registry/install.ts";
import { buildImage, repository } from "./image.ts";
import { startApi } from "./api.ts";
import { inside, runInSandbox, startSandbox, currentSandbox } from "./sandbox.ts";
import { buildCoreDns, findAssets, installHelm } from "./binaries.ts";
import { Cluster } from "./cluster.ts";
import { ClusterError, checkoutId, childEnvironment, labsDirectory } from "./config.ts";
import { livingOwner, removeLeftovers } from "./lab-directory.ts";
import type { LabState } from "./lab.ts";
import { sandboxAddress } from "./node.ts";
import { startNodes } from "./nodes.ts";
import { type ProcessId, ended, signal, until } from "./process.ts";
import { describeMissing, missing } from "./requirements.ts";
import { shellEnvironment } from "./shell.ts";

/** Contents of `up.json`, which describes the cluster started by `up`. */
interface Up {
  nodes: number;
  lab: LabState;
}

/** Each checkout has its own cluster. */
const id = `cli-${checkoutId}`;
/** The chart's default image tag. */
const tag = releaseVersion;
const folder = () => path.join(labsDirectory(), id);
const upFile = () => path.join(folder(), "up.json");

/** `up` reads the file as soon as it exists, so it must appear complete. */
const writeUp = (file: string, state: Up): void => {
  writeFileSync(`${file}.new`, JSON.stringify(state));
  renameSync(`${file}.new`, file);
};

const readUp = (): Up => {
  if (!livingOwner(folder()) || !existsSync(upFile()))
    throw new ClusterError("no cluster is up: start one with npm run cluster -- up");
  return JSON.parse(readFileSync(upFile(), "utf8")) as Up;
};

const sandboxProcess = () =>
  JSON.parse(readFileSync(path.join(folder(), "pids", "sandbox"), "utf8")) as ProcessId;

/** Wraps a command so that it can reach the cluster. A cluster with nodes is reachable only inside its sandbox. */
const reaching = (up: Up, command: readonly string[]): string[] =>
  up.nodes > 0 ? inside(sandboxProcess(), ["env", `--chdir=${process.cwd()}`, ...command]) : [...command];

const run = async (command: readonly string[], options: SpawnOptions = {}): Promise<number> => {
  const [file = "", ...args] = command;
  const child = spawn(file, args, { stdio: "inherit", env: childEnvironment(), ...options });
  return new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("exit", (code) => resolve(code ?? 1));
  });
};

const count = (text: string): number => {
  if (!/^[0-9]$/.test(text)) throw new InvalidArgumentError("give a number from 0 to 9.");
  return Number(text);
};

const self = [process.execPath, import.meta.filename];

const up = async ({ nodes }: { nodes: number }): Promise<void> => {
  if (livingOwner(folder()))
    throw new ClusterError("a cluster is up already: npm run cluster -- status, or down");
  const lacking = await missing(nodes > 0 ? "nodes" : "api");
  if (lacking.length > 0) throw new ClusterError(describeMissing(lacking));
  await findAssets();
  if (nodes > 0) {
    await Promise.all([buildCoreDns(), installHelm()]);
    await buildImage(tag);
  }
  await removeLeftovers();
  const begin = performance.now();
  const scratch = mkdtempSync(path.join(os.tmpdir(), "fenceline-up-"));
  const logFile = path.join(scratch, "log");
  const log = openSync(logFile, "w");
  const [file = "", ...args] = self;
  const child = spawn(file, [...args, "serve", "--nodes", String(nodes)], {
    detached: true,
    env: childEnvironment(),
    stdio: ["ignore", log, log],
  });
  closeSync(log);
  child.unref();
  try {
    await until("start of the cluster", 120_000, () => {
      if (child.exitCode !== null) {
        const words = readFileSync(logFile, "utf8").trim().split("\n").at(-1);
        throw new ClusterError(`the cluster did not start: ${words?.replace(/^error: /, "")}`);
      }
      return existsSync(upFile());
    });
  } finally {
    rmSync(scratch, { recursive: true });
  }
  console.log(`up in ${((performance.now() - begin) / 1000).toFixed(1)} s`);
  await status();
  console.log("\nnext: npm run cluster -- shell");
};

const down = async (): Promise<void> => {
  const owner = livingOwner(folder());
  if (owner) {
    signal(owner, "SIGKILL");
    await ended(owner);
  }
  await removeLeftovers();
  if (existsSync(folder())) throw new ClusterError(`${folder()} was not removed: run down again`);
  console.log(owner ? "down" : "no cluster was up");
};

const status = async (): Promise<void> => {
  const state = readUp();
  const { lab, nodes } = state;
  console.log(`server      ${lab.access.server}${nodes > 0 ? "  (inside the sandbox)" : ""}`);
  console.log(`kubeconfig  ${lab.access.kubeconfig}`);
  console.log(`logs        ${path.join(lab.folder, "logs")}`);
  console.log(`level       ${nodes > 0 ? `nodes: ${nodes}` : "api: no nodes, no pods"}`);
  const ask = nodes > 0 ? ["get", "nodes"] : ["version"];
  process.exitCode = await run(reaching(state, kubectlCommand(lab, [...ask, "--request-timeout=5s"])));
};

const kubectlCommand = (lab: LabState, args: readonly string[]) => [
  lab.access.kubectl,
  ...new Cluster(lab.access).kubectlArguments,
  ...args,
];

const kubectl = async (args: string[]): Promise<void> => {
  const state = readUp();
  process.exitCode = await run(reaching(state, kubectlCommand(state.lab, args)));
};

const shell = async (): Promise<void> => {
  const state = readUp();
  const env = await shellEnvironment(state.lab.access, { helm: state.nodes > 0 });
  const speaks = state.nodes > 0 ? "kubectl and helm connect" : "kubectl connects";
  console.error(`${speaks} to the test cluster here; exit ends this shell, the cluster stays up`);
  process.exitCode = await run(reaching(state, [process.env["SHELL"] || "/bin/sh"]), { env });
};

const release = async (): Promise<void> => {
  const state = readUp();
  if (state.nodes === 0) throw new ClusterError("a release needs nodes: run down, then up --nodes 2");
  await installReleaseTools();
  await cacheSiteGenerator();
  const script = path.join(import.meta.dirname, "../local-registry/release.ts");
  process.exitCode = await run(reaching(state, [process.execPath, script, path.join(folder(), "registry")]));
};

/** Runs the cluster until this process is killed. */
const serve = async ({ nodes }: { nodes: number }): Promise<void> => {
  if (nodes === 0) {
    const lab = await startApi({ id });
    writeUp(upFile(), { nodes, lab: lab.state });
    await new Promise(() => setInterval(() => undefined, 60_000));
  }
  await using sandbox = await startSandbox([...self, "inside", "--nodes", String(nodes)], { id });
  process.exitCode = await sandbox.exited;
};

/** Runs a cluster with nodes inside the sandbox until this process is killed. */
const serveInside = async ({ nodes }: { nodes: number }): Promise<void> => {
  const sandbox = currentSandbox();
  if (!sandbox) throw new ClusterError("this command must run inside the sandbox");
  const lab = await startNodes({ nodes });
  await loadImage(lab, tag);
  writeUp(path.join(sandbox, "up.json"), { nodes, lab: lab.state });
  await new Promise(() => setInterval(() => undefined, 60_000));
};

const program = new Command("npm run cluster --")
  .description("Run a local Kubernetes cluster for tests and experiments.")
  .addHelpText(
    "after",
    `
Examples:
  npm run cluster -- up                       etcd and API server (no root needed)
  npm run cluster -- up --nodes 2             two nodes that run pods (root, Linux)
  npm run cluster -- shell                    shell with kubectl and helm configured
  npm run cluster -- kubectl get pods -A
  npm run cluster -- kubectl run hello --image=localhost/busybox:1 -- sleep 600
  npm run cluster -- run npx vitest run --project e2e
  npm run cluster -- down

Nodes have the images busybox:1, localhost/pause:1 and ${repository}:${tag}, built from this checkout:
there is no access to a public registry. In the shell, install Fenceline with
  helm install fenceline charts/fenceline --namespace fenceline-system --create-namespace --wait
To install from a release's files instead, run release first. You can then push your own images from
the shell to its registry, without TLS. Pods reach a server started in the shell at ${sandboxAddress}.
Each checkout has its own cluster. Your kubeconfig is never read or changed.`,
  )
  .enablePositionalOptions()
  .exitOverride();

program
  .command("up")
  .description("start the cluster and leave it running")
  .option("-n, --nodes <N>", "nodes that run pods, 0 to 9; 0 runs only the control plane", count, 0)
  .action(up);
program.command("down").description("stop the cluster and delete its data").action(down);
program.command("status").description("show the cluster's address, paths and health").action(status);
program.command("shell").description("open a shell with kubectl configured for the cluster").action(shell);
program
  .command("release")
  .description("release the checked-out commit to a registry that the nodes can pull from")
  .action(release);
program
  .command("kubectl")
  .description("run kubectl against the test cluster")
  .argument("[args...]")
  .helpOption(false)
  .allowUnknownOption()
  .passThroughOptions()
  .action(kubectl);
program
  .command("run")
  .description("run a command in a new sandbox, where tests can start nodes")
  .argument("<command...>")
  .allowUnknownOption()
  .passThroughOptions()
  .action(async (command: string[]) => {
    process.exitCode = await runInSandbox(command);
  });
const nodesOption = ["--nodes <N>", "nodes", count, 0] as const;
program
  .command("serve", { hidden: true })
  .option(...nodesOption)
  .action(serve);
program
  .command("inside", { hidden: true })
  .option(...nodesOption)
  .action(serveInside);

try {
  await program.parseAsync();
} catch (error) {
  if (error instanceof CommanderError) process.exitCode = error.exitCode === 0 ? 0 : 2;
  else if (error instanceof ClusterError) {
    console.error(`error: ${error.message}`);
    process.exitCode = 1;
  } else throw error;
}
