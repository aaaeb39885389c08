/** Compares the builds that the controller and gateway pods run with the chart, the CRDs and the CLI. */
import { z } from "zod";
import { imageRepository } from "../../../api/injection.ts";
import { objectMetaSchema } from "../../../api/kubernetes/objects.ts";
import { gatewayService, group, systemService } from "../../../api/names.ts";
import { readInstalledVersion, unmarkedVersion } from "../../../api/release.ts";
import { KubeError } from "../../../kube/errors.ts";
import { buildApiPath, responseError } from "../../../kube/http.ts";
import { defineKind } from "../../../kube/kinds.ts";
import { unknownRevision } from "../../../runtime/revision.ts";
import { readPages } from "../../output/show.ts";
import { type Cluster, definitionKind, type Installation } from "./cluster.ts";
import { type CheckFinding, error, InconclusiveCheckError, warning } from "./finding.ts";

export interface Build {
  version: string;
  revision: string;
}

const chartName = "the chart";

const containerStatus = z.object({
  name: z.string(),
  ready: z.boolean().optional(),
  state: z
    .object({
      waiting: z.object({ reason: z.string().optional() }).optional(),
      running: z.unknown().optional(),
    })
    .prefault({}),
});
const replicaSchema = z.object({
  metadata: objectMetaSchema,
  spec: z.object({ containers: z.array(z.object({ name: z.string(), image: z.string() })) }),
  status: z.object({ containerStatuses: z.array(containerStatus).default([]) }).prefault({}),
});
const replicaKind = defineKind("v1", "Pod", "pods", replicaSchema);

interface Replica {
  name: string;
  image: string;
  /** Why the container is not running, as reported by the kubelet. */
  waiting?: string | undefined;
  build?: Build;
  /** Why the build could not be read. */
  failure?: string;
}

/** Reads `fenceline_build_info`. The earliest builds do not export it. */
const parseBuild = (metrics: string): Build => {
  const labels = /^fenceline_build_info\{(.*)\}/m.exec(metrics)?.[1] ?? "";
  return {
    version: /\bversion="([^"]*)"/.exec(labels)?.[1] ?? unmarkedVersion,
    revision: /\brevision="([^"]*)"/.exec(labels)?.[1] ?? unknownRevision,
  };
};

/** Queries the process itself, because a tag does not identify the image that a node has cached. */
const readReplica = async (
  { transport }: Cluster,
  { metadata, spec, status }: z.infer<typeof replicaSchema>,
): Promise<Replica[]> => {
  const container = spec.containers.find(({ name }) => name === "controller" || name === "gateway");
  const { state, ready } = status.containerStatuses.find(({ name }) => name === container?.name) ?? {};
  if (container === undefined || state === undefined || metadata.deletionTimestamp !== undefined) return [];
  const replica = { name: metadata.name, image: container.image };
  if (state.running === undefined) return [{ ...replica, waiting: state.waiting?.reason }];
  const path = `${buildApiPath(replicaKind, metadata.namespace, `${metadata.name}:9464`)}/proxy/metrics`;
  const request = { method: "GET", path, verb: "get", resource: "pods/proxy" } as const;
  try {
    const response = await transport.request(request);
    if (response.status !== 200) throw responseError(request, response, transport);
    return [{ ...replica, build: parseBuild(response.body) }];
  } catch (failure) {
    if (!(failure instanceof KubeError)) throw failure;
    // During a rollout, a new container runs before it listens.
    return [ready === false ? replica : { ...replica, failure: failure.message }];
  }
};

const readReplicas = async (cluster: Cluster, namespace: string): Promise<Replica[]> => {
  const lists = [systemService, gatewayService].map((name) =>
    readPages(cluster.client, replicaKind, {
      namespace,
      labelSelector: `app.kubernetes.io/name=${name}`,
    }),
  );
  const pods = (await Promise.all(lists)).flat();
  return (await Promise.all(pods.map((pod) => readReplica(cluster, pod)))).flat();
};

const formatBuild = ({ version, revision }: Build): string => `${version} (revision ${revision})`;

/** A revision may be abbreviated, and `-dirty` does not identify the changes. */
const haveSameRevision = (...builds: [Build, Build]): boolean => {
  const [a = "", b = ""] = builds.map(({ revision }) => revision.replace(/-dirty$/, ""));
  return [a, b].includes(unknownRevision) || a.startsWith(b) || b.startsWith(a);
};

/** @param value A chart value with a placeholder, such as `image.tag=TAG`. */
const formatHint = ({ restore }: Installation, action: string, value: string): string =>
  restore.startsWith("helm ")
    ? `run ${restore} --set image.repository=,image.tag=,image.digest= to use the release's image, or ${action} and set ${value}`
    : `install a release, or ${action} and install with that image (see fenceline docs getting-started/installation)`;

const checkReplica = (
  { name, image, waiting, build }: Replica,
  expected: ReadonlyMap<string, string>,
  installation: Installation,
): CheckFinding[] => {
  if (waiting === "ErrImageNeverPull" && image.startsWith(imageRepository))
    return [
      error(
        `pod ${name} cannot start: its node does not have ${image}, and the default repository is never pulled`,
        formatHint(installation, "push the image to your registry", "image.repository=REPOSITORY"),
      ),
    ];
  if (waiting === "ErrImageNeverPull")
    return [
      error(
        `pod ${name} cannot start: its node does not have ${image}, and its imagePullPolicy is Never`,
        "load the image into every node, or change the pull policy of the Deployment and the agent to IfNotPresent",
      ),
    ];
  const other = [...expected].find(([, version]) => version !== build?.version);
  if (build === undefined || other === undefined) return [];
  const [part, version] = other;
  return [
    error(
      `pod ${name} runs ${build.version} from the image ${image}, but ${part} has version ${version}`,
      part === chartName
        ? formatHint(
            installation,
            `build ${version} and push it under a new tag`,
            "image.tag=TAG,image.digest=",
          )
        : "install the chart and the image of one version, which also replaces the CRDs (see fenceline docs operations/upgrade)",
    ),
  ];
};

/** Reports builds of one version from different sources: a node has kept an image whose tag was pushed again. */
const checkRevisions = (builds: readonly [string, Build][], installation: Installation): CheckFinding[] =>
  builds
    .flatMap(([name, build], at) =>
      builds
        .slice(at + 1)
        .filter(([, other]) => other.version === build.version && !haveSameRevision(build, other))
        .map(([otherName, other]) =>
          warning(
            `${name} is ${formatBuild(build)}, but ${otherName} is ${formatBuild(other)}`,
            formatHint(
              installation,
              "build the CLI and the image from one commit, and push the image under a new tag",
              "image.tag=TAG,image.digest=",
            ),
          ),
        ),
    )
    .slice(0, 1);

/**
 * @param describe Receives one line for each build that was identified.
 * @throws InconclusiveCheckError if no problem was found, but a replica did not report its build.
 */
export const checkBuilds = async (
  cluster: Cluster,
  cli: Build,
  describe: (line: string) => void,
): Promise<CheckFinding[]> => {
  describe(`the CLI: ${formatBuild(cli)}`);
  const installation = await cluster.installation();
  const expected = new Map<string, string>();
  if (installation.chartVersion !== undefined) expected.set(chartName, installation.chartVersion);
  for (const [part, version] of expected) describe(`${part}: ${version}`);
  const crds = await readPages(cluster.client, definitionKind, {
    namespace: undefined,
    labelSelector: "app.kubernetes.io/name=fenceline",
  });
  for (const { metadata } of crds.filter((each) => each.metadata.name.endsWith(`.${group}`)))
    expected.set(`the CRD ${metadata.name}`, readInstalledVersion(metadata));
  const replicas = await readReplicas(cluster, installation.namespace);
  const builds = replicas.flatMap(({ name, build }): [string, Build][] =>
    build === undefined ? [] : [[`pod ${name}`, build]],
  );
  for (const [name, build] of builds) describe(`${name}: ${formatBuild(build)}`);
  const findings = [
    ...replicas.flatMap((replica) => checkReplica(replica, expected, installation)),
    ...checkRevisions([...builds, ["the CLI", cli]], installation),
  ];
  const unread = replicas.find(({ failure }) => failure !== undefined);
  if (findings.length === 0 && unread !== undefined)
    throw new InconclusiveCheckError(`cannot read the metrics of pod ${unread.name}: ${unread.failure}`);
  return findings;
};
