{{- if and (.Values.gateway).enabled .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fenceline-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.gateway.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "fenceline.gateway.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # Any source: workers run in every namespace.
    - ports: [{ port: 8443 }, { port: 9464 }]
  egress:
    - ports: [{ port: 53, protocol: UDP }, { port: 53 }]
    - ports: [{ port: 443 }, { port: 6443 }]
    {{- $ports := list }}
    {{- range .Values.gateway.allowedUpstreams }}
    {{- $url := urlParse . }}
    {{- $named := regexFind ":[0-9]+$" $url.host | trimPrefix ":" }}
    {{- $ports = append $ports ($named | default (eq $url.scheme "https" | ternary "443" "80")) }}
    {{- end }}
    {{- range $ports | uniq }}
    - ports: [{ port: {{ . }} }]
    {{- end }}
    {{- with .Values.networkPolicy.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
