# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: guarded-objects.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Changing or deleting an object of a Kubernetes boundary requires the current fencing token. Status, finalizers and garbage collection are exempt.
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - key: fenceline.dev/guarded-uid
          operator: Exists
    resourceRules:
      - apiGroups:
          - "*"
        apiVersions:
          - "*"
        operations:
          - UPDATE
          - DELETE
        resources:
          - "*/*"
  matchConditions:
    - name: guarded
      expression: oldObject != null && oldObject.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == oldObject.metadata.?uid.orValue('-') || object != null && object.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == object.metadata.?uid.orValue('-')
  variables:
    - name: guarded
      expression: oldObject != null && oldObject.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == oldObject.metadata.?uid.orValue('-')
    - name: resource
      expression: request.namespace + '/' + oldObject.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('')
    - name: presented
      expression: request.userInfo.?extra[?'fenceline.dev/token'].orValue([]).filter(each, each.startsWith(variables.resource + ':'))
    - name: current
      expression: size(variables.presented) > 0 && variables.presented.all(each, each == variables.resource + ':' + oldObject.metadata.?labels[?'fenceline.dev/mark'].orValue('').split('.')[1])
    - name: record
      expression: "object == null ? '' : string(object.metadata.?annotations[?'fenceline.dev/unguarded'].orValue(''))"
    - name: unguarding
      expression: variables.guarded && variables.record != '' && !(object != null && object.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == object.metadata.?uid.orValue('-'))
    - name: terminating
      expression: has(oldObject.metadata.deletionTimestamp) || has(namespaceObject.metadata.deletionTimestamp)
    - name: exempt
      expression: "request.userInfo.username in ['system:serviceaccount:kube-system:generic-garbage-collector', 'system:serviceaccount:kube-system:namespace-controller', 'system:kube-controller-manager'] || variables.unguarding || (object == null ? variables.terminating : request.?subResource.orValue('') == 'status' && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences || object.metadata.?annotations == oldObject.metadata.?annotations && dyn(object).all(key, key in ['apiVersion', 'kind', 'metadata', 'status'] || key in dyn(oldObject) && dyn(object)[key] == dyn(oldObject)[key]) && dyn(oldObject).all(key, key in ['apiVersion', 'kind', 'metadata', 'status'] || key in dyn(object)) && object.metadata.?labels.orValue({}).all(key, key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid'] || key in oldObject.metadata.?labels.orValue({}) && object.metadata.?labels.orValue({})[key] == oldObject.metadata.?labels.orValue({})[key]) && oldObject.metadata.?labels.orValue({}).all(key, key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid'] || key in object.metadata.?labels.orValue({})) && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences)"
  validations:
    - expression: "!variables.guarded || variables.current || size(variables.presented) == 0"
      messageExpression: "'stale_fencing_token: the request has ' + variables.presented[0] + ', but the current token is ' + oldObject.metadata.?labels[?'fenceline.dev/mark'].orValue('').split('.')[1] + ': stop, and acquire the resource again'"
      message: "stale_fencing_token: stop, and acquire the resource again"
      reason: Forbidden
    - expression: "!variables.guarded || size(variables.presented) > 0 || variables.exempt"
      messageExpression: "'missing_fencing_token: this object is guarded: run the command with \"fenceline exec --resource ' + variables.resource + '\", or in an emergency run \"' + 'fenceline objects unguard ' + variables.resource + ' --reason ...' + '\"'"
      message: 'missing_fencing_token: run the command with "fenceline exec"'
      reason: Forbidden
    - expression: object == null || object.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('') && object.metadata.?labels[?'fenceline.dev/mark'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/mark'].orValue('') && object.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') || variables.unguarding || request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller'] && object != null && object.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == object.metadata.?uid.orValue('-') && (!variables.guarded || object.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('') && int(object.metadata.?labels[?'fenceline.dev/mark'].orValue('').split('.')[1]) > int(oldObject.metadata.?labels[?'fenceline.dev/mark'].orValue('').split('.')[1]))
      message: 'only Fenceline sets the labels fenceline.dev/guarded-by, fenceline.dev/mark, fenceline.dev/guarded-uid, and the mark only increases: use apply or patch without these labels instead of replace, or remove the guard with "fenceline objects unguard"'
      reason: Forbidden
    - expression: "!variables.unguarding || authorizer.group('fenceline.dev').resource('fencedresources').namespace(request.namespace).name(oldObject.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('')).check('force').allowed()"
      messageExpression: "request.userInfo.username + ' may not remove this guard: it needs the verb force on the FencedResource ' + variables.resource"
      message: removing a guard needs the verb force on its FencedResource
      reason: Forbidden
    - expression: "!variables.unguarding || variables.record.startsWith(request.userInfo.username + ': ') && size(variables.record.trim()) > size(request.userInfo.username) + 2"
      messageExpression: "'set the annotation fenceline.dev/unguarded to \"' + request.userInfo.username + ': REASON\"'"
      message: 'set the annotation fenceline.dev/unguarded to "USER: REASON"'
      reason: Invalid
  auditAnnotations:
    - key: unguarded
      valueExpression: "variables.unguarding ? variables.record : ''"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: guarded-objects.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: guarded-objects.fenceline.dev
  validationActions:
    - Deny
