/** Reaches a Service of the installation without `--server`: by port forwarding to one of its ready pods. */
import { caBundleKey, caConfigMapName, webhookName } from "../../api/injection.ts";
import { systemNamespace, systemService } from "../../api/names.ts";
import { KubeError } from "../../kube/errors.ts";
import { configMapKind, webhookConfigurationKind } from "../../kube/kinds.ts";
import type { PodPort } from "../../kube/port-forward.ts";
import type { KubeClient } from "../../kube/types.ts";
import type { HttpClientOptions } from "../../runtime/http/client.ts";
import type { ClusterConnection } from "./cluster.ts";
import { endpointSliceKind, serviceKind } from "./service-kinds.ts";
import { CliError } from "../errors.ts";

const ignoreForbidden = (error: unknown): undefined => {
  if (error instanceof KubeError && error.code === "forbidden") return undefined;
  throw error;
};

/**
 * Finds the installation's namespace. The webhook configuration comes first because only cluster administrators can
 * write it. Any tenant can create a Service with our name, so a user's own token is never sent on that evidence.
 */
const findInstallation = async (client: KubeClient, asUser: boolean): Promise<string> => {
  const found = await client.get(webhookConfigurationKind, { name: webhookName }).catch(ignoreForbidden);
  const service = found?.outcome === "found" ? found.object.webhooks?.[0]?.clientConfig.service : undefined;
  if (service !== undefined) return service.namespace;
  if (asUser) return systemNamespace;
  const services = await client
    .list(serviceKind, { labelSelector: "app.kubernetes.io/name=fenceline" })
    .catch(ignoreForbidden);
  return (
    services?.items.find(({ metadata }) => metadata.name === systemService)?.metadata.namespace ??
    systemNamespace
  );
};

/**
 * @param namespace The resource's namespace, where the installation publishes its CA bundle.
 * @param asUser Whether requests will carry the identity of the kubeconfig's user.
 * @throws CliError if no pod is ready or a permission is missing.
 */
export const throughCluster = async (
  { client, forward, local }: ClusterConnection,
  service: string,
  namespace: string,
  asUser: boolean,
): Promise<Pick<HttpClientOptions, "server" | "ca" | "dial">> => {
  if (local)
    throw new CliError(
      "usage",
      "the local fenceline dev needs no credentials: omit --service-account and --token-file, or select another coordinator with --server",
    );
  const home = await findInstallation(client, asUser);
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
      `no pod of the Service ${service} in ${home} is ready: see fenceline doctor, or set --server`,
    );
  };
  const read = async () =>
    [await find(), await client.get(configMapKind, { namespace, name: caConfigMapName })] as const;
  const [{ port }, authorities] = await read().catch((error: unknown) => {
    if (!(error instanceof KubeError) || error.code !== "forbidden") throw error;
    throw new CliError(
      "failed",
      `${error.message}; ask an administrator for the fenceline-operator roles (see fenceline docs reference/cli), or set --server, in a pod https://${service}.${home}.svc:8443`,
    );
  });
  return {
    server: `https://${service}.${home}.svc:${port}`,
    ca: authorities.outcome === "found" ? authorities.object.data?.[caBundleKey] : undefined,
    dial: async () => forward(await find()),
  };
};
