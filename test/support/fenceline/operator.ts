import { systemNamespace } from "../../../src/api/names.ts";
import type { Cluster } from "../../harness/local-cluster/cluster.ts";

/**
 * The kubeconfig of a client-certificate user with exactly the documented permissions for one namespace. They are bound
 * to the user's group, so they apply only if Fenceline learns the groups too.
 */
export const operatorKubeconfig = async (
  cluster: Cluster,
  user: string,
  namespace: string,
): Promise<string> => {
  const group = `${namespace}-on-call`;
  const bind = (kind: string, ...role: string[]) =>
    cluster.kubectl(["create", kind, group, `--group=${group}`, ...role]);
  await bind("clusterrolebinding", "--clusterrole=fenceline-operator");
  await bind("rolebinding", "--role=fenceline-operator", "-n", systemNamespace);
  await bind("rolebinding", "--clusterrole=admin", "-n", namespace);
  return cluster.credentials(user, [group]);
};
