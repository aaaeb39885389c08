# A Job that holds `shop/orders` while it runs: kubectl apply -f job.yaml
apiVersion: v1
kind: Namespace
metadata: { name: shop }
---
apiVersion: fenceline.dev/v1alpha1
kind: FencedResource
metadata: { name: orders, namespace: shop }
---
# Allows this ServiceAccount to acquire the resources in the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: orders-workers, namespace: shop }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: fenceline-worker }
subjects: [{ kind: ServiceAccount, name: default, namespace: shop }]
---
apiVersion: batch/v1
kind: Job
metadata: { name: import, namespace: shop }
spec:
  podReplacementPolicy: Failed
  template:
    metadata:
      labels: { fenceline.dev/inject: "true" }
      annotations: { fenceline.dev/resources: orders }
    spec:
      restartPolicy: Never
      containers:
        - name: import
          image: busybox:1
          command: [sh, -c, 'echo "my token is $(cat $FENCELINE_DIR/orders/token)"; sleep 5']
