{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
{{- range $served := .Values.watchNamespaces | default (list "") | uniq }}
---
# Of the namespaces that are served: all, unless the chart's `watchNamespaces` names some.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if not $served }}Cluster{{ end }}Role
metadata:
  {{- with $served }}
  namespace: {{ . }}
  {{- end }}
  name: fenceline-resources
  labels:
    app.kubernetes.io/name: fenceline
rules:
  # Who owns what. Deleting is left to people. A policy keeps the other Leases of the cluster out of reach.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update]
  # A policy limits patch to the backup annotation.
  - apiGroups: [fenceline.dev]
    resources: [fencedresources, fencedtasks]
    verbs: [get, list, watch, patch]
  - apiGroups: [fenceline.dev]
    resources: [fencedresources/status, fencedtasks/status]
    verbs: [update, patch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # The webhook sizes the agent to fit the namespace's limits.
  - apiGroups: [""]
    resources: [limitranges]
    verbs: [list, watch]
  # The lifecycle state of opted-in pods.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  {{- if ne (toString ($.Values.tasks).enabled) "false" }}
  # The attempts at FencedTasks. A policy keeps all other Jobs out of reach.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, patch, delete]
  {{- end }}
  # Whom the pods of a namespace with FencedResources trust.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [fenceline-ca]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
{{- end }}
