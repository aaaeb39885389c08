/** What the checks read. Each thing is read once, whoever asks for it; nothing is written. */
import { parse } from "yaml";
import { z } from "zod";
import type { FencedResource } from "../../api/fenced-resource.ts";
import type { FencedTask } from "../../api/fenced-task.ts";
import { injectLabel, podAnnotations } from "../../api/injection.ts";
import { objectMetaSchema } from "../../api/k8s.ts";
import { leaseSchema } from "../../api/lease.ts";
import { systemNamespace, systemService } from "../../api/names.ts";
import { accessReview, accessReviewPath, ownAccessReviewPath } from "../../api/review.ts";
import type { WallTime } from "../../core/time.ts";
import { KubeError } from "../../kube/errors.ts";
import { answerError, pathOf } from "../../kube/http.ts";
import { configMapKind, fencedResourceKind, fencedTaskKind, kindOf, podKind } from "../../kube/kinds.ts";
import type { KubeClient, ObjectMeta, Transport } from "../../kube/types.ts";
import { makeLimiter } from "../../runtime/limiter.ts";
import { parseTime } from "../../runtime/microtime.ts";
import { readPages } from "../output/show.ts";

const any = z.looseObject({});

export const definitionKind = kindOf(
  "apiextensions.k8s.io/v1",
  "CustomResourceDefinition",
  "customresourcedefinitions",
  z.object({ metadata: objectMetaSchema, spec: any }),
  false,
);
export const policyKind = kindOf(
  "admissionregistration.k8s.io/v1",
  "ValidatingAdmissionPolicy",
  "validatingadmissionpolicies",
  z.object({ metadata: objectMetaSchema, spec: any }),
  false,
);
export const bindingKind = kindOf(
  "admissionregistration.k8s.io/v1",
  "ValidatingAdmissionPolicyBinding",
  "validatingadmissionpolicybindings",
  z.object({ metadata: objectMetaSchema, spec: any }),
  false,
);
export const serviceKind = kindOf(
  "v1",
  "Service",
  "services",
  z.object({
    metadata: objectMetaSchema,
    spec: z.object({ ipFamilies: z.array(z.string()).default([]) }).prefault({}),
  }),
);
export const deploymentKind = kindOf(
  "apps/v1",
  "Deployment",
  "deployments",
  z.object({ metadata: objectMetaSchema, spec: z.object({ replicas: z.number().default(1) }) }),
);
export const serviceAccountKind = kindOf(
  "v1",
  "ServiceAccount",
  "serviceaccounts",
  z.object({ metadata: objectMetaSchema }),
);
export const endpointSliceKind = kindOf(
  "discovery.k8s.io/v1",
  "EndpointSlice",
  "endpointslices",
  z.object({
    metadata: objectMetaSchema,
    addressType: z.string().default("IPv4"),
    endpoints: z
      .array(
        z.object({
          conditions: z.object({ ready: z.boolean().nullish() }).nullish(),
          targetRef: z.object({ name: z.string() }).nullish(),
        }),
      )
      .nullish(),
    ports: z.array(z.object({ name: z.string().nullish(), port: z.number().nullish() })).nullish(),
  }),
);

/** A Lease, and who wrote what of it; `time` is that of the API server. */
const writtenLeaseSchema = leaseSchema.extend({
  metadata: objectMetaSchema.extend({
    managedFields: z
      .array(
        z.object({
          manager: z.string().default(""),
          time: z.string().optional(),
          fieldsV1: z.record(z.string(), z.unknown()).default({}),
        }),
      )
      .default([]),
  }),
});
/** Where each node renews a Lease. */
export const nodeNamespace = "kube-node-lease";
export type WrittenLease = z.infer<typeof writtenLeaseSchema>;
const writtenLeaseKind = kindOf("coordination.k8s.io/v1", "Lease", "leases", writtenLeaseSchema);

/** The installation as it was made. */
export interface Installation {
  namespace: string;
  /** Puts back whatever is missing of it. */
  restore: string;
  /** Namespaces that are served; none named: all. */
  served: readonly string[];
  /** Whether it makes Jobs for FencedTasks. */
  tasks: boolean;
  /** As its Service says; undefined where it does not. */
  version?: string | undefined;
  /** Where agents' images come from, without tag and digest; undefined where nobody said. */
  agentRepository: string | undefined;
}

export interface Permission {
  verb: string;
  group: string;
  /** With its subresource, as in `leases/status`. */
  resource: string;
  namespace?: string | undefined;
  name?: string | undefined;
}

/** A pod with an agent that asks for little, and may run where Pod Security is restricted. */
const trialPod = (resource: string, serviceAccountName: string | undefined) => ({
  apiVersion: "v1",
  kind: "Pod",
  metadata: {
    generateName: "fenceline-doctor-",
    labels: { [injectLabel]: "true" },
    annotations: { [podAnnotations.resources]: resource },
  },
  spec: {
    serviceAccountName,
    securityContext: { runAsNonRoot: true, seccompProfile: { type: "RuntimeDefault" } },
    containers: [
      {
        name: "app",
        image: "app",
        resources: { requests: { cpu: "50m" }, limits: { cpu: "100m", memory: "64Mi" } },
        securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } },
      },
    ],
  },
});

export interface ClusterOptions {
  client: KubeClient;
  transport: Transport;
  /** Resources of this namespace alone; undefined: of all. */
  namespace: string | undefined;
  now: () => WallTime;
}

export type Cluster = ReturnType<typeof makeCluster>;

const once = <T>(read: () => Promise<T>): (() => Promise<T>) => {
  let reading: Promise<T> | undefined;
  return () => (reading ??= read());
};

export const configName = "fenceline-config";

const versionSchema = z.object({ gitVersion: z.string() });

/** What is read of the controller's configuration, also of another version's. */
const configSchema = z.object({
  watchNamespaces: z.array(z.string()).default([]),
  tasks: z.boolean().default(true),
  injection: z.object({ image: z.string() }).optional(),
});

/** By what an object of the installation says of who made it. */
export const restoreBy = (
  { labels, annotations }: Pick<ObjectMeta, "labels" | "annotations">,
  namespace: string,
): string => {
  const release = annotations?.["meta.helm.sh/release-name"];
  if (release !== undefined) return `helm upgrade ${release} charts/fenceline -n ${namespace} --reuse-values`;
  return labels?.["app.kubernetes.io/managed-by"] === "Helm"
    ? "install the chart again, with your values"
    : "kubectl apply --server-side --force-conflicts -f deploy/install.yaml";
};

/** So many questions about rights at a time: each of them may take a connection of its own. */
const questionsMost = 8;

export const makeCluster = ({ client, transport, namespace, now }: ClusterOptions) => {
  const questions = makeLimiter(questionsMost);
  return {
    client,
    namespace,
    now,

    version: once(async () => {
      const request = { method: "GET", path: "/version", verb: "get", resource: "version" } as const;
      const answer = await transport.request(request);
      if (answer.status !== 200) throw answerError(request, answer, transport);
      const { date } = answer.headers;
      return {
        version: versionSchema.parse(JSON.parse(answer.body)).gitVersion,
        time: date === undefined ? undefined : parseTime(date),
        seen: now(),
      };
    }),

    /** Found by its Service, wherever it is; else where it is by default. */
    installation: once(async (): Promise<Installation> => {
      const { items } = await client.list(serviceKind, { labelSelector: "app.kubernetes.io/name=fenceline" });
      const service = items.find(({ metadata }) => metadata.name === systemService);
      const where = service?.metadata.namespace ?? systemNamespace;
      const read = await client.get(configMapKind, { namespace: where, name: configName });
      const map = read.outcome === "found" ? read.object : undefined;
      const config = configSchema.safeParse(parse(map?.data?.["config.yaml"] ?? "")).data;
      return {
        namespace: where,
        version: service?.metadata.labels?.["app.kubernetes.io/version"],
        restore: restoreBy((map ?? service)?.metadata ?? {}, where),
        served: config?.watchNamespaces ?? [],
        tasks: config?.tasks ?? true,
        agentRepository: config?.injection?.image.replace(/(@.*|:[^/]*)$/, ""),
      };
    }),

    resources: once((): Promise<FencedResource[]> => readPages(client, fencedResourceKind, { namespace })),
    tasks: once((): Promise<FencedTask[]> => readPages(client, fencedTaskKind, { namespace })),
    leases: once((): Promise<WrittenLease[]> => readPages(client, writtenLeaseKind, { namespace })),
    nodeLeases: (): Promise<WrittenLease[]> =>
      readPages(client, writtenLeaseKind, { namespace: nodeNamespace }),

    /** What the API server says against a pod with an agent there, made by a dry run; undefined: nothing. */
    async refusalOfPod(namespace: string, resource: string, account?: string): Promise<string | undefined> {
      try {
        await client.post(`${pathOf(podKind, namespace)}?dryRun=All`, trialPod(resource, account));
        return undefined;
      } catch (failure) {
        if (!(failure instanceof KubeError) || failure.status === undefined) throw failure;
        return failure.message;
      }
    },

    /** Whether a service account may do it; without one, whether you may. */
    async may(account: string | undefined, { resource: path, ...right }: Permission): Promise<boolean> {
      const [resource, subresource] = path.split("/");
      const resourceAttributes = { ...right, resource, subresource };
      const [from, name] = account?.split("/") ?? [];
      const groups = ["system:authenticated", "system:serviceaccounts", `system:serviceaccounts:${from}`];
      const isOwn = account === undefined;
      const give = await questions.take();
      try {
        const answer = await client.post(isOwn ? ownAccessReviewPath : accessReviewPath, {
          apiVersion: "authorization.k8s.io/v1",
          kind: isOwn ? "SelfSubjectAccessReview" : "SubjectAccessReview",
          spec: {
            ...(isOwn ? {} : { user: `system:serviceaccount:${from}:${name}`, groups }),
            resourceAttributes,
          },
        });
        return accessReview.parse(answer).status.allowed;
      } finally {
        give();
      }
    },
  };
};
