/** Runs the pod demo on the local test cluster. cluster.ts starts this file in isolated Linux namespaces. */
import { repository } from "../../test/harness/local-cluster/image.ts";
import { type NodesLab, startNodes } from "../../test/harness/local-cluster/nodes.ts";
import { helm, loadImage, loadPostgresImage } from "../../test/support/e2e/installation.ts";
import { type DemoCluster, runPodDemo } from "./pods.ts";
import { step } from "./screen.ts";

export const toDemoCluster = (lab: NodesLab): DemoCluster => ({
  kubectl: (args) => lab.kubectl(args),
  helm: (args) => helm(lab, args),
  async loadImage(tag) {
    // These nodes cannot pull the PostgreSQL image either.
    await Promise.all([loadImage(lab, tag), loadPostgresImage(lab)]);
    return repository;
  },
  runOnNode: (node, command) => lab.node(Number(node.replace("node", ""))).run(...command),
});

if (import.meta.main) {
  step("Start a two-node Kubernetes cluster");
  await using lab = await startNodes({ nodes: 2 });
  await runPodDemo(toDemoCluster(lab));
  step("Delete the cluster");
}
