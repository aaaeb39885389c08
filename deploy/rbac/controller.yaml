# Permissions of the controller and coordinator: no wildcards, no pod writes, and no reads of Secrets except their TLS Secret.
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
# Permissions in the served namespaces: all, unless the chart sets `watchNamespaces`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-resources
  labels:
    app.kubernetes.io/name: fenceline
rules:
  # Leases record ownership. Policies deny writes to unrelated Leases, and limit delete to the Leases of keys.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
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
  # Jobs run the attempts of FencedTasks. A policy denies writes to unrelated Jobs.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, patch, delete]
  # For runTask and the TTL of finished tasks. A policy limits both.
  - apiGroups: [fenceline.dev]
    resources: [fencedtasks]
    verbs: [create, delete]
  # The CA bundle for agents, published in each namespace with FencedResources.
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
# Access to the Secret with the serving certificate and the CA.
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
