{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fenceline
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "fenceline.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # Any source: agents run in every namespace, and the API server has no selectable address.
    - ports: [{ port: {{ .Values.port | default 8443 }} }, { port: 9464 }]
  egress:
    - ports: [{ port: 53, protocol: UDP }, { port: 53 }]
    - ports: [{ port: 443 }, { port: 6443 }]
    {{- with .Values.networkPolicy.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
