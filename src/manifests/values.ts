/**
 * The schema of the Helm chart's values. The defaults are in `charts/fenceline/values.yaml`; the comments in that file
 * and the table in the chart's README are generated from the descriptions here.
 */
import { z } from "zod";
import { controllerConfig } from "../api/config/controller.ts";
import { gatewayConfig } from "../api/config/gateway.ts";
import { imageRepository } from "../api/injection.ts";

const quantity = z.union([z.string().min(1), z.int().positive()]);
const amounts = z.strictObject({ cpu: quantity.optional(), memory: quantity.optional() });
const resources = z.strictObject({ requests: amounts.optional(), limits: amounts.optional() });
const strings = z.record(z.string(), z.string());
/** Passed through: the API server validates these. */
const objects = z.array(z.looseObject({}));
const level = z.enum(["debug", "info", "warn", "error"]);
const name = z.string().regex(/^([a-z0-9]([-a-z0-9.]*[a-z0-9])?)?$/);
const key = z.string().min(1);
const prometheusLabels = strings.describe("Labels that your Prometheus selects this object by.");

/** An optional section with only a switch. */
const feature = (description: string) =>
  z.strictObject({ enabled: z.boolean().optional().describe(description) }).optional();

/** Values that the controller and the gateway each have for their own pods. */
const podValues = (component: "controller" | "gateway") =>
  z
    .object({
      serviceAccount: z.strictObject({
        annotations: strings
          .optional()
          .describe(`Annotations of the ${component}'s ServiceAccount, for example for workload identity.`),
      }),
      extraEnv: objects.describe(
        `Additional environment variables of the ${component} container.${component === "controller" ? " `NODE_OPTIONS` replaces the default `--max-semi-space-size=4`." : ""}`,
      ),
      extraVolumes: objects.describe(`Additional volumes of the ${component} pods.`),
      extraVolumeMounts: objects.describe(`Additional volume mounts of the ${component} container.`),
      extraContainers: objects.describe(`Additional containers of the ${component} pods.`),
      extraInitContainers: objects.describe(
        `Init containers and native sidecars of the ${component} pods, such as a database auth proxy.`,
      ),
    })
    .partial().shape;

const gateway = z.strictObject({
  enabled: z
    .boolean()
    .describe(
      "Deploy the gateway, which fences HTTP services that cannot compare tokens. Requires `database.existingSecret`.",
    ),
  replicas: z.int().min(1).max(99).describe("Number of gateway replicas. All of them serve requests."),
  allowedUpstreams: gatewayConfig.shape.allowedUpstreams.describe(
    "URL prefixes that FencedResources may use as upstreams, such as `https://api.stripe.com`.",
  ),
  upstreamCaConfigMap: name.describe(
    "ConfigMap with CAs to trust for upstreams, in addition to the system's.",
  ),
  upstreamCaKey: key.describe("Key of the PEM bundle in that ConfigMap."),
  answerSeconds: gatewayConfig.shape.answerSeconds.describe(
    "Upstream response timeout in seconds, unless the profile sets one. After it, the outcome of the request is unknown.",
  ),
  profiles: gatewayConfig.shape.profiles.describe(
    "Custom upstream profiles by name, in addition to the built-in ones.",
  ),
  existingSecret: name.describe(
    "Secret with the gateway's own database URL, for a member of `fenceline_worker`. Defaults to `database.existingSecret`.",
  ),
  key: z.string().describe("Key of the URL in that Secret. Defaults to `database.key`."),
  clientCertificateSecret: name.describe(
    "TLS Secret with the gateway's database client certificate. Defaults to `database.clientCertificateSecret` unless the gateway has its own URL.",
  ),
  resources: resources.describe("Requests and limits of the gateway container."),
  affinity: z
    .looseObject({})
    .describe("Affinity of the gateway pods. If empty, replicas prefer different nodes."),
  ...podValues("gateway"),
});

/**
 * Every value added after the first release is optional: `helm upgrade --reuse-values` supplies the older chart's values
 * and none of this chart's defaults.
 */
export const chartValues = z.strictObject({
  global: z.looseObject({}).optional().describe("Accepted from a parent chart and ignored."),
  enabled: z.boolean().optional().describe("For the `condition` of a parent chart."),
  image: z.strictObject({
    repository: z
      .string()
      .default(imageRepository)
      .describe(
        "Image repository of the controller, the gateway and agents. If empty, the chart's default. A released chart defaults to its own image, by digest. The project does not own a checkout's default name: nodes must already have that image.",
      ),
    tag: z.string().default("").describe("Image tag. Defaults to the chart's `appVersion`."),
    digest: z
      .string()
      .regex(/^(sha256:[0-9a-f]{64})?$/)
      .optional()
      .describe("Image digest (`sha256:…`). Overrides the tag, also for agents."),
    pullPolicy: z
      .enum(["Always", "IfNotPresent", "Never"])
      .default("IfNotPresent")
      .describe(
        "Image pull policy, also for agents. For a tag of the default repository, `IfNotPresent` becomes `Never` unless `mirrored` is set.",
      ),
    mirrored: z
      .boolean()
      .optional()
      .describe(
        "Allow pulls of the default repository. Set it only if your nodes get that name from your own mirror.",
      ),
  }),
  imagePullSecrets: z
    .array(z.strictObject({ name: z.string().min(1) }))
    .describe("Pull secrets of the controller and gateway pods. Injected pods need their own."),
  replicas: z
    .int()
    .min(1)
    .max(9)
    .describe("Number of controller replicas. All of them grant leases; the leader also reconciles."),
  port: z
    .int()
    .min(1024)
    .max(65_535)
    .optional()
    .describe(
      "Container port of the controller's API and webhook. Change it if a firewall blocks it for the control plane. The Service port stays 8443.",
    ),
  hostNetwork: z
    .boolean()
    .optional()
    .describe("Run the controller on the host network, for clusters whose API server cannot reach pod IPs."),
  service: z
    .strictObject({
      ipFamilyPolicy: z
        .enum(["", "SingleStack", "PreferDualStack", "RequireDualStack"])
        .describe(
          "IP family policy of both Services: `SingleStack` (if empty), `PreferDualStack` or `RequireDualStack`.",
        ),
      ipFamilies: z
        .array(z.enum(["IPv4", "IPv6"]))
        .max(2)
        .describe("IP families of both Services, primary first. If empty, the cluster's default applies."),
    })
    .partial()
    .optional(),
  webhook: z
    .strictObject({
      failurePolicy: z
        .enum(["Fail", "Ignore"])
        .optional()
        .describe(
          "`Fail` or `Ignore`. Labeled pods are rejected during a webhook outage either way: with `Ignore` by the admission policy, whose error omits the cause.",
        ),
    })
    .optional(),
  openshift: z
    .boolean()
    .optional()
    .describe(
      "Omit user and group IDs so that OpenShift can assign them. Detected on install; set it for `helm template`.",
    ),
  logLevel: level.describe(
    "Log level of the controller and the gateway: `debug`, `info`, `warn` or `error`.",
  ),
  metricsPerResource: z.boolean().describe("Export token gauges for each FencedResource."),
  resources: resources.describe("Requests and limits of the controller container."),
  agent: z.strictObject({
    cpu: z.string().min(1).describe("CPU request of injected agents. A pod annotation overrides it."),
    memory: z
      .string()
      .min(1)
      .describe("Memory request and limit of injected agents. A pod annotation overrides it."),
    logLevel: level.describe("Log level of injected agents."),
  }),
  watchNamespaces: z
    .array(name.min(1))
    .describe(
      "Namespaces to serve; all if empty. Each gets a Role, and must exist at installation. Labeled pods are rejected in other namespaces.",
    ),
  secretNamespaces: z
    .array(name.min(1))
    .describe("Namespaces whose Secrets the controller may read. List those with PostgreSQL boundaries."),
  guardedKinds: z
    .record(name.min(1), z.array(name.min(1)).min(1))
    .optional()
    .describe(
      "Kinds that Kubernetes boundaries may list, by namespace, such as `shop: [configmaps, deployments.apps]`. The controller may read and label them.",
    ),
  database: z.strictObject({
    existingSecret: name.describe(
      "Secret with the URL of the central database, for a member of `fenceline_issuer`. Required by `tokens.store: PostgreSQL` and the gateway.",
    ),
    key: key.describe("Key of the URL in that Secret."),
    caSecret: name.optional().describe("Secret with the CAs to trust for the central database."),
    caConfigMap: name.optional().describe("ConfigMap with those CAs, instead of a Secret."),
    caKey: key.optional().describe("Key of the PEM bundle in that Secret or ConfigMap."),
    clientCertificateSecret: name
      .optional()
      .describe("TLS Secret (`tls.crt`, `tls.key`) with a client certificate for the central database."),
  }),
  gateway: gateway.partial().optional(),
  activeStandby: feature(
    "Label the holder's pod on request, for a Service to select. Lets the controller patch that one pod label.",
  ),
  apiPriority: feature(
    "Reserve API server capacity for renewals. The installing account must be allowed to manage FlowSchemas and PriorityLevelConfigurations.",
  ),
  tasks: feature("Run FencedTasks. `false` also removes the controller's permissions on Jobs."),
  s3: controllerConfig.shape.s3.unwrap().optional(),
  certManager: z.strictObject({
    enabled: z
      .boolean()
      .describe("Get the serving certificate from cert-manager instead of the controller's own CA."),
    issuerRef: z
      .strictObject({ name: z.string(), kind: z.string(), group: z.string() })
      .describe("Issuer of that certificate."),
  }),
  serviceMonitor: z.strictObject({
    enabled: z.boolean().describe("Create ServiceMonitors for the controller and the gateway."),
    labels: prometheusLabels,
  }),
  podMonitor: z
    .strictObject({
      enabled: z.boolean().describe("Create a PodMonitor for the agents in all served namespaces."),
      labels: prometheusLabels,
    })
    .partial()
    .optional(),
  prometheusRule: z
    .strictObject({
      enabled: z.boolean().describe("Create a PrometheusRule with the alerts."),
      labels: prometheusLabels,
      runbookUrl: z
        .string()
        .regex(/^(https?:\/\/\S+)?$/)
        .describe(
          "URL of your copy of the npm package's `docs/runbook` directory, for links in alerts. If empty, alerts name the command that prints the page.",
        ),
    })
    .partial()
    .optional(),
  dashboard: z
    .strictObject({
      enabled: z.boolean().describe("Create a ConfigMap with the Grafana dashboard."),
      labels: strings.describe("Labels that Grafana's sidecar selects the ConfigMap by."),
    })
    .partial()
    .optional(),
  networkPolicy: z.strictObject({
    enabled: z
      .boolean()
      .describe("Create NetworkPolicies that limit egress to DNS, ports 443 and 6443, and upstream ports."),
    egress: objects.describe("Additional egress rules, for example for databases."),
  }),
  podDisruptionBudget: z.strictObject({
    enabled: z.boolean().describe("Create PodDisruptionBudgets that allow one unavailable replica."),
  }),
  tolerations: objects.describe("Tolerations of the controller and gateway pods."),
  affinity: z
    .looseObject({})
    .describe("Affinity of the controller pods. If empty, replicas prefer different nodes."),
  topologySpreadConstraints: objects
    .optional()
    .describe(
      "Spread constraints of the controller and gateway pods. `labelSelector` defaults to the Deployment's own pods.",
    ),
  nodeSelector: strings.describe("Node selector of the controller and gateway pods."),
  priorityClassName: z.string().describe("PriorityClass of the controller and gateway pods."),
  extraLabels: strings.describe(
    "Labels added to all objects except CRDs, admission configuration and the controller's and users' RBAC objects.",
  ),
  podAnnotations: strings.describe("Annotations of the controller and gateway pods."),
  ...podValues("controller"),
});
