# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: added-keys.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Allows spec.keys of a resource and spec.key of a task to be added only if an older CRD pruned them.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups:
          - fenceline.dev
        apiVersions:
          - v1alpha1
        operations:
          - UPDATE
        resources:
          - fencedresources
          - fencedtasks
  variables:
    - name: isTask
      expression: request.kind.kind == 'FencedTask'
  validations:
    - expression: variables.isTask || !('keys' in dyn(object).spec) || 'keys' in dyn(oldObject).spec || dyn(oldObject).metadata.?managedFields.orValue([]).exists(m, m[?'fieldsV1'][?'f:spec'][?'f:keys'].hasValue())
      message: "spec.keys cannot be added or removed: stop the holders, delete the FencedResource and create it again"
      reason: Invalid
    - expression: variables.isTask || !('keys' in dyn(object).spec) || 'keys' in dyn(oldObject).spec || dyn(oldObject).?status.?holder.?display.orValue('(expired)').endsWith('(expired)')
      message: "spec.keys cannot be restored while the resource is held as a single lock: stop the holder, then apply the manifest again"
      reason: Invalid
    - expression: "!variables.isTask || !('key' in dyn(object).spec) || 'key' in dyn(oldObject).spec || dyn(oldObject).metadata.?managedFields.orValue([]).exists(m, m[?'fieldsV1'][?'f:spec'][?'f:key'].hasValue())"
      message: "spec.key cannot be changed: create a new FencedTask for another key"
      reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: added-keys.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: added-keys.fenceline.dev
  validationActions:
    - Deny
