# The prerequisites of the README's Job: a PostgreSQL server with the table `orders`, its credentials, and RBAC.
# The server is disposable: it has no volume, no TLS and trivial passwords. For a real database, use `fenceline init`.
apiVersion: v1
kind: Namespace
metadata: { name: fenceline-trial }
---
apiVersion: v1
kind: Pod
metadata: { name: postgres, namespace: fenceline-trial, labels: { app: postgres } }
spec:
  containers:
    - name: postgres
      image: postgres:17
      env: [{ name: POSTGRES_PASSWORD, value: postgres }]
---
apiVersion: v1
kind: Service
metadata: { name: postgres, namespace: fenceline-trial }
spec:
  selector: { app: postgres }
  ports: [{ port: 5432 }]
---
apiVersion: v1
kind: Secret
metadata: { name: database, namespace: fenceline-trial }
stringData:
  admin: postgres://postgres:postgres@postgres.fenceline-trial.svc/postgres?sslmode=disable
  issuer: postgres://issuer:issuer@postgres.fenceline-trial.svc/postgres?sslmode=disable
  worker: postgres://worker:worker@postgres.fenceline-trial.svc/postgres?sslmode=disable
---
# The table's owner is a NOLOGIN role, so workers cannot disable the guard.
apiVersion: batch/v1
kind: Job
metadata: { name: setup, namespace: fenceline-trial }
spec:
  template:
    spec:
      restartPolicy: OnFailure
      containers:
        - name: setup
          image: postgres:17
          env: [{ name: URL, valueFrom: { secretKeyRef: { name: database, key: admin } } }]
          command:
            - sh
            - -ec
            - |
              until pg_isready -d "$URL"; do sleep 1; done
              psql "$URL" -c "
                create role fenceline_issuer;
                create role fenceline_worker;
                create role issuer login password 'issuer' in role fenceline_issuer;
                create role worker login password 'worker' in role fenceline_worker;
                create role shop nologin;
                create table orders as select 0 as packed;
                alter table orders owner to shop;
                grant select, update on orders to worker"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: database, namespace: fenceline-trial }
rules: [{ apiGroups: [""], resources: [secrets], resourceNames: [database], verbs: [get] }]
---
# The controller needs the URLs to install the guard, and to advance the high-water mark on each grant.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: database, namespace: fenceline-trial }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: database }
subjects: [{ kind: ServiceAccount, name: fenceline-controller, namespace: fenceline-system }]
---
# Allows the Job's ServiceAccount to acquire the resources in the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: workers, namespace: fenceline-trial }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: fenceline-worker }
subjects: [{ kind: ServiceAccount, name: default, namespace: fenceline-trial }]
