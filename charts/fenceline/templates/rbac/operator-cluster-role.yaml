{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
# Lets a user prove their identity to Fenceline and find the installation. It grants nothing on resources or tasks.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-operator
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests]
    verbs: [create]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [inject.fenceline.dev]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [fenceline-ca]
    verbs: [get]
