# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-fields.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns about a new unknown spec field in a request without strict field validation.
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
          - fencedresources
          - fencedsequences
          - fencedtasks
  variables:
    - name: after
      expression: dyn(object)
    - name: before
      expression: "oldObject == null ? dyn({}) : dyn(oldObject)"
    - name: added
      expression: "request.kind.kind == 'FencedResource' ? variables.after[?'spec'].orValue({}).filter(k, !(k in ['suspend', 'lease', 'tokens', 'boundary', 'keys']) && !(k in variables.before[?'spec'].orValue({}))).map(k, 'spec.' + k) + variables.after[?'spec'][?'lease'].orValue({}).filter(k, !(k in ['durationSeconds', 'renewIntervalSeconds', 'lockDelaySeconds', 'outageToleranceSeconds']) && !(k in variables.before[?'spec'][?'lease'].orValue({}))).map(k, 'spec.lease.' + k) + variables.after[?'spec'][?'tokens'].orValue({}).filter(k, !(k in ['store', 'reserve', 'floor']) && !(k in variables.before[?'spec'][?'tokens'].orValue({}))).map(k, 'spec.tokens.' + k) + variables.after[?'spec'][?'boundary'].orValue({}).filter(k, !(k in ['type', 'advance', 'postgresql', 'gateway', 'kubernetes', 's3']) && !(k in variables.before[?'spec'][?'boundary'].orValue({}))).map(k, 'spec.boundary.' + k) + variables.after[?'spec'][?'boundary'][?'postgresql'].orValue({}).filter(k, !(k in ['secretRef', 'adminSecretRef', 'manage', 'mode', 'transactionRoles', 'connectionTokens', 'roles', 'enforcement', 'tables']) && !(k in variables.before[?'spec'][?'boundary'][?'postgresql'].orValue({}))).map(k, 'spec.boundary.postgresql.' + k) + variables.after[?'spec'][?'boundary'][?'postgresql'][?'secretRef'].orValue({}).filter(k, !(k in ['name', 'key']) && !(k in variables.before[?'spec'][?'boundary'][?'postgresql'][?'secretRef'].orValue({}))).map(k, 'spec.boundary.postgresql.secretRef.' + k) + variables.after[?'spec'][?'boundary'][?'postgresql'][?'adminSecretRef'].orValue({}).filter(k, !(k in ['name', 'key']) && !(k in variables.before[?'spec'][?'boundary'][?'postgresql'][?'adminSecretRef'].orValue({}))).map(k, 'spec.boundary.postgresql.adminSecretRef.' + k) + variables.after[?'spec'][?'boundary'][?'postgresql'][?'tables'].orValue([]).map(item, item.filter(k, !(k in ['schema', 'name', 'keyColumn']) && !(variables.before[?'spec'][?'boundary'][?'postgresql'][?'tables'].orValue([]).exists(old, k in old))).map(k, 'spec.boundary.postgresql.tables.*.' + k).join(', ')).filter(text, text != '') + variables.after[?'spec'][?'boundary'][?'gateway'].orValue({}).filter(k, !(k in ['upstream', 'idempotency', 'profile', 'upstreamHonoursKey', 'rejectedStatuses', 'undecidedStatuses', 'keySalt', 'requestLimitKiB', 'bodyLimitKiB', 'retentionHours']) && !(k in variables.before[?'spec'][?'boundary'][?'gateway'].orValue({}))).map(k, 'spec.boundary.gateway.' + k) + variables.after[?'spec'][?'boundary'][?'kubernetes'].orValue({}).filter(k, !(k in ['objects']) && !(k in variables.before[?'spec'][?'boundary'][?'kubernetes'].orValue({}))).map(k, 'spec.boundary.kubernetes.' + k) + variables.after[?'spec'][?'boundary'][?'kubernetes'][?'objects'].orValue([]).map(item, item.filter(k, !(k in ['apiVersion', 'resource', 'name']) && !(variables.before[?'spec'][?'boundary'][?'kubernetes'][?'objects'].orValue([]).exists(old, k in old))).map(k, 'spec.boundary.kubernetes.objects.*.' + k).join(', ')).filter(text, text != '') + variables.after[?'spec'][?'boundary'][?'s3'].orValue({}).filter(k, !(k in ['endpoint', 'region', 'addressing', 'bucket', 'prefix', 'secretRef', 'workerSecretRef', 'keepPublications']) && !(k in variables.before[?'spec'][?'boundary'][?'s3'].orValue({}))).map(k, 'spec.boundary.s3.' + k) + variables.after[?'spec'][?'boundary'][?'s3'][?'secretRef'].orValue({}).filter(k, !(k in ['name']) && !(k in variables.before[?'spec'][?'boundary'][?'s3'][?'secretRef'].orValue({}))).map(k, 'spec.boundary.s3.secretRef.' + k) + variables.after[?'spec'][?'boundary'][?'s3'][?'workerSecretRef'].orValue({}).filter(k, !(k in ['name']) && !(k in variables.before[?'spec'][?'boundary'][?'s3'][?'workerSecretRef'].orValue({}))).map(k, 'spec.boundary.s3.workerSecretRef.' + k) + variables.after[?'spec'][?'keys'].orValue({}).filter(k, !(k in ['maxLive', 'idleSeconds']) && !(k in variables.before[?'spec'][?'keys'].orValue({}))).map(k, 'spec.keys.' + k) : request.kind.kind == 'FencedSequence' ? variables.after[?'spec'].orValue({}).filter(k, !(k in ['resource']) && !(k in variables.before[?'spec'].orValue({}))).map(k, 'spec.' + k) : request.kind.kind == 'FencedTask' ? variables.after[?'spec'].orValue({}).filter(k, !(k in ['resource', 'key', 'jobTemplate', 'maxAttempts', 'maxAttemptsWithoutProgress', 'backoffSeconds', 'maxBackoffSeconds', 'onInterruptedExit', 'activeDeadlineSeconds', 'progressDeadlineSeconds', 'resume', 'ttlSecondsAfterFinished', 'suspend']) && !(k in variables.before[?'spec'].orValue({}))).map(k, 'spec.' + k) : []"
  validations:
    - expression: size(variables.added) == 0 || request.options.?fieldValidation.orValue('Warn') == 'Ignore' || request.options.?fieldValidation.orValue('Warn') == 'Strict' || dyn(object).metadata.?managedFields.orValue([]).exists(m, m.operation == 'Apply' && m.?manager == request.options.?fieldManager)
      messageExpression: "'unknown field ' + variables.added[0] + ': correct its name, or remove it'"
      message: "the spec has an unknown field: correct its name, or remove it"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: warn-fields.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: warn-fields.fenceline.dev
  validationActions:
    - Warn
