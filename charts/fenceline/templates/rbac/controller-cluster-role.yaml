{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-controller
  labels:
    app.kubernetes.io/name: fenceline
rules:
  # No delete: only an operator deletes a sequence, with confirmation.
  - apiGroups: [fenceline.dev]
    resources: [fencedsequences]
    verbs: [get, list, watch, create]
  - apiGroups: [fenceline.dev]
    resources: [fencedsequences/status]
    verbs: [update]
  # Authenticates and authorizes callers.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
  # Operators prove their identity by creating one.
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests]
    verbs: [get]
  # The uid of kube-system is the identity of the cluster, which marks the issuer of tokens.
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system]
    verbs: [get]
  # The controller maintains the webhook's caBundle.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [inject.fenceline.dev]
    verbs: [get, update]
