{{- if .Values.guardedKinds }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fenceline-token-sender
  labels: {{- include "fenceline.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fenceline-token-sender
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: {{ $.Release.Namespace }}
{{- end }}
