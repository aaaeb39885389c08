import { namespaceKind } from "./kinds.ts";
import type { KubeClient } from "./types.ts";

/** Returns the UID of kube-system, which is unique and stable for the lifetime of the cluster. */
export const clusterIdentity = async (client: Pick<KubeClient, "get">): Promise<string> => {
  const found = await client.get(namespaceKind, { name: "kube-system" });
  if (found.outcome === "absent")
    throw new Error("cannot identify the cluster: namespace kube-system not found: is this its API server?");
  return found.object.metadata.uid;
};
