# A Job that publishes a report to a bucket. First set up the bucket and the two Secrets (see fenceline docs guides/s3), and
# replace the endpoint, bucket and Fenceline image with yours.
apiVersion: fenceline.dev/v1alpha1
kind: FencedResource
metadata: { name: reports, namespace: shop }
spec:
  lease: { outageToleranceSeconds: 600 }
  boundary:
    type: S3
    s3:
      endpoint: https://s3.example.com
      bucket: exports
      prefix: reports
      secretRef: { name: s3-fenceline }
      workerSecretRef: { name: s3-worker }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: fenceline-s3, namespace: shop }
rules: [{ apiGroups: [""], resources: [secrets], resourceNames: [s3-fenceline, s3-worker], verbs: [get] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: fenceline-s3, namespace: shop }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: fenceline-s3 }
subjects: [{ kind: ServiceAccount, name: fenceline-controller, namespace: fenceline-system }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: reports-workers, namespace: shop }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: fenceline-worker }
subjects: [{ kind: ServiceAccount, name: default, namespace: shop }]
---
apiVersion: batch/v1
kind: Job
metadata: { name: export, namespace: shop }
spec:
  podReplacementPolicy: Failed
  template:
    metadata:
      labels: { fenceline.dev/inject: "true" }
      annotations: { fenceline.dev/resources: reports, fenceline.dev/containers: "export,publish" }
    spec:
      restartPolicy: Never
      volumes: [{ name: work, emptyDir: {} }]
      initContainers:
        - name: export
          image: busybox:1
          volumeMounts: [{ name: work, mountPath: /work }]
          command:
            - sh
            - -ec
            - |
              # Publish under the token that the work started with.
              cp "$FENCELINE_DIR/reports/token" /work/token
              mkdir /work/out
              echo "orders,42" > /work/out/totals.csv
      containers:
        - name: publish
          image: ghcr.io/fenceline/fenceline:0.3.0
          imagePullPolicy: Never # The project does not own this name: use your image, and remove this line.
          args: [s3, publish, /work/out, --resource=shop/reports, --token=@/work/token]
          envFrom: [{ secretRef: { name: s3-worker } }]
          volumeMounts: [{ name: work, mountPath: /work }]
