# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: resources.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "Prevents privilege escalation: referencing a Secret requires permission to read it, and a large increase of the token floor requires the verb force."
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
          - fencedresources
  variables:
    - name: oldFloor
      expression: "oldObject == null ? 0 : int(oldObject.spec.tokens.floor)"
  validations:
    - expression: "!object.?spec.?boundary.?postgresql.?secretRef.hasValue() || oldObject != null && has(oldObject.spec.boundary.postgresql) && object.spec.boundary.postgresql == oldObject.spec.boundary.postgresql || authorizer.group('').resource('secrets').namespace(object.metadata.namespace).name(object.spec.boundary.postgresql.secretRef.name).check('get').allowed()"
      messageExpression: "request.userInfo.username + ' may not get the Secret ' + object.metadata.namespace + '/' + object.spec.boundary.postgresql.secretRef.name + ', which spec.boundary.postgresql.secretRef references: request get permission on that Secret'"
      message: referencing a Secret in spec.boundary.postgresql.secretRef requires get permission on that Secret
      reason: Forbidden
    - expression: "!object.?spec.?boundary.?postgresql.?adminSecretRef.hasValue() || oldObject != null && has(oldObject.spec.boundary.postgresql) && object.spec.boundary.postgresql == oldObject.spec.boundary.postgresql || authorizer.group('').resource('secrets').namespace(object.metadata.namespace).name(object.spec.boundary.postgresql.adminSecretRef.name).check('get').allowed()"
      messageExpression: "request.userInfo.username + ' may not get the Secret ' + object.metadata.namespace + '/' + object.spec.boundary.postgresql.adminSecretRef.name + ', which spec.boundary.postgresql.adminSecretRef references: request get permission on that Secret'"
      message: referencing a Secret in spec.boundary.postgresql.adminSecretRef requires get permission on that Secret
      reason: Forbidden
    - expression: "!object.?spec.?boundary.?s3.?secretRef.hasValue() || oldObject != null && has(oldObject.spec.boundary.s3) && object.spec.boundary.s3 == oldObject.spec.boundary.s3 || authorizer.group('').resource('secrets').namespace(object.metadata.namespace).name(object.spec.boundary.s3.secretRef.name).check('get').allowed()"
      messageExpression: "request.userInfo.username + ' may not get the Secret ' + object.metadata.namespace + '/' + object.spec.boundary.s3.secretRef.name + ', which spec.boundary.s3.secretRef references: request get permission on that Secret'"
      message: referencing a Secret in spec.boundary.s3.secretRef requires get permission on that Secret
      reason: Forbidden
    - expression: "!object.?spec.?boundary.?s3.?workerSecretRef.hasValue() || oldObject != null && has(oldObject.spec.boundary.s3) && object.spec.boundary.s3 == oldObject.spec.boundary.s3 || authorizer.group('').resource('secrets').namespace(object.metadata.namespace).name(object.spec.boundary.s3.workerSecretRef.name).check('get').allowed()"
      messageExpression: "request.userInfo.username + ' may not get the Secret ' + object.metadata.namespace + '/' + object.spec.boundary.s3.workerSecretRef.name + ', which spec.boundary.s3.workerSecretRef references: request get permission on that Secret'"
      message: referencing a Secret in spec.boundary.s3.workerSecretRef requires get permission on that Secret
      reason: Forbidden
    - expression: int(object.spec.tokens.floor) - variables.oldFloor <= 4294967296 || authorizer.group('fenceline.dev').resource('fencedresources').namespace(object.metadata.namespace).name(object.metadata.name).check('force').allowed()
      messageExpression: "'raising spec.tokens.floor to ' + object.spec.tokens.floor + ' skips more than 2^32 tokens: it needs the verb force on this FencedResource, which ' + request.userInfo.username + ' lacks'"
      message: raising spec.tokens.floor by more than 2^32 needs the verb force on this FencedResource
      reason: Forbidden
    - expression: int(object.spec.tokens.floor) <= 4611686018427387904 || int(object.spec.tokens.floor) == variables.oldFloor || object.metadata.?annotations[?'fenceline.dev/confirm-floor'].orValue('') == object.spec.tokens.floor
      messageExpression: "'spec.tokens.floor ' + object.spec.tokens.floor + ' permanently uses up more than half of the tokens of this name, even if the resource is recreated. To confirm, set the annotation fenceline.dev/confirm-floor=' + object.spec.tokens.floor"
      message: a spec.tokens.floor above 2^62 must be repeated in the annotation fenceline.dev/confirm-floor
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: resources.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: resources.fenceline.dev
  validationActions:
    - Deny
