# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sequences.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Only Fenceline creates sequences. Deleting one can make tokens decrease, so it requires confirmation, even from Fenceline.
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
          - fencedsequences
  variables:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller']
    - name: resource
      expression: "oldObject == null ? '' : string(oldObject.spec.resource)"
  validations:
    - expression: oldObject != null || variables.ours
      message: "sequences are created only by Fenceline: create a FencedResource instead"
      reason: Forbidden
    - expression: oldObject == null || authorizer.group('fenceline.dev').resource('fencedresources').namespace(variables.resource.split('/')[0]).name(variables.resource.split('/')[1]).check('force').allowed()
      messageExpression: "request.userInfo.username + ' may not delete the sequence of ' + variables.resource + ': it needs the verb force on this FencedResource'"
      message: deleting a sequence needs the verb force on its FencedResource
      reason: Forbidden
    - expression: oldObject == null || oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == variables.resource
      messageExpression: "'tokens of ' + variables.resource + ' may be reissued without this sequence. To confirm: kubectl annotate fencedsequence ' + oldObject.metadata.name + ' fenceline.dev/confirm-delete=' + variables.resource"
      message: "tokens may be reissued without this sequence: set the annotation fenceline.dev/confirm-delete to spec.resource first"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sequences.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: sequences.fenceline.dev
  validationActions:
    - Deny
