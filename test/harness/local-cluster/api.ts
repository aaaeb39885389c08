import path from "node:path";
import { findAssets } from "./binaries.ts";
import { newRun } from "./cluster.ts";
import {
  type ComponentFlags,
  type ControlPlane,
  apiserverSpec,
  controllerManagerSpec,
  etcdSpec,
  hasControllerManager,
  issueCertificates,
  kubeconfigFile,
} from "./control-plane.ts";
import { makeLabDirectory } from "./lab-directory.ts";
import { Lab } from "./lab.ts";
import { Pki } from "./pki.ts";
import { freePorts } from "./ports.ts";

export interface ApiOptions {
  /** Extra flags, for example `["--min-request-timeout=5"]`. */
  flags?: ComponentFlags;
  /** Directory with etcd, kube-apiserver and kubectl. Default: `findAssets()`. */
  assets?: string;
  /** Type-checks admission policies, which takes about 7 s of CPU time for each installation. */
  checksPolicyTypes?: boolean;
  /** Name of the cluster's directory. Default: random. */
  id?: string;
}

/**
 * Starts etcd, the API server and, if available, the controller manager on free loopback ports. Does not require root.
 * They always exit with this process.
 */
export const startApi = async (options: ApiOptions = {}): Promise<Lab> => {
  const assets = options.assets ?? (await findAssets());
  const folder = await makeLabDirectory(options.id);
  const pki = new Pki(path.join(folder, "pki"));
  const controllerManager = [
    ...(options.checksPolicyTypes ? [] : ["--controllers=*,-validatingadmissionpolicy-status-controller"]),
    ...(options.flags?.controllerManager ?? []),
  ];
  const plane: ControlPlane = { assets, folder, pki, flags: { ...options.flags, controllerManager } };
  const controllers = hasControllerManager(assets);
  await issueCertificates(plane);
  const [etcdPort = 0, peerPort = 0, apiPort = 0, managerPort = 0] = await freePorts(4);
  const server = `https://127.0.0.1:${apiPort}`;
  const users = ["admin", ...(controllers ? ["controller-manager"] : [])];
  await Promise.all(
    users.map((user) => pki.kubeconfig(kubeconfigFile(folder, user), server, pki.files(user))),
  );
  const lab = new Lab({
    access: {
      kubeconfig: kubeconfigFile(folder, "admin"),
      context: "lab",
      server,
      kubectl: path.join(assets, "kubectl"),
      cache: folder,
      run: newRun(),
      controllers,
    },
    folder,
    tethered: true,
    etcd: etcdSpec(plane, etcdPort, peerPort),
    apiserver: apiserverSpec(plane, etcdPort, apiPort),
    clients: controllers ? [controllerManagerSpec(plane, managerPort)] : [],
  });
  await lab.startOrExplain();
  return lab;
};
