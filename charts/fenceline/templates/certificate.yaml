{{- if .Values.certManager.enabled }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: fenceline
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.labels" . | nindent 4 }}
spec:
  secretName: fenceline-tls
  dnsNames: {{ include "fenceline.names" . }}
  issuerRef: {{- toYaml .Values.certManager.issuerRef | nindent 4 }}
{{- end }}
