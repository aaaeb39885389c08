{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
# Aggregated into the default roles: `view` reads, `edit` changes and acquires, `admin` also force-releases.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-view
  labels:
    app.kubernetes.io/name: fenceline
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources, fencedtasks]
    verbs: [get, list, watch]
