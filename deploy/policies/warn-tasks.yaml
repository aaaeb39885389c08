# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns about a FencedTask that could record interrupted work as successful, or that a deployment tool would misread.
spec:
  failurePolicy: Ignore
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
          - fencedtasks
  validations:
    - expression: has(object.spec.onInterruptedExit) || oldObject != null && object.spec == oldObject.spec
      message: "spec.onInterruptedExit is not set: if the application exits 0 after an eviction, the task succeeds even though its work may be unfinished. Set it to Succeed, Retry or Reconcile"
    - expression: "!has(object.spec.jobTemplate) || object.metadata.?annotations[?'helm.sh/hook'].orValue('') == '' || oldObject != null"
      message: "Helm waits only for hooks that are Jobs or Pods, so a failure of this FencedTask does not stop a Helm release: run the work in a hook Job (see fenceline docs guides/gitops#hooks)"
    - expression: "!has(object.spec.ttlSecondsAfterFinished) || !(object.metadata.?annotations.orValue({}).all(key, !key.endsWith('/hook')) && (object.metadata.?annotations[?'meta.helm.sh/release-name'].orValue('') != '' || object.metadata.?annotations[?'argocd.argoproj.io/tracking-id'].orValue('') != '' || object.metadata.?labels[?'kustomize.toolkit.fluxcd.io/name'].hasValue())) || oldObject != null && object.spec == oldObject.spec"
      message: "spec.ttlSecondsAfterFinished deletes this FencedTask: Helm, Flux or Argo CD can then time out waiting for it, or create it again and repeat its work. Remove the field"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: warn-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: warn-tasks.fenceline.dev
  validationActions:
    - Warn
