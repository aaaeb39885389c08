/** The way to a Service of the installation for who names no address of it: through the API server, to a pod that is ready. */
import { authorityKey, authorityMap } from "../api/injection.ts";
import { systemNamespace, systemService } from "../api/names.ts";
import { KubeError } from "../kube/errors.ts";
import { configMapKind } from "../kube/kinds.ts";
import type { PodPort } from "../kube/port-forward.ts";
import type { KubeClient } from "../kube/types.ts";
import type { HttpClientOptions } from "../runtime/http/client.ts";
import type { ClusterConnection } from "./cluster.ts";
import { endpointSliceKind, serviceKind } from "./doctor/cluster.ts";
import { CliError } from "./errors.ts";

/** Who may not look in every namespace finds an installation that is where it is by default. */
const namespaceOf = async (client: KubeClient): Promise<string> => {
  try {
    const { items } = await client.list(serviceKind, { labelSelector: "app.kubernetes.io/name=fenceline" });
    return (
      items.find(({ metadata }) => metadata.name === systemService)?.metadata.namespace ?? systemNamespace
    );
  } catch (error) {
    if (error instanceof KubeError && error.code === "forbidden") return systemNamespace;
    throw error;
  }
};

/** `namespace`: that of the resource, where the authorities of the installation are published. */
export const throughCluster = async (
  { client, forward, local }: ClusterConnection,
  service: string,
  namespace: string,
): Promise<Pick<HttpClientOptions, "server" | "ca" | "dial">> => {
  if (local)
    throw new CliError(
      "usage",
      "at the fenceline dev of this machine nobody has to say who is asking: leave out --service-account and --token-file, or name another coordinator by --server",
    );
  const home = await namespaceOf(client);
  const find = async (): Promise<PodPort> => {
    const labelSelector = `kubernetes.io/service-name=${service}`;
    const { items } = await client.list(endpointSliceKind, { namespace: home, labelSelector });
    for (const { endpoints, ports } of items) {
      const name = endpoints?.find(({ conditions }) => conditions?.ready !== false)?.targetRef?.name;
      const port = ports?.find((each) => each.name === "https")?.port;
      if (name !== undefined && port) return { pod: { namespace: home, name }, port };
    }
    throw new CliError(
      "unreachable",
      `no pod of the Service ${service} in ${home} is ready: see fenceline doctor, or name an address by --server`,
    );
  };
  const read = async () =>
    [await find(), await client.get(configMapKind, { namespace, name: authorityMap })] as const;
  const [{ port }, authorities] = await read().catch((error: unknown) => {
    if (!(error instanceof KubeError) || error.code !== "forbidden") throw error;
    throw new CliError(
      "failed",
      `${error.message}; ask for that right, or name the address by --server, in a pod https://${service}.${home}.svc:8443`,
    );
  });
  return {
    server: `https://${service}.${home}.svc:${port}`,
    ca: authorities.outcome === "found" ? authorities.object.data?.[authorityKey] : undefined,
    dial: () => forward.open(find),
  };
};
