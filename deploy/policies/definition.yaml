# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: definition.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Deleting a Fenceline CRD deletes all of its objects, so it requires confirmation.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups:
          - apiextensions.k8s.io
        apiVersions:
          - v1
        operations:
          - DELETE
        resources:
          - customresourcedefinitions
  matchConditions:
    - name: ours
      expression: oldObject != null && oldObject.metadata.name.endsWith('.fenceline.dev')
  validations:
    - expression: oldObject.metadata.name != 'fencedresources.fenceline.dev' || oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == 'fencedresources.fenceline.dev'
      message: "deleting this CRD deletes every FencedResource and ends all leases. To confirm: kubectl annotate crd fencedresources.fenceline.dev fenceline.dev/confirm-delete=fencedresources.fenceline.dev"
      reason: Forbidden
    - expression: oldObject.metadata.name != 'fencedsequences.fenceline.dev' || oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == 'fencedsequences.fenceline.dev'
      message: "tokens of every resource may be reissued without their sequences. To confirm: kubectl annotate crd fencedsequences.fenceline.dev fenceline.dev/confirm-delete=fencedsequences.fenceline.dev"
      reason: Forbidden
    - expression: oldObject.metadata.name != 'fencedtasks.fenceline.dev' || oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == 'fencedtasks.fenceline.dev'
      message: "deleting this CRD deletes every FencedTask with its result and checkpoint. To confirm: kubectl annotate crd fencedtasks.fenceline.dev fenceline.dev/confirm-delete=fencedtasks.fenceline.dev"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: definition.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: definition.fenceline.dev
  validationActions:
    - Deny
