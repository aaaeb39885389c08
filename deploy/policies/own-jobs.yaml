# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-jobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's accounts create, change and delete only the Jobs of FencedTasks.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups:
          - batch
        apiVersions:
          - v1
        operations:
          - CREATE
          - UPDATE
          - DELETE
        resources:
          - jobs
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
  validations:
    - expression: object != null || oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'FencedTask')
      message: Fenceline deletes only Jobs that belong to a FencedTask
      reason: Forbidden
    - expression: object == null || object.metadata.?labels[?'fenceline.dev/task'].hasValue() && (oldObject != null || object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'FencedTask'))
      message: Fenceline creates only Jobs that belong to a FencedTask, and changes only Jobs with the label fenceline.dev/task
      reason: Forbidden
    - expression: request.operation != 'UPDATE' || oldObject.metadata.?labels[?'fenceline.dev/task'].hasValue() && object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])
      message: Fenceline does not adopt existing Jobs
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-jobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-jobs.fenceline.dev
  validationActions:
    - Deny
