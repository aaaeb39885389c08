# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "Leases of fenced resources are written by Fenceline alone, made empty, and never go back to a lower token. Anyone with the right may delete them: that costs a gap in the tokens and nothing else."
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - key: fenceline.dev/resource
          operator: Exists
    resourceRules:
      - apiGroups:
          - coordination.k8s.io
        apiVersions:
          - v1
        operations:
          - CREATE
          - UPDATE
        resources:
          - leases
  variables:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller']
    - name: harmless
      expression: oldObject != null && object.?spec == oldObject.?spec && object.metadata.?labels == oldObject.metadata.?labels && object.metadata.?annotations == oldObject.metadata.?annotations && (has(oldObject.metadata.deletionTimestamp) || object.metadata.?finalizers == oldObject.metadata.?finalizers && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences)
    - name: fenced
      expression: oldObject != null && oldObject.metadata.?labels[?'fenceline.dev/resource'].orValue('') != ''
    - name: token
      expression: object.metadata.?annotations[?'fenceline.dev/token'].orValue('')
    - name: ceiling
      expression: object.metadata.?annotations[?'fenceline.dev/token-ceiling'].orValue('')
    - name: oldToken
      expression: "oldObject == null ? '' : oldObject.metadata.?annotations[?'fenceline.dev/token'].orValue('')"
    - name: credited
      expression: variables.fenced && oldObject.metadata.?annotations[?'fenceline.dev/credit-uid'].orValue('') == string(oldObject.metadata.uid)
    - name: wellFormed
      expression: (variables.token == '' || variables.token.matches('^(0|[1-9][0-9]{0,18})$') && (size(variables.token) < 19 || variables.token <= '9223372036854775807')) && (variables.ceiling == '' || variables.ceiling.matches('^(0|[1-9][0-9]{0,18})$') && (size(variables.ceiling) < 19 || variables.ceiling <= '9223372036854775807'))
  validations:
    - expression: variables.ours || variables.harmless
      messageExpression: "'Leases with the label fenceline.dev/resource are written by Fenceline alone: take the resource away with \"fenceline release ' + object.metadata.namespace + '/' + object.metadata.?annotations[?'fenceline.dev/resource'].orValue('') + ' --force --reason ...\"'"
      message: 'Leases with the label fenceline.dev/resource are written by Fenceline alone: take the resource away with "fenceline release --force"'
      reason: Forbidden
    - expression: variables.wellFormed
      message: fenceline.dev/token and fenceline.dev/token-ceiling must be decimal strings from 0 to 9223372036854775807 without sign or leading zero
      reason: Invalid
    - expression: variables.fenced || object.?spec.?holderIdentity.orValue('') == '' && variables.token == ''
      message: "a Lease of a fenced resource starts without a holder and without a token: make it empty, then acquire"
      reason: Invalid
    - expression: oldObject == null || variables.fenced || oldObject.?spec.?holderIdentity.orValue('') == ''
      message: "a Lease that somebody holds is not taken over: wait until it is free, or delete it"
      reason: Invalid
    - expression: object.metadata.?labels[?'fenceline.dev/resource'].orValue('') != '' && (!variables.fenced || object.metadata.?labels[?'fenceline.dev/resource'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/resource'].orValue(''))
      message: "the label fenceline.dev/resource stays as it is: delete the Lease instead"
      reason: Invalid
    - expression: "!variables.credited || object.metadata.?annotations[?'fenceline.dev/credit-uid'].orValue('') == oldObject.metadata.?annotations[?'fenceline.dev/credit-uid'].orValue('')"
      message: "fenceline.dev/credit-uid stays as it is: it says that the tokens beside it are this Lease's own"
      reason: Invalid
    - expression: "!variables.credited || !variables.wellFormed || int('0' + variables.token) >= int('0' + variables.oldToken)"
      messageExpression: "'fenceline.dev/token may not fall from ' + variables.oldToken + ' to ' + (variables.token == '' ? 'nothing' : variables.token) + ': tokens never go back'"
      message: "fenceline.dev/token may not fall: tokens never go back"
      reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: leases.fenceline.dev
  validationActions:
    - Deny
