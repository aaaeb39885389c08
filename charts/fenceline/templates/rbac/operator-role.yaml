{{- /* Generated from deploy/rbac by `npm run generate`: change it there. */}}
# Lets a user reach the coordinator and the gateway through the API server.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fenceline-operator
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
