{{- if .Values.guardedKinds }}
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-marks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's permission to patch guarded kinds covers only the guard labels, and dry runs for its probe.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      {{- $all := list }}
      {{- range .Values.guardedKinds }}{{ $all = concat $all . }}{{ end }}
      {{- range uniq $all }}
      - apiGroups: [{{ splitList "." . | rest | join "." | quote }}]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [{{ splitList "." . | first | quote }}]
      {{- end }}
  matchConditions:
    - name: ours
      expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller'
    - name: not-certificates
      expression: request.namespace != '{{ .Release.Namespace }}' && !(request.resource.resource == 'configmaps' && request.name == 'fenceline-ca')
  validations:
    - expression: request.dryRun || object.metadata.?annotations == oldObject.metadata.?annotations && object.metadata.?finalizers == oldObject.metadata.?finalizers && dyn(object).?status == dyn(oldObject).?status && dyn(object).all(key, key in ['apiVersion', 'kind', 'metadata', 'status'] || key in dyn(oldObject) && dyn(object)[key] == dyn(oldObject)[key]) && dyn(oldObject).all(key, key in ['apiVersion', 'kind', 'metadata', 'status'] || key in dyn(object)) && object.metadata.?labels.orValue({}).all(key, key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid'] || key in oldObject.metadata.?labels.orValue({}) && object.metadata.?labels.orValue({})[key] == oldObject.metadata.?labels.orValue({})[key]) && oldObject.metadata.?labels.orValue({}).all(key, key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid'] || key in object.metadata.?labels.orValue({})) && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
      message: "Fenceline changes only the guard labels of this kind: check for a mutating webhook that changes other fields"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-marks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-marks.fenceline.dev
  validationActions:
    - Deny
{{- end }}
