# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Only Fenceline writes the Leases of fenced resources. They are created empty and their token never decreases. Deleting one is allowed and only leaves a gap in the tokens.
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
  matchConditions:
    - name: not-routine
      expression: "!((request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']) && oldObject != null && object.metadata.?labels[?'fenceline.dev/resource'].orValue('') != '' && object.metadata.?labels[?'fenceline.dev/resource'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/resource'].orValue('') && object.metadata.?annotations[?'fenceline.dev/credit-uid'] == oldObject.metadata.?annotations[?'fenceline.dev/credit-uid'] && object.metadata.?annotations[?'fenceline.dev/token-ceiling'].orValue('').matches('^[1-9][0-9]{0,17}$') && object.metadata.?annotations[?'fenceline.dev/token'].orValue('').matches('^[1-9][0-9]{0,17}$') && (object.metadata.?annotations[?'fenceline.dev/token'].orValue('') == oldObject.metadata.?annotations[?'fenceline.dev/token'].orValue('') || string(int(object.metadata.?annotations[?'fenceline.dev/token'].orValue('')) - 1) == oldObject.metadata.?annotations[?'fenceline.dev/token'].orValue('')))"
  variables:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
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
      messageExpression: "'Leases with the label fenceline.dev/resource are written only by Fenceline: force-release the resource with \"fenceline release ' + object.metadata.namespace + '/' + object.metadata.?annotations[?'fenceline.dev/resource'].orValue('') + ' --force --reason ...\"'"
      message: 'Leases with the label fenceline.dev/resource are written only by Fenceline: force-release the resource with "fenceline release --force"'
      reason: Forbidden
    - expression: variables.wellFormed
      message: fenceline.dev/token and fenceline.dev/token-ceiling must be decimal strings from 0 to 9223372036854775807 without sign or leading zero
      reason: Invalid
    - expression: variables.fenced || object.?spec.?holderIdentity.orValue('') == '' && variables.token == ''
      message: "a Lease of a fenced resource starts without a holder and without a token: create it empty, then acquire"
      reason: Invalid
    - expression: oldObject == null || variables.fenced || oldObject.?spec.?holderIdentity.orValue('') == ''
      message: "a Lease that has a holder cannot be adopted: wait until it is free, or delete it"
      reason: Invalid
    - expression: object.metadata.?labels[?'fenceline.dev/resource'].orValue('') != '' && (!variables.fenced || object.metadata.?labels[?'fenceline.dev/resource'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/resource'].orValue(''))
      message: "the label fenceline.dev/resource is immutable: delete the Lease instead"
      reason: Invalid
    - expression: "!variables.credited || object.metadata.?annotations[?'fenceline.dev/credit-uid'].orValue('') == oldObject.metadata.?annotations[?'fenceline.dev/credit-uid'].orValue('')"
      message: "fenceline.dev/credit-uid is immutable: it binds the reserved token range to this Lease"
      reason: Invalid
    - expression: "!variables.credited || !variables.wellFormed || int('0' + variables.token) >= int('0' + variables.oldToken)"
      messageExpression: "'fenceline.dev/token cannot decrease from ' + variables.oldToken + ' to ' + (variables.token == '' ? 'nothing' : variables.token) + ': tokens must keep increasing'"
      message: "fenceline.dev/token cannot decrease: tokens must keep increasing"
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
