{{- if (.Values.gateway).enabled }}
apiVersion: v1
kind: Service
metadata:
  name: fenceline-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.gateway.labels" . | nindent 4 }}
spec:
  {{- with include "fenceline.families" . | trim }}
  {{- . | nindent 2 }}
  {{- end }}
  selector: {{- include "fenceline.gateway.selector" . | nindent 4 }}
  ports:
    - { name: https, port: 8443, targetPort: https }
    - { name: ops, port: 9464, targetPort: ops }
{{- end }}
