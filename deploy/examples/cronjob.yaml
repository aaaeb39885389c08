# A nightly report with one lease holder at a time, even if the previous run hangs or its node is partitioned.
# `concurrencyPolicy` alone cannot promise that. Start one now: kubectl create job now --from=cronjob/report -n shop
apiVersion: v1
kind: Namespace
metadata: { name: shop }
---
apiVersion: fenceline.dev/v1alpha1
kind: FencedResource
metadata: { name: report, namespace: shop }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: report-workers, namespace: shop }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: fenceline-worker }
subjects: [{ kind: ServiceAccount, name: default, namespace: shop }]
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: report, namespace: shop }
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      podReplacementPolicy: Failed
      template:
        metadata:
          labels: { fenceline.dev/inject: "true" }
          annotations:
            fenceline.dev/resources: report
            # If the previous run still holds the lease, log the holder and exit successfully.
            fenceline.dev/wait: Skip
        spec:
          restartPolicy: Never
          containers:
            - name: report
              image: busybox:1
              command: [sh, -c, 'echo "reporting under token $(cat $FENCELINE_DIR/report/token)"']
