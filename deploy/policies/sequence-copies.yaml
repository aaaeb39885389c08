# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sequence-copies.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Rejects a status that was written for another FencedSequence, such as one restored from a backup.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups:
          - fenceline.dev
        apiVersions:
          - v1alpha1
        operations:
          - UPDATE
        resources:
          - fencedsequences/status
  validations:
    - expression: "!has(object.status) || object.status.uid == string(object.metadata.uid)"
      message: status.uid must be the object's own metadata.uid
      reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sequence-copies.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: sequence-copies.fenceline.dev
  validationActions:
    - Deny
