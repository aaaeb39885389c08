{{- if and (.Values.gateway).enabled .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fenceline-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.gateway.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "fenceline.gateway.selector" . | nindent 6 }}
{{- end }}
