# A pod that follows the publications of ../s3.yaml. It needs no lease and no access to the Kubernetes API. First create
# the Secret (see fenceline docs guides/s3), and replace the endpoint, bucket and Fenceline image with yours.
apiVersion: v1
kind: Pod
metadata: { name: reader, namespace: shop }
spec:
  automountServiceAccountToken: false
  volumes:
    # Needs room for two versions.
    - { name: reports, emptyDir: { sizeLimit: 1Gi } }
    - { name: aws, secret: { secretName: s3-reader } }
  initContainers:
    - name: fetch
      restartPolicy: Always
      image: ghcr.io/fenceline/fenceline:0.3.0
      imagePullPolicy: Never # The project does not own this name: use your image, and remove this line.
      args:
        [
          s3,
          fetch,
          "s3://exports/reports",
          /data,
          --watch,
          "--endpoint=https://s3.example.com",
          --region=us-east-1,
        ]
      # Unlike environment variables, a mounted Secret is updated when the access key is rotated.
      env: [{ name: AWS_SHARED_CREDENTIALS_FILE, value: /aws/credentials }]
      # The application starts once the first version is complete.
      startupProbe:
        exec: { command: [node, --eval, "process.exit(fs.existsSync('/data/current') ? 0 : 1)"] }
        periodSeconds: 2
        timeoutSeconds: 10
        failureThreshold: 43200 # One day. The sidecar then restarts, and the pod keeps waiting.
      securityContext:
        runAsNonRoot: true
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: reports, mountPath: /data }
        - { name: aws, mountPath: /aws, readOnly: true }
  containers:
    - name: app
      image: busybox:1
      command:
        - sh
        - -ec
        - |
          trap 'exit 0' TERM
          while true; do
            # Resolve the link once for each unit of work.
            version=$(readlink -f /data/current)
            cat "$version/totals.csv"
            sleep 2
          done
      # Mount the whole volume: a subPath would stay at the first version.
      volumeMounts: [{ name: reports, mountPath: /data, readOnly: true }]
