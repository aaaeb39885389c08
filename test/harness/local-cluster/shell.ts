import path from "node:path";
import { installHelm } from "./binaries.ts";
import type { ClusterAccess } from "./cluster.ts";
import { childEnvironment } from "./config.ts";

/** An environment in which plain `kubectl` and `helm` use this cluster and none of the user's settings. */
export const shellEnvironment = async (
  access: ClusterAccess,
  { helm = true } = {},
): Promise<NodeJS.ProcessEnv> => {
  const programs = [access.kubectl, ...(helm ? [await installHelm()] : [])];
  return childEnvironment({
    KUBECONFIG: access.kubeconfig,
    KUBECACHEDIR: path.join(access.cache, "kubectl-cache"),
    HELM_CACHE_HOME: access.cache,
    HELM_CONFIG_HOME: access.cache,
    HELM_DATA_HOME: access.cache,
    PATH: [...programs.map((file) => path.dirname(file)), process.env["PATH"] ?? "", "/usr/sbin:/sbin"].join(
      ":",
    ),
  });
};
