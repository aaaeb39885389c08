# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns about a FencedTask that could record interrupted work as successful.
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups:
          - fenceline.dev
        apiVersions:
          - v1alpha1
        operations:
          - CREATE
          - UPDATE
        resources:
          - fencedtasks
  validations:
    - expression: has(object.spec.onInterruptedExit) || oldObject != null && object.spec == oldObject.spec
      message: "spec.onInterruptedExit is not set: if the application exits 0 after an eviction, the task succeeds even though its work may be unfinished. Set it to Succeed, Retry or Reconcile"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: warn-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: warn-tasks.fenceline.dev
  validationActions:
    - Warn
