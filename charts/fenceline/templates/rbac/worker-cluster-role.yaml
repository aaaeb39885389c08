{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
# Lets a ServiceAccount acquire every resource in the bound namespace. To restrict it, use a Role with resourceNames.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-worker
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources]
    verbs: [get, acquire]
