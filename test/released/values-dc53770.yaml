# Values of the chart. values.schema.json says which are taken; one that is misspelt is refused.

# The one image: controller, coordinator and agent. `tag` defaults to the chart's appVersion. The policy that looks at
# injected pods expects their agent to come from this repository.
image:
  repository: ghcr.io/fenceline/fenceline
  tag: ""
  pullPolicy: IfNotPresent
# Of our own pods. An injected pod needs a pull secret of its own where the registry asks for one.
imagePullSecrets: []

# Every replica coordinates; one of them is the leader, which reconciles.
replicas: 2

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

# The central database, for resources with `tokens.store: PostgreSQL`: a Secret of our namespace with its URL.
database:
  existingSecret: ""
  key: url

# By default the controller keeps an authority of its own and rotates it.
certManager:
  enabled: false
  issuerRef: { name: "", kind: Issuer, group: cert-manager.io }

serviceMonitor:
  enabled: false
  labels: {}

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
