{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
# Access to the Secret with the serving certificate and the CA.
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
  # RBAC cannot restrict create by resourceNames.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  # Leader election.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [controller.fenceline.dev]
    verbs: [get, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
