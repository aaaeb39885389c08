# Packs ten parcels, each once, even if pods fail. Each attempt is a Job that resumes from the last checkpoint.
# It uses the table, Secret and FencedResource of two-writers.yaml, whose Jobs must be deleted first:
#
#   kubectl delete job alice bob -n shop
#   kubectl apply -f task.yaml
#   kubectl get ft pack -n shop --watch
apiVersion: fenceline.dev/v1alpha1
kind: FencedTask
metadata: { name: pack, namespace: shop }
spec:
  resource: orders
  onInterruptedExit: Retry
  backoffSeconds: 0
  jobTemplate:
    spec:
      template:
        spec:
          containers:
            - name: pack
              image: postgres:17
              env:
                - { name: ATTEMPT, valueFrom: { fieldRef: { fieldPath: "metadata.labels['job-name']" } } }
                - { name: DATABASE_URL, valueFrom: { secretKeyRef: { name: orders-db, key: worker } } }
              command:
                - sh
                - -c
                - |
                  token=$(cat "$FENCELINE_DIR/orders/token")

                  # These statements commit in one transaction.
                  sql() {
                    answer=$(psql "$DATABASE_URL" -qXAt -v VERBOSITY=verbose -c "$1" 2>&1) && return
                    echo "$ATTEMPT was refused with token $token:" $answer
                    exit 1
                  }

                  sql "select coalesce(fenceline.read_checkpoint('shop/orders', $token, 'pack')::int, 0)"
                  packed=$answer
                  trap 'ending=1' TERM
                  while [ "$packed" -lt 10 ]; do
                    packed=$((packed + 1))
                    sql "select fenceline.enter('shop/orders', $token);
                      update orders set written_by = '$ATTEMPT', token = $token, times = times + 1 where id = 1;
                      select fenceline.save_checkpoint('shop/orders', '$packed', 'pack')"
                    echo "$ATTEMPT packed parcel $packed with token $token"
                    [ -z "$ending" ] || exit 143
                    sleep 1 & wait $!
                  done
