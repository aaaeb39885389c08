# A Deployment and a ConfigMap that only the holder of `shop/deploy` can change: kubectl apply -f guarded-objects.yaml
# Requires the chart value guardedKinds.shop={configmaps,deployments.apps}. See fenceline docs guides/kubernetes-objects.
apiVersion: v1
kind: Namespace
metadata: { name: shop }
---
apiVersion: fenceline.dev/v1alpha1
kind: FencedResource
metadata: { name: deploy, namespace: shop }
spec:
  lease: { outageToleranceSeconds: 600 }
  boundary:
    type: Kubernetes
    kubernetes:
      objects:
        - { apiVersion: v1, resource: configmaps, name: web }
        - { apiVersion: apps/v1, resource: deployments, name: web }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: deployer, namespace: shop }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: deployer, namespace: shop }
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources]
    resourceNames: [deploy]
    verbs: [get, acquire]
  # The account sends its fencing token by impersonating itself.
  - apiGroups: [""]
    resources: [serviceaccounts]
    resourceNames: [deployer]
    verbs: [impersonate]
  # For `fenceline exec --service-account deployer`.
  - apiGroups: [""]
    resources: [serviceaccounts/token]
    resourceNames: [deployer]
    verbs: [create]
  # Helm stores its releases in Secrets.
  - apiGroups: [""]
    resources: [configmaps, secrets]
    verbs: [get, list, watch, create, update, patch, delete]
  # Do not add deployments/scale, which bypasses the guard.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [apps]
    resources: [replicasets]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: deployer, namespace: shop }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: deployer }
subjects: [{ kind: ServiceAccount, name: deployer, namespace: shop }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: shop-deployer-sends-tokens }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: fenceline-token-sender }
subjects: [{ kind: ServiceAccount, name: deployer, namespace: shop }]
