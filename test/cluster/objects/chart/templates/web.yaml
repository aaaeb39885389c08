apiVersion: v1
kind: ConfigMap
metadata: { name: web }
data:
  writer: "{{ .Values.writer }}"
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  # The test cluster has no nodes, so a rollout must not wait for ready pods.
  strategy: { type: Recreate }
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      containers:
        - name: web
          image: web:{{ .Values.writer }}
