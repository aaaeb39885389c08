{{- if (.Values.gateway).enabled }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fenceline-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.gateway.labels" . | nindent 4 }}
  {{- with (.Values.gateway.serviceAccount).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
