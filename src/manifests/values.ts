/** Values of the Helm chart. `charts/fenceline/values.yaml` holds the same defaults, for people to read. */
import { z } from "zod";
import { gatewayConfig } from "../api/gateway-config.ts";
import { imageRepository } from "../api/injection.ts";

const quantity = z.union([z.string().min(1), z.int().positive()]);
const amounts = z.strictObject({ cpu: quantity.optional(), memory: quantity.optional() });
const resources = z.strictObject({ requests: amounts.optional(), limits: amounts.optional() });
const texts = z.record(z.string(), z.string());
/** What Kubernetes itself knows best. */
const objects = z.array(z.looseObject({}));
const level = z.enum(["debug", "info", "warn", "error"]);
const ofGateway = gatewayConfig.shape;
const name = z.string().regex(/^([a-z0-9]([-a-z0-9.]*[a-z0-9])?)?$/);

/**
 * What came after 0.1.0 may be missing: `helm upgrade --reuse-values` brings the values of the older chart and no default
 * of the newer one.
 */
export const chartValues = z.strictObject({
  global: z.looseObject({}).optional().describe("Of a parent chart; nothing here reads it."),
  enabled: z.boolean().optional().describe("For the `condition` of a parent chart, which Helm reads."),
  image: z
    .strictObject({
      repository: z.string().min(1).default(imageRepository).describe("Also the agents', and the policy's."),
      tag: z.string().default("").describe("Default: the chart's appVersion."),
      digest: z
        .string()
        .regex(/^(sha256:[0-9a-f]{64})?$/)
        .optional()
        .describe("Pins the image, also the agents', whatever the tag: sha256:…"),
      pullPolicy: z.enum(["Always", "IfNotPresent", "Never"]).default("IfNotPresent"),
    })
    .describe("The one image."),
  imagePullSecrets: z
    .array(z.strictObject({ name: z.string().min(1) }))
    .describe("Of our own pods; an injected pod needs its own."),
  replicas: z.int().min(1).max(9).describe("All coordinate, one of them is the leader."),
  port: z
    .int()
    .min(1024)
    .max(65_535)
    .optional()
    .describe("Of our pods, where agents and the API server reach them; the Service has 8443. Default 8443."),
  hostNetwork: z
    .boolean()
    .optional()
    .describe("Our pods on the nodes' own addresses, where the API server reaches no other."),
  service: z
    .strictObject({
      ipFamilyPolicy: z
        .enum(["", "SingleStack", "PreferDualStack", "RequireDualStack"])
        .optional()
        .describe("Empty: SingleStack, as Kubernetes has it."),
      ipFamilies: z
        .array(z.enum(["IPv4", "IPv6"]))
        .max(2)
        .optional()
        .describe("The first is that of the Service's main address; empty: the cluster's."),
    })
    .optional()
    .describe("Of the Service: IPv4, IPv6 or both."),
  openshift: z
    .boolean()
    .optional()
    .describe("OpenShift gives each namespace its own users: no pod or agent of ours names one."),
  logLevel: level,
  metricsPerResource: z.boolean().describe("Also one series of tokens per resource."),
  resources,
  agent: z
    .strictObject({
      cpu: z.string().min(1).describe("What an agent requests."),
      memory: z.string().min(1).describe("What an agent requests, and its limit."),
      logLevel: level,
    })
    .describe("The sidecar; a pod's annotations may ask for other amounts."),
  watchNamespaces: z
    .array(name.min(1))
    .describe("Namespaces that are served, each with a Role of ours; empty: all, with a ClusterRole."),
  secretNamespaces: z
    .array(name.min(1))
    .describe("Namespaces whose Secrets may be read: those with resources guarded in PostgreSQL."),
  database: z
    .strictObject({
      existingSecret: name.describe(
        "Secret of our namespace with the URL of the central database; empty: none.",
      ),
      key: z.string().min(1),
      caSecret: name.optional().describe("Secret of our namespace with the certificates to trust for it."),
      caConfigMap: name.optional().describe("The same in a ConfigMap."),
      caKey: z.string().min(1).optional().describe("Where in it they are, as PEM. Default ca.crt."),
    })
    .describe("For resources with `tokens.store: PostgreSQL`, and for the gateway's ledger."),
  gateway: z
    .strictObject({
      enabled: z.boolean().optional().describe("Needs database.existingSecret."),
      replicas: z.int().min(1).max(99).optional().describe("All serve. Default 2."),
      allowedUpstreams: ofGateway.allowedUpstreams,
      upstreamCaConfigMap: name
        .optional()
        .describe("ConfigMap of our namespace with the certificates to trust for them."),
      upstreamCaKey: z.string().min(1).optional().describe("Where in it they are, as PEM. Default ca.crt."),
      answerSeconds: ofGateway.answerSeconds,
      profiles: ofGateway.profiles,
      existingSecret: name
        .optional()
        .describe("Secret of our namespace with the URL for it, by a login with the role fenceline_worker."),
      key: z.string().optional().describe("Where in it the URL is. Default: as in database."),
      resources: resources.optional(),
      affinity: z.looseObject({}).optional().describe("Empty: replicas prefer different nodes."),
    })
    .optional()
    .describe("Before services that cannot compare tokens."),
  tasks: z
    .strictObject({ enabled: z.boolean().optional() })
    .optional()
    .describe("FencedTasks; without them the controller may make no Jobs."),
  certManager: z
    .strictObject({
      enabled: z.boolean().describe("cert-manager keeps the certificate; else the controller does."),
      issuerRef: z.strictObject({ name: z.string(), kind: z.string(), group: z.string() }),
    })
    .describe("Rendered only: not tried against a real cert-manager."),
  serviceMonitor: z.strictObject({ enabled: z.boolean(), labels: texts }),
  prometheusRule: z
    .strictObject({
      enabled: z.boolean().optional(),
      labels: texts.optional(),
      runbookUrl: z
        .string()
        .regex(/^(https?:\/\/\S+)?$/)
        .optional()
        .describe(
          "Where the folder docs/runbook is read; empty: alerts name the command that prints the page.",
        ),
    })
    .optional()
    .describe("Alerts, for the Prometheus operator."),
  dashboard: z
    .strictObject({
      enabled: z.boolean().optional(),
      labels: texts.optional().describe("By which Grafana's sidecar finds it."),
    })
    .optional()
    .describe("A ConfigMap with a dashboard for Grafana."),
  networkPolicy: z.strictObject({
    enabled: z.boolean(),
    egress: objects.describe("More that our pods may reach, as egress rules: the databases."),
  }),
  podDisruptionBudget: z.strictObject({ enabled: z.boolean() }),
  tolerations: objects,
  affinity: z.looseObject({}).describe("Empty: replicas prefer different nodes."),
  nodeSelector: texts,
  priorityClassName: z.string(),
  extraLabels: texts.describe("On every object of the chart that is not a policy or a definition."),
  podAnnotations: texts,
});
