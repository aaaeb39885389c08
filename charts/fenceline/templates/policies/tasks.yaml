# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "Prevents privilege escalation: Fenceline creates a task's Jobs, so setting jobTemplate requires permission to create Jobs in the namespace."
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
          - UPDATE
        resources:
          - fencedtasks
  validations:
    - expression: "!has(object.spec.jobTemplate) || oldObject != null && has(oldObject.spec.jobTemplate) && object.spec.jobTemplate == oldObject.spec.jobTemplate || authorizer.group('batch').resource('jobs').namespace(object.metadata.namespace).check('create').allowed()"
      messageExpression: "request.userInfo.username + ' may not create Jobs in ' + object.metadata.namespace + ', which setting spec.jobTemplate requires: request create permission on Jobs'"
      message: setting spec.jobTemplate requires permission to create Jobs in the namespace
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: tasks.fenceline.dev
  validationActions:
    - Deny
