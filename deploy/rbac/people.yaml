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
---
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-admin
  labels:
    app.kubernetes.io/name: fenceline
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources]
    verbs: [force, reconcile]
---
# Lets a ServiceAccount acquire every resource in the bound namespace. To restrict it, use a Role with resourceNames.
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
---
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
---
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
---
# Lets a user reach the coordinator and the gateway through the API server.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fenceline-operator
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
