{{- if and (.Values.gateway).enabled .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: fenceline-gateway
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fenceline.gateway.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "fenceline.gateway.selector" . | nindent 6 }}
  endpoints:
    - port: ops
{{- end }}
