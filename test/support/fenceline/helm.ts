/**
 * Installs, upgrades and rolls back the chart with real Helm on a cluster without nodes. No pod runs, so tests start
 * the controller as a process. Each function changes cluster-scoped objects: use a cluster of your own.
 */
import { mkdtemp } from "node:fs/promises";
import path from "node:path";
import { chart } from "../../../deploy/render.ts";
import { systemNamespace } from "../../../src/api/names.ts";
import { installHelm } from "../../harness/local-cluster/binaries.ts";
import type { Cluster } from "../../harness/local-cluster/cluster.ts";
import { childEnvironment } from "../../harness/local-cluster/config.ts";
import { exec } from "../../harness/local-cluster/exec.ts";
import { until } from "../../harness/local-cluster/process.ts";

export const runHelm = async (
  cluster: Cluster,
  args: readonly string[],
  namespace: string = systemNamespace,
): Promise<string> => {
  const home = path.join(cluster.access.cache, "helm");
  const target = ["--kubeconfig", cluster.kubeconfig, "--kube-context", cluster.context];
  return exec(await installHelm(), [...args, ...target, "--namespace", namespace], {
    env: childEnvironment({
      HELM_CACHE_HOME: home,
      HELM_CONFIG_HOME: home,
      HELM_DATA_HOME: home,
      KUBECACHEDIR: home,
    }),
  });
};

/** Extracts the chart of a commit from this repository's history, and returns its directory. */
export const extractChart = async (commit: string, parent: string): Promise<string> => {
  const directory = await mkdtemp(path.join(parent, `chart-${commit}-`));
  const archive = `${directory}.tar`;
  await exec("git", ["archive", "-o", archive, `${commit}:charts/fenceline`], {
    cwd: path.join(chart, "../.."),
  });
  await exec("tar", ["-xf", archive], { cwd: directory });
  return directory;
};

/** The names of a schema's fields and flags, which OpenAPI publishes unchanged. */
const outline = (schema?: { properties: { spec: object } }) =>
  JSON.stringify(schema?.properties.spec)
    ?.match(/"[\w-]+":(?:true|\{)/g)
    ?.toSorted()
    .join();

const readJson = async (cluster: Cluster, target: string) =>
  JSON.parse(await cluster.kubectl(["get", "--raw", target]).catch(() => "{}"));

/** The API server starts to use a changed CRD asynchronously. Its OpenAPI document shows when it has. */
const waitForCrds = (cluster: Cluster): Promise<boolean> =>
  until("the CRDs to be served", 60_000, async () => {
    const crd = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/fencedresources.fenceline.dev";
    const stored = (await readJson(cluster, crd)).spec?.versions[0].schema.openAPIV3Schema;
    const { components } = await readJson(cluster, "/openapi/v3/apis/fenceline.dev/v1alpha1");
    const served = components?.schemas["dev.fenceline.v1alpha1.FencedResource"];
    return served !== undefined && outline(served) === outline(stored);
  });

/** Installs or upgrades to a chart, by default this checkout's, and adopts the objects of `install`. Returns its notes. */
export const upgradeChart = async (cluster: Cluster, from = chart, ...flags: string[]): Promise<string> => {
  const always = ["--install", "--create-namespace", "--take-ownership", "--force-conflicts"];
  const output = await runHelm(cluster, ["upgrade", "fenceline", from, ...always, ...flags]);
  await waitForCrds(cluster);
  return output;
};

/**
 * Rolls back to a revision, by default the previous one. An older CRD hides the fields that it lacks at once, and
 * removes them from an object for good at the object's next write.
 */
export const rollBackChart = async (cluster: Cluster, revision = 0): Promise<void> => {
  await runHelm(cluster, ["rollback", "fenceline", String(revision), "--force-conflicts"]);
  await waitForCrds(cluster);
};
