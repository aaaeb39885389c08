{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fenceline-controller
  labels:
    app.kubernetes.io/name: fenceline
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fenceline-controller
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: {{ .Release.Namespace }}
