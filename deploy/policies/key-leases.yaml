# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: key-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: A key without a Lease is granted at once, so only Fenceline and namespace deletion remove the Lease of a key whose holder may still be running.
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - key: fenceline.dev/key-of
          operator: Exists
    resourceRules:
      - apiGroups:
          - coordination.k8s.io
        apiVersions:
          - v1
        operations:
          - DELETE
        resources:
          - leases
  validations:
    - expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller'] || oldObject.?spec.?holderIdentity.orValue('') == '' && oldObject.metadata.?annotations[?'fenceline.dev/loss'].orValue('') == '' || has(namespaceObject.metadata.deletionTimestamp)
      message: 'the holder of this key may still be running: use "fenceline release --force --key", and Fenceline deletes the Lease once it is idle'
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: key-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: key-leases.fenceline.dev
  validationActions:
    - Deny
