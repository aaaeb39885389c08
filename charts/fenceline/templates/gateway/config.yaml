{{- if (.Values.gateway).enabled }}
{{- if not .Values.database.existingSecret }}
{{- fail "gateway.enabled needs a database for its ledger: name the Secret with its URL in database.existingSecret" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: fenceline-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.gateway.labels" . | nindent 4 }}
data:
  config.yaml: |
    {{- include "fenceline.gateway.config" . | nindent 4 }}
{{- end }}
