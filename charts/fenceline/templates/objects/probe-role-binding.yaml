{{- if .Values.guardedKinds }}
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fenceline-probe
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: fenceline-probe
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: {{ $.Release.Namespace }}
{{- end }}
