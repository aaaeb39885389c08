/** Installs Fenceline as users do, with the real image and the Helm chart. */
import { existsSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { parse, stringify } from "yaml";
import { systemNamespace } from "../../../src/api/names.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { installHelm } from "../../harness/local-cluster/binaries.ts";
import { childEnvironment } from "../../harness/local-cluster/config.ts";
import { ExecError, exec } from "../../harness/local-cluster/exec.ts";
import { type Fault, Faults } from "../../harness/local-cluster/faults.ts";
import { withLock } from "../../harness/local-cluster/lock.ts";
import type { NodesLab } from "../../harness/local-cluster/nodes.ts";
import { buildImage } from "../../harness/local-cluster/image.ts";
import { writePostgresImage } from "../../harness/local-cluster/images.ts";
import { serverPrograms } from "../../harness/postgres-servers/installed.ts";

const chart = path.join(import.meta.dirname, "../../../charts/fenceline");
export const release = "fenceline";

/** Runs Helm against the test cluster, with all Helm state in the lab's directory. */
export const helm = async (lab: NodesLab, args: readonly string[]): Promise<string> => {
  const home = path.join(lab.folder, "helm");
  return exec(
    await installHelm(),
    [...args, "--kubeconfig", lab.kubeconfig, "--kube-context", lab.context, "--namespace", systemNamespace],
    {
      env: childEnvironment({
        HELM_CACHE_HOME: home,
        HELM_CONFIG_HOME: home,
        HELM_DATA_HOME: home,
        KUBECACHEDIR: home,
      }),
    },
  );
};

/** Removes the resources of earlier files. Their databases are gone, which a cluster-wide `doctor` reports as errors. */
export const deleteTestNamespaces = (lab: NodesLab): Promise<string> =>
  lab.kubectl(["delete", "namespace", "-l=fenceline.dev/test-run"]);

/** Runs `load` once per cluster. Nodes keep their images, even across a reboot. */
const loadOnce = (lab: NodesLab, name: string, load: () => Promise<void>): Promise<void> => {
  const marker = path.join(lab.folder, `loaded-${name}`);
  return withLock(`${marker}.lock`, async () => {
    if (existsSync(marker)) return;
    await load();
    await writeFile(marker, "");
  });
};

/** Builds the image from this checkout and loads it onto every node. */
export const loadImage = (lab: NodesLab, tag: string): Promise<void> =>
  loadOnce(lab, `fenceline-${tag}`, async () => {
    const archive = await buildImage(tag);
    await Promise.all(lab.nodes.map((node) => node.load(archive)));
  });

/** Loads a stand-in for the image `postgres:17` onto every node. */
export const loadPostgresImage = (lab: NodesLab): Promise<void> =>
  loadOnce(lab, "postgres", async () => {
    const directory = await mkdtemp(path.join(tmpdir(), "fenceline-psql-"));
    const archive = path.join(directory, "postgres.tar");
    await writePostgresImage(archive, serverPrograms());
    for (const node of lab.nodes) await node.load(archive);
    await rm(directory, { recursive: true });
  });

/** Installs or upgrades the chart with these values and waits until it is ready. */
export const upgrade = (lab: NodesLab, tag: string, values: object = {}): Promise<string> =>
  helm(lab, [
    "upgrade",
    release,
    chart,
    "--install",
    "--create-namespace",
    "--wait",
    "--timeout",
    "120s",
    ...Object.entries({ image: { tag }, ...values }).flatMap(([name, value]) => [
      "--set-json",
      `${name}=${JSON.stringify(value)}`,
    ]),
  ]);

/**
 * Runs `work`, which upgrades the release, while no other concurrent file does: Helm rejects overlapping upgrades. It
 * must keep the default values, so that the controller does not restart.
 */
export const withRelease = <T>(lab: NodesLab, work: () => Promise<T>): Promise<T> =>
  withLock(path.join(lab.folder, "release.lock"), work);

/** Installs the chart if necessary. All test files in a run share the installation. */
export const ensureInstalled = (lab: NodesLab): Promise<void> =>
  withLock(path.join(lab.folder, "install.lock"), async () => {
    const releaseStatus = await helm(lab, ["status", release]).catch((error: unknown) => {
      if (error instanceof ExecError) return undefined;
      throw error;
    });
    if (releaseStatus !== undefined) return;
    await loadImage(lab, releaseVersion);
    await upgrade(lab, releaseVersion);
  });

const rolledOut = ["rollout", "status", `deployment/${release}`, "-n", systemNamespace, "--timeout=120s"];

/** Restarts the controller Deployment and waits for the rollout. */
export const roll = async (lab: NodesLab): Promise<void> => {
  await lab.kubectl(["rollout", "restart", `deployment/${release}`, "-n", systemNamespace]);
  await lab.kubectl(rolledOut);
};

/** Scales the controller and waits until the replicas are ready or, for 0, deleted. */
export const scale = async (lab: NodesLab, replicas: number): Promise<void> => {
  await lab.kubectl(["scale", `deployment/${release}`, "-n", systemNamespace, `--replicas=${replicas}`]);
  await lab.kubectl(rolledOut);
  const pods = ["pods", "-n", systemNamespace, "-l", `app.kubernetes.io/name=${release}`];
  if (replicas === 0) await lab.kubectl(["wait", ...pods, "--for=delete", "--timeout=60s"]);
};

interface ControllerSettings {
  certificate: { managed: { servingSeconds?: number } };
}

/** Changes the controller configuration and restarts the replicas. Healing restores the previous configuration. */
export const configure = async (
  lab: NodesLab,
  change: (settings: ControllerSettings) => void,
): Promise<Fault> => {
  const read = ["get", "configmap", "fenceline-config", "-n", systemNamespace, "-o", "json"];
  const { metadata, ...map } = JSON.parse(await lab.kubectl(read)) as {
    metadata: { name: string; labels: object; annotations: object };
    data: { "config.yaml": string };
  };
  const { name, labels, annotations } = metadata;
  const put = async (text: string) => {
    const changed = { ...map, metadata: { name, labels, annotations }, data: { "config.yaml": text } };
    const asHelm = ["apply", "--server-side", "--field-manager=helm", "-n", systemNamespace, "-f", "-"];
    await lab.kubectl(asHelm, { input: JSON.stringify(changed) });
    await roll(lab);
  };
  const before = map.data["config.yaml"];
  const settings = parse(before) as ControllerSettings;
  change(settings);
  await put(stringify(settings));
  return new Faults().add("another configuration", () => put(before));
};
