{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
# Like fenceline-worker, and lets runTask create tasks through the coordinator. Such tasks never have Jobs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-task-worker
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources]
    verbs: [get, acquire, create-task]
