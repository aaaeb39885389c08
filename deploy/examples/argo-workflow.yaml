# An Argo Workflow step that holds `shop/orders`, using the same labels and annotations as any pod. Its FencedResource
# and RoleBinding are in job.yaml.
apiVersion: argoproj.io/v1alpha1
kind: Workflow
metadata: { generateName: import-, namespace: shop }
spec:
  entrypoint: import
  templates:
    - name: import
      metadata:
        labels: { fenceline.dev/inject: "true" }
        annotations:
          fenceline.dev/resources: orders
          # Argo adds its own container, which needs no token.
          fenceline.dev/containers: main
      container:
        image: busybox:1
        command: [sh, -c, 'echo "my token is $(cat $FENCELINE_DIR/orders/token)"; sleep 5']
