{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-edit
  labels:
    app.kubernetes.io/name: fenceline
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources]
    verbs: [create, update, patch, delete, deletecollection, acquire, create-task]
  - apiGroups: [fenceline.dev]
    resources: [fencedtasks]
    verbs: [create, update, patch, delete, deletecollection]
