# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's accounts create only FencedTasks without Jobs, and delete only finished ones with a TTL.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups:
          - fenceline.dev
        apiVersions:
          - v1alpha1
        operations:
          - CREATE
          - DELETE
        resources:
          - fencedtasks
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller']
  validations:
    - expression: object == null || !has(object.spec.jobTemplate)
      message: Fenceline creates only FencedTasks without spec.jobTemplate
      reason: Forbidden
    - expression: object != null || has(oldObject.spec.ttlSecondsAfterFinished) && has(oldObject.status) && oldObject.status.state in ['Succeeded', 'Failed']
      message: Fenceline deletes only finished FencedTasks with spec.ttlSecondsAfterFinished
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-tasks.fenceline.dev
  validationActions:
    - Deny
