{{- if (.Values.gateway).enabled }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fenceline-gateway
  labels: {{- include "fenceline.gateway.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fenceline-gateway
subjects:
  - kind: ServiceAccount
    name: fenceline-gateway
    namespace: {{ .Release.Namespace }}
{{- end }}
