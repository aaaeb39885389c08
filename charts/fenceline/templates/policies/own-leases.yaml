# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's accounts write only the Leases of fenced resources and the leader election Lease.
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - key: fenceline.dev/resource
          operator: DoesNotExist
    resourceRules:
      - apiGroups:
          - coordination.k8s.io
        apiVersions:
          - v1
        operations:
          - CREATE
          - UPDATE
        resources:
          - leases
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller']
  validations:
    - expression: object.metadata.?labels[?'fenceline.dev/resource'].hasValue() || object.metadata.namespace == '{{ .Release.Namespace }}' && object.metadata.name == 'controller.fenceline.dev'
      message: Fenceline writes only Leases with the label fenceline.dev/resource, and controller.fenceline.dev in {{ .Release.Namespace }}
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-leases.fenceline.dev
  validationActions:
    - Deny
