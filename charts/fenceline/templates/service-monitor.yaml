{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: fenceline
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fenceline.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "fenceline.selector" . | nindent 6 }}
  endpoints:
    - port: ops
{{- end }}
