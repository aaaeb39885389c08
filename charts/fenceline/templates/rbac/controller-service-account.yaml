{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fenceline-controller
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: fenceline
  {{- with (.Values.serviceAccount).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
