# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-lease-deletions.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's accounts delete only the Leases of keys.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups:
          - coordination.k8s.io
        apiVersions:
          - v1
        operations:
          - DELETE
        resources:
          - leases
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
  validations:
    - expression: oldObject.metadata.?labels[?'fenceline.dev/key-of'].hasValue()
      message: Fenceline deletes only Leases with the label fenceline.dev/key-of
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-lease-deletions.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-lease-deletions.fenceline.dev
  validationActions:
    - Deny
