import { existsSync } from "node:fs";
import path from "node:path";
import { startApi } from "./api.ts";
import { findAssets } from "./binaries.ts";
import { Cluster, type ClusterAccess, newRun } from "./cluster.ts";
import { ClusterError } from "./config.ts";
import { ExecError, exec } from "./exec.ts";
import { makeLabDirectory, removeLab } from "./lab-directory.ts";
import type { LabState } from "./lab.ts";

/** The cluster that tests use. KUBECONFIG and ~/.kube/config never affect the choice. */
export type Choice =
  | { kind: "named"; kubeconfig: string; context: string }
  | { kind: "assets"; assets: string }
  | { kind: "kind" }
  | { kind: "build" };

/** A user-supplied cluster must have this label on its kube-system namespace. */
const testLabel = { key: "fenceline.dev/test-cluster", value: "yes" } as const;

export const chooseCluster = (env: NodeJS.ProcessEnv): Choice => {
  const kubeconfig = env["FENCELINE_TEST_KUBECONFIG"];
  const context = env["FENCELINE_TEST_CONTEXT"];
  if (kubeconfig && context) return { kind: "named", kubeconfig, context };
  if (kubeconfig || context) {
    const [set, missing] = kubeconfig
      ? ["FENCELINE_TEST_KUBECONFIG", "FENCELINE_TEST_CONTEXT"]
      : ["FENCELINE_TEST_CONTEXT", "FENCELINE_TEST_KUBECONFIG"];
    throw new ClusterError(`${set} is set but ${missing} is not: set both or neither`);
  }
  const assets = env["KUBEBUILDER_ASSETS"];
  if (assets) return { kind: "assets", assets };
  return env["FENCELINE_TEST_KIND"] === "1" ? { kind: "kind" } : { kind: "build" };
};

/** A running cluster's serializable state and cleanup function. */
export interface Opened {
  access: ClusterAccess;
  /** Set only for a cluster run from local binaries. */
  lab?: LabState;
  close: () => Promise<void>;
}

/** Opens the chosen cluster at level `api`. */
export const openCluster = async (choice: Choice): Promise<Opened> => {
  if (choice.kind === "named") return openNamed(choice.kubeconfig, choice.context);
  if (choice.kind === "kind") return openKind();
  const lab = await startApi({
    checksPolicyTypes: true,
    ...(choice.kind === "assets" && { assets: choice.assets }),
  });
  return { access: lab.access, lab: lab.state, close: () => lab[Symbol.asyncDispose]() };
};

const openNamed = async (kubeconfig: string, context: string): Promise<Opened> => {
  if (!existsSync(kubeconfig))
    throw new ClusterError(`FENCELINE_TEST_KUBECONFIG: there is no file ${kubeconfig}`);
  const folder = await makeLabDirectory();
  const access = await resolveAccess({ kubeconfig, context, folder, kubectl: await findKubectl() }).catch(
    async (error) => {
      await removeLab(folder);
      throw error;
    },
  );
  const cluster = new Cluster(access);
  const close = async () => {
    await cluster.forget();
    await removeLab(folder);
  };
  await requireTestLabel(cluster).catch(async (error) => {
    await removeLab(folder);
    throw error;
  });
  return { access, close };
};

const requireTestLabel = async (cluster: Cluster) => {
  const { key, value } = testLabel;
  const found = await cluster
    .kubectl([
      "get",
      "namespace",
      "kube-system",
      `--output=jsonpath={.metadata.labels.${key.replaceAll(".", String.raw`\.`)}}`,
      "--request-timeout=10s",
    ])
    .catch((error) => {
      throw new ClusterError(`the cluster of context ${cluster.context} cannot be read: ${error.message}`);
    });
  if (found !== value)
    throw new ClusterError(
      `the cluster of context ${cluster.context} is not marked as a test cluster: ` +
        `if it is disposable, run kubectl label namespace kube-system ${key}=${value}`,
    );
};

const openKind = async (): Promise<Opened> => {
  await exec("docker", ["info"], { signal: AbortSignal.timeout(10_000) }).catch((error: Error) => {
    throw new ClusterError(`FENCELINE_TEST_KIND=1 needs Docker, which is not responding: ${error.message}`);
  });
  const folder = await makeLabDirectory();
  const name = path.basename(folder);
  const kubeconfig = path.join(folder, "kind.kubeconfig");
  const end = async () => {
    await exec("kind", ["delete", "cluster", `--name=${name}`, `--kubeconfig=${kubeconfig}`]);
    await removeLab(folder);
  };
  await exec("kind", [
    "create",
    "cluster",
    `--name=${name}`,
    `--kubeconfig=${kubeconfig}`,
    "--wait=180s",
  ]).catch(async (error: Error) => {
    await removeLab(folder);
    throw new ClusterError(`kind could not create a cluster: ${error.message}`);
  });
  const access = await resolveAccess({
    kubeconfig,
    context: `kind-${name}`,
    folder,
    kubectl: await findKubectl(),
  });
  return { access, close: end };
};

/** Finds kubectl in KUBEBUILDER_ASSETS or PATH, or installs it. Callers always pass the kubeconfig and context. */
const findKubectl = async (): Promise<string> => {
  const assets = process.env["KUBEBUILDER_ASSETS"];
  if (assets) return path.join(assets, "kubectl");
  const own = await exec("kubectl", ["version", "--client"]).catch(() => undefined);
  return own === undefined ? path.join(await findAssets(), "kubectl") : "kubectl";
};

const resolveAccess = async (given: {
  kubeconfig: string;
  context: string;
  folder: string;
  kubectl: string;
}): Promise<ClusterAccess> => {
  const { kubeconfig, context, folder, kubectl } = given;
  const server = await exec(kubectl, [
    "config",
    "view",
    `--kubeconfig=${kubeconfig}`,
    `--context=${context}`,
    "--minify",
    "--output=jsonpath={.clusters[0].cluster.server}",
  ]).catch((error) => {
    if (!(error instanceof ExecError)) throw error;
    throw new ClusterError(`${kubeconfig}: ${error.message}`);
  });
  return { kubeconfig, context, server, kubectl, cache: folder, run: newRun(), controllers: true };
};
