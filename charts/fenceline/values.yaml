# Values of the chart. values.schema.json says which are taken; one that is misspelt is refused.

# The one image: controller, coordinator and agent. `tag` defaults to the chart's appVersion. The policy that looks at
# injected pods expects their agent to come from this repository.
image:
  repository: ghcr.io/fenceline/fenceline
  tag: ""
  # sha256:… pins the image, also the agents', whatever the tag.
  digest: ""
  pullPolicy: IfNotPresent
# Of our own pods. An injected pod needs a pull secret of its own where the registry asks for one.
imagePullSecrets: []

# Every replica coordinates; one of them is the leader, which reconciles.
replicas: 2

# The port of our pods that agents and the API server reach; the Service has 8443. A firewall before the nodes of a
# managed cluster may let the control plane through to another one only.
port: 8443
# Our pods on the nodes' own addresses, where the API server reaches no other (a network of one's own on EKS).
hostNetwork: false

# Of the Service, for clusters with IPv4 and IPv6: SingleStack, PreferDualStack or RequireDualStack, and the families, the
# main one first. Empty: one, the cluster's first. Our pods listen on every address they have.
service:
  ipFamilyPolicy: ""
  ipFamilies: []

# OpenShift gives each namespace its own users and refuses pods that name another. Helm finds out by itself where it asks
# the cluster; say true for `helm template`.
openshift: false

# debug, info, warn or error.
logLevel: info
# Also one series of tokens per resource: as many series as resources.
metricsPerResource: false

resources:
  requests: { cpu: 50m, memory: 160Mi }
  limits: { memory: 512Mi }

# The injected sidecar. A pod may ask for other amounts by its annotations.
agent:
  cpu: 20m
  memory: 96Mi
  logLevel: info

# Namespaces that are served. Empty: all, by a ClusterRole. Named: each gets a Role, and must exist; pods with our label
# are refused everywhere else.
watchNamespaces: []

# Namespaces whose Secrets the controller may read: those with resources that are guarded in PostgreSQL. Nothing else
# of the cluster's Secrets is ever readable.
secretNamespaces: []

# The central database, for resources with `tokens.store: PostgreSQL` or behind the gateway: a Secret of our namespace with
# its URL, by a login with the role fenceline_issuer.
database:
  existingSecret: ""
  key: url
  # Certificates to trust for it, PEM, where they are not the system's: in a Secret or a ConfigMap of our namespace.
  caSecret: ""
  caConfigMap: ""
  caKey: ca.crt

# Before services that cannot compare tokens: docs/guides/gateway.md. It takes the certificate, placing, labels and monitoring of
# the others, and is reached at fenceline-gateway, port 8443: `port` and `hostNetwork` are not for it, as no API server
# calls it. Its ledger is in the central database.
gateway:
  enabled: false
  replicas: 2
  # Services that FencedResources may name, as https://api.stripe.com. None by default.
  allowedUpstreams: []
  # Certificates to trust for them, PEM, beside the system's: in a ConfigMap of our namespace.
  upstreamCaConfigMap: ""
  upstreamCaKey: ca.crt
  # Patience with a service that says nothing.
  answerSeconds: 80
  # How your own services treat repeated keys, by name, beside the profiles that are shipped.
  profiles: {}
  # Its own login to the central database, with the role fenceline_worker. What is empty is as in `database`.
  existingSecret: ""
  key: ""
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }
  # Empty: replicas prefer different nodes.
  affinity: {}

# FencedTasks, for whose attempts the controller makes Jobs. Without them it has no right to.
tasks:
  enabled: true

# By default the controller keeps an authority of its own and rotates it.
certManager:
  enabled: false
  issuerRef: { name: "", kind: Issuer, group: cert-manager.io }

serviceMonitor:
  enabled: false
  labels: {}

# Alerts, for the Prometheus operator. Each has a page in docs/runbook, and names the command that prints it.
prometheusRule:
  enabled: false
  labels: {}
  # Where your people read that folder, as https://git.example/fenceline/blob/main/docs/runbook: each alert then has a
  # link to its page.
  runbookUrl: ""

# A ConfigMap with a dashboard. Grafana's sidecar finds it by this label.
dashboard:
  enabled: false
  labels: { grafana_dashboard: "1" }

# What our pods may reach: DNS, the API server (any address on 443 and 6443), and what you add: your databases.
networkPolicy:
  enabled: false
  egress: []

podDisruptionBudget:
  enabled: true

tolerations: []
# Empty: replicas prefer different nodes.
affinity: {}
nodeSelector: {}
priorityClassName: ""

# On every object but policies and definitions.
extraLabels: {}
podAnnotations: {}
