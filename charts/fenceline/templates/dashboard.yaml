{{- if (.Values.dashboard | default dict).enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: fenceline-dashboard
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fenceline.labels" . | nindent 4 }}
    {{- with .Values.dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  fenceline.json: |
    {{- .Files.Get "dashboard.json" | nindent 4 }}
{{- end }}
