# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "A FencedTask lends nobody more than he has: Fenceline makes its Jobs, so whoever says what they run must be allowed to create Jobs there."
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
      messageExpression: "request.userInfo.username + ' may not create Jobs in ' + object.metadata.namespace + ', so he may not say in spec.jobTemplate what they run: ask for the right to create them'"
      message: whoever sets spec.jobTemplate must be allowed to create Jobs in its namespace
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
