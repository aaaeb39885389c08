{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
# For service accounts: to hold every resource of the namespace it is bound in. A Role of your own may name single ones.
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
