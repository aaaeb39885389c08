# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: object-lists.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "Prevents privilege escalation: guarding a Kubernetes object requires permission to update it."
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
  matchConditions:
    - name: kubernetes
      expression: object.?spec.?boundary.?kubernetes.hasValue()
  variables:
    - name: added
      expression: object.spec.boundary.kubernetes.objects.filter(each, oldObject == null || !has(oldObject.spec.boundary.kubernetes) || !(each in oldObject.spec.boundary.kubernetes.objects))
    - name: checks
      expression: "variables.added.map(each, authorizer.group(each.apiVersion.contains('/') ? each.apiVersion.split('/')[0] : '').resource(each.resource).namespace(request.namespace).name(each.name))"
    - name: messages
      expression: "variables.added.map(each, request.userInfo.username + ' may not update ' + each.resource + '/' + each.name + ', which spec.boundary.kubernetes.objects lists: request update permission on that object')"
  validations:
    - expression: size(variables.added) <= 0 || variables.checks[0].check('update').allowed()
      messageExpression: string(variables.messages[0])
      reason: Forbidden
    - expression: size(variables.added) <= 1 || variables.checks[1].check('update').allowed()
      messageExpression: string(variables.messages[1])
      reason: Forbidden
    - expression: size(variables.added) <= 2 || variables.checks[2].check('update').allowed()
      messageExpression: string(variables.messages[2])
      reason: Forbidden
    - expression: size(variables.added) <= 3 || variables.checks[3].check('update').allowed()
      messageExpression: string(variables.messages[3])
      reason: Forbidden
    - expression: size(variables.added) <= 4 || variables.checks[4].check('update').allowed()
      messageExpression: string(variables.messages[4])
      reason: Forbidden
    - expression: size(variables.added) <= 5 || variables.checks[5].check('update').allowed()
      messageExpression: string(variables.messages[5])
      reason: Forbidden
    - expression: size(variables.added) <= 6 || variables.checks[6].check('update').allowed()
      messageExpression: string(variables.messages[6])
      reason: Forbidden
    - expression: size(variables.added) <= 7 || variables.checks[7].check('update').allowed()
      messageExpression: string(variables.messages[7])
      reason: Forbidden
    - expression: size(variables.added) <= 8 || variables.checks[8].check('update').allowed()
      messageExpression: string(variables.messages[8])
      reason: Forbidden
    - expression: size(variables.added) <= 9 || variables.checks[9].check('update').allowed()
      messageExpression: string(variables.messages[9])
      reason: Forbidden
    - expression: size(variables.added) <= 10 || variables.checks[10].check('update').allowed()
      messageExpression: string(variables.messages[10])
      reason: Forbidden
    - expression: size(variables.added) <= 11 || variables.checks[11].check('update').allowed()
      messageExpression: string(variables.messages[11])
      reason: Forbidden
    - expression: size(variables.added) <= 12 || variables.checks[12].check('update').allowed()
      messageExpression: string(variables.messages[12])
      reason: Forbidden
    - expression: size(variables.added) <= 13 || variables.checks[13].check('update').allowed()
      messageExpression: string(variables.messages[13])
      reason: Forbidden
    - expression: size(variables.added) <= 14 || variables.checks[14].check('update').allowed()
      messageExpression: string(variables.messages[14])
      reason: Forbidden
    - expression: size(variables.added) <= 15 || variables.checks[15].check('update').allowed()
      messageExpression: string(variables.messages[15])
      reason: Forbidden
    - expression: size(variables.added) <= 16 || variables.checks[16].check('update').allowed()
      messageExpression: string(variables.messages[16])
      reason: Forbidden
    - expression: size(variables.added) <= 17 || variables.checks[17].check('update').allowed()
      messageExpression: string(variables.messages[17])
      reason: Forbidden
    - expression: size(variables.added) <= 18 || variables.checks[18].check('update').allowed()
      messageExpression: string(variables.messages[18])
      reason: Forbidden
    - expression: size(variables.added) <= 19 || variables.checks[19].check('update').allowed()
      messageExpression: string(variables.messages[19])
      reason: Forbidden
    - expression: size(variables.added) <= 20 || variables.checks[20].check('update').allowed()
      messageExpression: string(variables.messages[20])
      reason: Forbidden
    - expression: size(variables.added) <= 21 || variables.checks[21].check('update').allowed()
      messageExpression: string(variables.messages[21])
      reason: Forbidden
    - expression: size(variables.added) <= 22 || variables.checks[22].check('update').allowed()
      messageExpression: string(variables.messages[22])
      reason: Forbidden
    - expression: size(variables.added) <= 23 || variables.checks[23].check('update').allowed()
      messageExpression: string(variables.messages[23])
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: object-lists.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: object-lists.fenceline.dev
  validationActions:
    - Deny
