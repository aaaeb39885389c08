{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fenceline
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "fenceline.selector" . | nindent 6 }}
{{- end }}
