# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: status.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Only Fenceline writes the status of its custom resources.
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
          - fencedresources/status
          - fencedsequences/status
          - fencedtasks/status
  variables:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
  validations:
    - expression: variables.ours
      message: "status is written only by Fenceline: change spec instead"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: status.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: status.fenceline.dev
  validationActions:
    - Deny
