# What the controller and the coordinator may do: no wildcards, no writing of pods, no Secret but the own certificate's.
apiVersion: v1
kind: Namespace
metadata:
  name: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fenceline-controller
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-controller
  labels:
    app.kubernetes.io/name: fenceline
rules:
  # Deleting one is left to people, who confirm it.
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
  # Whom to trust when pods are injected.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [inject.fenceline.dev]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fenceline-controller
  labels:
    app.kubernetes.io/name: fenceline
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fenceline-controller
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: fenceline-system
---
# Of the namespaces that are served: all, unless the chart's `watchNamespaces` names some.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-resources
  labels:
    app.kubernetes.io/name: fenceline
rules:
  # Who owns what. Deleting is left to people. A policy keeps the other Leases of the cluster out of reach.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update]
  # A policy limits patch to the backup annotation.
  - apiGroups: [fenceline.dev]
    resources: [fencedresources, fencedtasks]
    verbs: [get, list, watch, patch]
  - apiGroups: [fenceline.dev]
    resources: [fencedresources/status, fencedtasks/status]
    verbs: [update, patch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # The webhook sizes the agent to fit the namespace's limits.
  - apiGroups: [""]
    resources: [limitranges]
    verbs: [list, watch]
  # The lifecycle state of opted-in pods.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  # The attempts at FencedTasks. A policy keeps all other Jobs out of reach.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, patch, delete]
  # Whom the pods of a namespace with FencedResources trust.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [fenceline-ca]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fenceline-resources
  labels:
    app.kubernetes.io/name: fenceline
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fenceline-resources
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: fenceline-system
---
# The serving certificate and our own authority, where they are kept in a Secret of this name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fenceline-controller
  namespace: fenceline-system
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fenceline-controller
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: fenceline-controller
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: fenceline-system
