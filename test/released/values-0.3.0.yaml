# Default values. `npm run generate` writes the comments from src/manifests/values.ts.

image:
  # Image repository of the controller, the gateway and agents. If empty, the chart's default. A released chart
  # defaults to its own image, by digest. The project does not own a checkout's default name: nodes must already
  # have that image.
  repository: ghcr.io/fenceline/fenceline
  # Image tag. Defaults to the chart's `appVersion`.
  tag: ""
  # Image digest (`sha256:…`). Overrides the tag, also for agents.
  digest: ""
  # Image pull policy, also for agents. For a tag of the default repository, `IfNotPresent` becomes `Never`
  # unless `mirrored` is set.
  pullPolicy: IfNotPresent
  # Allow pulls of the default repository. Set it only if your nodes get that name from your own mirror.
  mirrored: false

# Pull secrets of the controller and gateway pods. Injected pods need their own.
imagePullSecrets: []

# Number of controller replicas. All of them grant leases; the leader also reconciles.
replicas: 2

# Container port of the controller's API and webhook. Change it if a firewall blocks it for the control plane.
# The Service port stays 8443.
port: 8443

# Run the controller on the host network, for clusters whose API server cannot reach pod IPs.
hostNetwork: false

service:
  # IP family policy of both Services: `SingleStack` (if empty), `PreferDualStack` or `RequireDualStack`.
  ipFamilyPolicy: ""
  # IP families of both Services, primary first. If empty, the cluster's default applies.
  ipFamilies: []

webhook:
  # `Fail` or `Ignore`. Labeled pods are rejected during a webhook outage either way: with `Ignore` by the
  # admission policy, whose error omits the cause.
  failurePolicy: Fail

# Omit user and group IDs so that OpenShift can assign them. Detected on install; set it for `helm template`.
openshift: false

# Log level of the controller and the gateway: `debug`, `info`, `warn` or `error`.
logLevel: info

# Export token gauges for each FencedResource.
metricsPerResource: false

# Requests and limits of the controller container.
resources:
  requests:
    cpu: 50m
    memory: 160Mi
  limits:
    memory: 512Mi

agent:
  # CPU request of injected agents. A pod annotation overrides it.
  cpu: 20m
  # Memory request and limit of injected agents. A pod annotation overrides it.
  memory: 96Mi
  # Log level of injected agents.
  logLevel: info

# Namespaces to serve; all if empty. Each gets a Role, and must exist at installation. Labeled pods are
# rejected in other namespaces.
watchNamespaces: []

# Namespaces whose Secrets the controller may read. List those with PostgreSQL boundaries.
secretNamespaces: []

# Kinds that Kubernetes boundaries may list, by namespace, such as `shop: [configmaps, deployments.apps]`. The
# controller may read and label them.
guardedKinds: {}

database:
  # Secret with the URL of the central database, for a member of `fenceline_issuer`. Required by `tokens.store:
  # PostgreSQL` and the gateway.
  existingSecret: ""
  # Key of the URL in that Secret.
  key: url
  # Secret with the CAs to trust for the central database.
  caSecret: ""
  # ConfigMap with those CAs, instead of a Secret.
  caConfigMap: ""
  # Key of the PEM bundle in that Secret or ConfigMap.
  caKey: ca.crt
  # TLS Secret (`tls.crt`, `tls.key`) with a client certificate for the central database.
  clientCertificateSecret: ""

gateway:
  # Deploy the gateway, which fences HTTP services that cannot compare tokens. Requires
  # `database.existingSecret`.
  enabled: false
  # Number of gateway replicas. All of them serve requests.
  replicas: 2
  # URL prefixes that FencedResources may use as upstreams, such as `https://api.stripe.com`.
  allowedUpstreams: []
  # ConfigMap with CAs to trust for upstreams, in addition to the system's.
  upstreamCaConfigMap: ""
  # Key of the PEM bundle in that ConfigMap.
  upstreamCaKey: ca.crt
  # Upstream response timeout in seconds, unless the profile sets one. After it, the outcome of the request is
  # unknown.
  answerSeconds: 80
  # Custom upstream profiles by name, in addition to the built-in ones.
  profiles: {}
  # Secret with the gateway's own database URL, for a member of `fenceline_worker`. Defaults to
  # `database.existingSecret`.
  existingSecret: ""
  # Key of the URL in that Secret. Defaults to `database.key`.
  key: ""
  # TLS Secret with the gateway's database client certificate. Defaults to `database.clientCertificateSecret`
  # unless the gateway has its own URL.
  clientCertificateSecret: ""
  # Requests and limits of the gateway container.
  resources:
    requests:
      cpu: 50m
      memory: 128Mi
    limits:
      memory: 512Mi
  # Affinity of the gateway pods. If empty, replicas prefer different nodes.
  affinity: {}
  serviceAccount:
    # Annotations of the gateway's ServiceAccount, for example for workload identity.
    annotations: {}
  # Additional environment variables of the gateway container.
  extraEnv: []
  # Additional volumes of the gateway pods.
  extraVolumes: []
  # Additional volume mounts of the gateway container.
  extraVolumeMounts: []
  # Additional containers of the gateway pods.
  extraContainers: []
  # Init containers and native sidecars of the gateway pods, such as a database auth proxy.
  extraInitContainers: []

activeStandby:
  # Label the holder's pod on request, for a Service to select. Lets the controller patch that one pod label.
  enabled: false

apiPriority:
  # Reserve API server capacity for renewals. The installing account must be allowed to manage FlowSchemas and
  # PriorityLevelConfigurations.
  enabled: false

tasks:
  # Run FencedTasks. `false` also removes the controller's permissions on Jobs.
  enabled: true

s3:
  # Object stores that FencedResources may use, as `https://host[:port][/bucket[/prefix]]`. Default: none.
  allowedEndpoints: []

certManager:
  # Get the serving certificate from cert-manager instead of the controller's own CA.
  enabled: false
  # Issuer of that certificate.
  issuerRef:
    name: ""
    kind: Issuer
    group: cert-manager.io

serviceMonitor:
  # Create ServiceMonitors for the controller and the gateway.
  enabled: false
  # Labels that your Prometheus selects this object by.
  labels: {}

podMonitor:
  # Create a PodMonitor for the agents in all served namespaces.
  enabled: false
  # Labels that your Prometheus selects this object by.
  labels: {}

prometheusRule:
  # Create a PrometheusRule with the alerts.
  enabled: false
  # Labels that your Prometheus selects this object by.
  labels: {}
  # URL of your copy of the npm package's `docs/runbook` directory, for links in alerts. If empty, alerts name
  # the command that prints the page.
  runbookUrl: ""

dashboard:
  # Create a ConfigMap with the Grafana dashboard.
  enabled: false
  # Labels that Grafana's sidecar selects the ConfigMap by.
  labels:
    grafana_dashboard: "1"

networkPolicy:
  # Create NetworkPolicies that limit egress to DNS, ports 443 and 6443, and upstream ports.
  enabled: false
  # Additional egress rules, for example for databases.
  egress: []

podDisruptionBudget:
  # Create PodDisruptionBudgets that allow one unavailable replica.
  enabled: true

# Tolerations of the controller and gateway pods.
tolerations: []

# Affinity of the controller pods. If empty, replicas prefer different nodes.
affinity: {}

# Spread constraints of the controller and gateway pods. `labelSelector` defaults to the Deployment's own pods.
topologySpreadConstraints: []

# Node selector of the controller and gateway pods.
nodeSelector: {}

# PriorityClass of the controller and gateway pods.
priorityClassName: ""

# Labels added to all objects except CRDs, admission configuration and the controller's and users' RBAC
# objects.
extraLabels: {}

# Annotations of the controller and gateway pods.
podAnnotations: {}

serviceAccount:
  # Annotations of the controller's ServiceAccount, for example for workload identity.
  annotations: {}

# Additional environment variables of the controller container. `NODE_OPTIONS` replaces the default
# `--max-semi-space-size=4`.
extraEnv: []

# Additional volumes of the controller pods.
extraVolumes: []

# Additional volume mounts of the controller container.
extraVolumeMounts: []

# Additional containers of the controller pods.
extraContainers: []

# Init containers and native sidecars of the controller pods, such as a database auth proxy.
extraInitContainers: []
