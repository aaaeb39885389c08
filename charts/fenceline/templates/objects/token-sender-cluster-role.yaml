{{- if .Values.guardedKinds }}
# Lets an account that may impersonate itself attach a fencing token to its requests. It grants no access to objects.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-token-sender
  labels: {{- include "fenceline.labels" $ | nindent 4 }}
rules:
  - apiGroups: [authentication.k8s.io]
    resources: [userextras/fenceline.dev/token]
    verbs: [impersonate]
{{- end }}
