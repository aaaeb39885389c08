/** One installation with every kind of boundary. The cluster has no nodes, so Fenceline runs as local processes. */
import { audience } from "../../../src/api/names.ts";
import { loadKubeConfig } from "../../../src/kube/config.ts";
import { makeTransport } from "../../../src/kube/transport.ts";
import { systemClock as clock } from "../../../src/runtime/clock.ts";
import { startApi } from "../../harness/local-cluster/api.ts";
import { serverPrograms } from "../../harness/postgres-servers/installed.ts";
import { makeLab } from "../../harness/postgres-servers/lab.ts";
import { startSeaweed } from "../../harness/seaweedfs/server.ts";
import { upgradeChart } from "../../support/fenceline/helm.ts";
import { startUpstream } from "../../support/gateway/upstream.ts";
import { startDatabase } from "./database.ts";
import { Replicas } from "./replicas.ts";

/** The namespace of every resource. */
export const namespace = "shop";

export const namespaceManifest = { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } };

const startCluster = async (cleanup: AsyncDisposableStack, upstream: string) => {
  const cluster = cleanup.use(await startApi());
  const values = [
    `guardedKinds.${namespace}={configmaps}`,
    "database.existingSecret=central,gateway.enabled=true,gateway.key=worker",
    `gateway.allowedUpstreams={${upstream}}`,
  ];
  /** `without` names a value that the chart does not have. */
  const installChart = (directory?: string, without?: string) =>
    upgradeChart(
      cluster,
      directory,
      ...values
        .filter((value) => !without || !value.startsWith(without))
        .flatMap((value) => ["--set", value]),
    );
  await cluster.apply(namespaceManifest);
  await installChart();
  await cluster.kubectl(["wait", "--for=condition=Established", "--timeout=60s", "crd", "--all"]);
  // The account is outside the namespace, so that its bearer token survives the namespace's deletion.
  const bearer = await cluster.token({
    namespace: "default",
    sa: "worker",
    audience,
    expirationSeconds: 7200,
  });
  for (const role of ["fenceline-worker", "fenceline-admin"])
    await cluster.kubectl([
      "create",
      "clusterrolebinding",
      `recovery-${role}`,
      `--clusterrole=${role}`,
      "--serviceaccount=default:worker",
    ]);
  return { cluster, installChart, bearer };
};

/** Everything that it starts is added to `cleanup`. */
export const startSite = async (cleanup: AsyncDisposableStack) => {
  const upstream = cleanup.use(await startUpstream());
  const lab = cleanup.use(await makeLab(serverPrograms()));
  const [kubernetes, seaweed, central, guarded] = await Promise.all([
    startCluster(cleanup, upstream.url),
    startSeaweed().then((server) => cleanup.use(server)),
    startDatabase(lab).then((database) => cleanup.use(database)),
    startDatabase(lab).then((database) => cleanup.use(database)),
  ]);
  const { cluster, bearer } = kubernetes;
  const s3Endpoint = seaweed.endpoint;
  const access = loadKubeConfig({ from: "file", path: cluster.kubeconfig }, clock);
  return {
    ...kubernetes,
    upstream,
    s3Endpoint,
    databases: { central, guarded },
    /** A cluster administrator's connection. */
    transport: cleanup.adopt(makeTransport({ access, clock }), (transport) => transport.close()),
    replicas: cleanup.use(new Replicas({ cluster, central, s3Endpoint, upstream: upstream.url, bearer })),
  };
};

export type Site = Awaited<ReturnType<typeof startSite>>;
