/** `--kind`: runs the pod demo on a new kind cluster with its own name and kubeconfig. */
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import { root, runPodDemo } from "./pods.ts";
import { command, indented, step, unlessStopped } from "./screen.ts";

/** Under `localhost`, a missing image is never pulled from a public registry. */
const repository = "localhost/fenceline";

const exec = async (program: string, args: readonly string[], signal?: AbortSignal): Promise<string> =>
  (await promisify(execFile)(program, args, { cwd: root, maxBuffer: Infinity, signal })).stdout;

const checkPrerequisites = async (): Promise<void> => {
  const missing: string[] = [];
  for (const program of ["docker", "kind", "kubectl", "helm"])
    await exec(program, ["--help"]).catch(() => missing.push(program));
  if (missing.length > 0) throw new Error(`--kind needs these programs on the PATH: ${missing.join(", ")}`);
  await exec("docker", ["info"]).catch((error: { stderr: string }) => {
    throw new Error(`--kind needs a running Docker engine: ${error.stderr.trim()}`);
  });
};

export const runOnKind = async (keep: boolean): Promise<void> => {
  await checkPrerequisites();
  const name = `--name=fenceline-${randomBytes(3).toString("hex")}`;
  const folder = await mkdtemp(path.join(tmpdir(), "fenceline-kind-"));
  const file = path.join(folder, "kubeconfig");
  const kubeconfig = `--kubeconfig=${file}`;
  const running = new AbortController();
  const run = (program: string, ...args: string[]) => unlessStopped(exec(program, args, running.signal));
  const show = (program: string, ...args: string[]) => {
    command([program, ...args].join(" "));
    return run(program, ...args);
  };
  try {
    step("Create a kind cluster");
    await show(
      "kind",
      "create",
      "cluster",
      name,
      kubeconfig,
      "--config=deploy/kind/cluster.yaml",
      "--wait=5m",
    );
    await runPodDemo({
      kubectl: (args) => run("kubectl", kubeconfig, ...args),
      helm: (args) => run("helm", kubeconfig, ...args),
      async loadImage(tag) {
        await show("docker", "build", "--load", `--tag=${repository}:${tag}`, ".");
        await show("kind", "load", "docker-image", `${repository}:${tag}`, name);
        return repository;
      },
      // A kind node is a container with the node's name.
      runOnNode: (node, words) => run("docker", "exec", node, ...words),
    });
  } finally {
    running.abort();
    if (keep) {
      step("Keep the cluster");
      indented(`Use it:    export KUBECONFIG='${file}'\nDelete it: kind delete cluster ${name}`);
    } else {
      step("Delete the cluster");
      await exec("kind", ["delete", "cluster", name, kubeconfig]);
      await rm(folder, { recursive: true });
    }
  }
};
