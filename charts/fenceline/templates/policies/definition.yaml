# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: definition.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Deleting the kind FencedSequence deletes every sequence and asks nobody, so it takes a confirmation too.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups:
          - apiextensions.k8s.io
        apiVersions:
          - v1
        operations:
          - DELETE
        resources:
          - customresourcedefinitions
  matchConditions:
    - name: sequences
      expression: oldObject != null && oldObject.metadata.name == 'fencedsequences.fenceline.dev'
  validations:
    - expression: oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == oldObject.metadata.name
      message: "tokens of every resource may go back without their sequences. If that is wanted: kubectl annotate crd fencedsequences.fenceline.dev fenceline.dev/confirm-delete=fencedsequences.fenceline.dev"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: definition.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: definition.fenceline.dev
  validationActions:
    - Deny
