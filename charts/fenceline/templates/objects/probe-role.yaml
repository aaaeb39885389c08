{{- if .Values.guardedKinds }}
# To probe the guard, the controller sends tokens as holders do: by impersonating itself.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fenceline-probe
  namespace: {{ .Release.Namespace }}
  labels: {{- include "fenceline.labels" $ | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [serviceaccounts]
    resourceNames: [fenceline-controller]
    verbs: [impersonate]
{{- end }}
