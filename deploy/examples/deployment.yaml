# One active replica and one standby. `wait: Start` starts both immediately, so a rolling update has no
# gap and does not block. Each replica checks its lease state before doing work.
apiVersion: v1
kind: Namespace
metadata: { name: shop }
---
apiVersion: fenceline.dev/v1alpha1
kind: FencedResource
metadata: { name: mailer, namespace: shop }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: mailer-workers, namespace: shop }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: fenceline-worker }
subjects: [{ kind: ServiceAccount, name: default, namespace: shop }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: mailer, namespace: shop }
spec:
  replicas: 2
  selector: { matchLabels: { app: mailer } }
  template:
    metadata:
      labels: { app: mailer, fenceline.dev/inject: "true" }
      annotations:
        fenceline.dev/resources: mailer
        fenceline.dev/wait: Start
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: mailer
          image: busybox:1
          command:
            - sh
            - -c
            - |
              while sleep 1; do
                case $(cat $FENCELINE_DIR/mailer/state) in
                  held) echo "sending under token $(cat $FENCELINE_DIR/mailer/token)" ;;
                  *) echo "standing by" ;;
                esac
              done
