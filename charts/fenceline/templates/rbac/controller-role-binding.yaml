{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fenceline-controller
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: fenceline
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: fenceline-controller
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: {{ .Release.Namespace }}
