{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
# The serving certificate and our own authority, where they are kept in a Secret of this name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fenceline-controller
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [fenceline-tls]
    verbs: [get, update]
  # A name cannot be given for what does not exist yet.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  # Who of the replicas leads.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [controller.fenceline.dev]
    verbs: [get, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
