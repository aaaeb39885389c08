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
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's own accounts write no Lease but those of fenced resources and the one by which a leader is elected.
spec:
  failurePolicy: Fail
  matchConstraints:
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
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller']
  validations:
    - expression: object.metadata.?labels[?'fenceline.dev/resource'].hasValue() || object.metadata.namespace == '{{ .Release.Namespace }}' && object.metadata.name == 'controller.fenceline.dev'
      message: Fenceline writes only Leases with the label fenceline.dev/resource, and controller.fenceline.dev in {{ .Release.Namespace }}
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-leases.fenceline.dev
  validationActions:
    - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: status.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: What was seen is written by Fenceline alone.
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
      expression: request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller']
  validations:
    - expression: variables.ours
      message: "status is written by Fenceline alone: change spec instead"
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
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sequence-copies.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: What was written for another sequence, as in a backup put back, is not passed off as this one's own.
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
          - fencedsequences/status
  validations:
    - expression: "!has(object.status) || object.status.uid == string(object.metadata.uid)"
      message: status.uid must be the object's own metadata.uid
      reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sequence-copies.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: sequence-copies.fenceline.dev
  validationActions:
    - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sequences.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Sequences are made by Fenceline alone. Deleting one lets tokens go back, so it takes a confirmation, from ourselves too.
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
          - DELETE
        resources:
          - fencedsequences
  variables:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller']
    - name: resource
      expression: "oldObject == null ? '' : string(oldObject.spec.resource)"
  validations:
    - expression: oldObject != null || variables.ours
      message: "sequences are made by Fenceline alone: make a FencedResource instead"
      reason: Forbidden
    - expression: oldObject == null || authorizer.group('fenceline.dev').resource('fencedresources').namespace(variables.resource.split('/')[0]).name(variables.resource.split('/')[1]).check('force').allowed()
      messageExpression: "request.userInfo.username + ' may not delete the sequence of ' + variables.resource + ': it needs the verb force on this FencedResource'"
      message: deleting a sequence needs the verb force on its FencedResource
      reason: Forbidden
    - expression: oldObject == null || oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == variables.resource
      messageExpression: "'tokens of ' + variables.resource + ' may go back without this sequence. If that is wanted: kubectl annotate fencedsequence ' + oldObject.metadata.name + ' fenceline.dev/confirm-delete=' + variables.resource"
      message: "tokens may go back without this sequence: set the annotation fenceline.dev/confirm-delete to spec.resource first"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sequences.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: sequences.fenceline.dev
  validationActions:
    - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: definition.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Deleting the kind FencedSequence deletes every sequence and asks nobody, so it takes a confirmation too.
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
    - name: sequences
      expression: oldObject != null && oldObject.metadata.name == 'fencedsequences.fenceline.dev'
  validations:
    - expression: oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == oldObject.metadata.name
      message: "tokens of every resource may go back without their sequences. If that is wanted: kubectl annotate crd fencedsequences.fenceline.dev fenceline.dev/confirm-delete=fencedsequences.fenceline.dev"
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
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: resources.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "A FencedResource lends nobody more than he has: whoever names a Secret must be allowed to read it, and a large jump of the floor takes the verb force."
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
  variables:
    - name: oldFloor
      expression: "oldObject == null ? 0 : int(oldObject.spec.tokens.floor)"
  validations:
    - expression: "!object.?spec.?boundary.?postgresql.?secretRef.hasValue() || oldObject != null && has(oldObject.spec.boundary.postgresql) && object.spec.boundary.postgresql == oldObject.spec.boundary.postgresql || authorizer.group('').resource('secrets').namespace(object.metadata.namespace).name(object.spec.boundary.postgresql.secretRef.name).check('get').allowed()"
      messageExpression: "request.userInfo.username + ' may not get the Secret ' + object.metadata.namespace + '/' + object.spec.boundary.postgresql.secretRef.name + ', which spec.boundary.postgresql.secretRef references: request get permission on that Secret'"
      message: referencing a Secret in spec.boundary.postgresql.secretRef requires get permission on that Secret
      reason: Forbidden
    - expression: "!object.?spec.?boundary.?postgresql.?adminSecretRef.hasValue() || oldObject != null && has(oldObject.spec.boundary.postgresql) && object.spec.boundary.postgresql == oldObject.spec.boundary.postgresql || authorizer.group('').resource('secrets').namespace(object.metadata.namespace).name(object.spec.boundary.postgresql.adminSecretRef.name).check('get').allowed()"
      messageExpression: "request.userInfo.username + ' may not get the Secret ' + object.metadata.namespace + '/' + object.spec.boundary.postgresql.adminSecretRef.name + ', which spec.boundary.postgresql.adminSecretRef references: request get permission on that Secret'"
      message: referencing a Secret in spec.boundary.postgresql.adminSecretRef requires get permission on that Secret
      reason: Forbidden
    - expression: int(object.spec.tokens.floor) - variables.oldFloor <= 4294967296 || authorizer.group('fenceline.dev').resource('fencedresources').namespace(object.metadata.namespace).name(object.metadata.name).check('force').allowed()
      messageExpression: "'raising spec.tokens.floor to ' + object.spec.tokens.floor + ' burns more than 2^32 tokens: it needs the verb force on this FencedResource, which ' + request.userInfo.username + ' has not'"
      message: raising spec.tokens.floor by more than 2^32 needs the verb force on this FencedResource
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: resources.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: resources.fenceline.dev
  validationActions:
    - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "A FencedTask lends nobody more than he has: Fenceline makes its Jobs, so whoever says what they run must be allowed to create Jobs there."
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
          - fencedtasks
  validations:
    - expression: "!has(object.spec.jobTemplate) || oldObject != null && has(oldObject.spec.jobTemplate) && object.spec.jobTemplate == oldObject.spec.jobTemplate || authorizer.group('batch').resource('jobs').namespace(object.metadata.namespace).check('create').allowed()"
      messageExpression: "request.userInfo.username + ' may not create Jobs in ' + object.metadata.namespace + ', so he may not say in spec.jobTemplate what they run: ask for the right to create them'"
      message: whoever sets spec.jobTemplate must be allowed to create Jobs in its namespace
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: tasks.fenceline.dev
  validationActions:
    - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-jobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's own accounts make Jobs for FencedTasks, and change none but those of a task.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups:
          - batch
        apiVersions:
          - v1
        operations:
          - CREATE
          - UPDATE
        resources:
          - jobs
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:fenceline-controller']
  validations:
    - expression: object.metadata.?labels[?'fenceline.dev/task'].hasValue() && (oldObject != null || object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'FencedTask'))
      message: Fenceline makes Jobs that belong to a FencedTask, and changes only Jobs with the label fenceline.dev/task
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-jobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-jobs.fenceline.dev
  validationActions:
    - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: pods.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: A pod that asks for Fenceline never runs without its agent, whether the webhook is away, ignored or deleted; and what it asked for stays as it was.
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - key: fenceline.dev/inject
          operator: Exists
    resourceRules:
      - apiGroups:
          - ""
        apiVersions:
          - v1
        operations:
          - CREATE
          - UPDATE
        resources:
          - pods
  variables:
    - name: inject
      expression: object.metadata.?labels[?'fenceline.dev/inject'].orValue('')
    - name: agents
      expression: object.spec.?initContainers.orValue([]).filter(c, c.name == 'fenceline-agent')
  validations:
    - expression: oldObject != null || variables.inject in ['true', 'false']
      message: the label fenceline.dev/inject must be "true" or "false"
      reason: Invalid
    - expression: oldObject != null || variables.inject != 'true' || size(variables.agents) == 1
      message: "this pod asks for Fenceline (label fenceline.dev/inject) and got no agent: the webhook inject.fenceline.dev is not there, is ignored, or does not serve this namespace"
      reason: Forbidden
    - expression: oldObject != null || variables.inject != 'true' || variables.agents.all(c, (c.image.startsWith('{{ .Values.image.repository }}:') || c.image.startsWith('{{ .Values.image.repository }}@')) && !has(c.command) && c.?args.orValue([]) == ['agent'] && c.?restartPolicy.orValue('') == 'Always' && !has(c.lifecycle) && c.?ports.orValue([]).all(p, string(p.containerPort) == '7474') && has(c.startupProbe) && has(c.startupProbe.httpGet) && string(c.startupProbe.httpGet.port) == '7474')
      message: "the container fenceline-agent is not the one that Fenceline injects (image of {{ .Values.image.repository }}, its arguments, port and probe): remove it from the pod, and let the webhook add it"
      reason: Forbidden
    - expression: oldObject == null || variables.inject != 'true' || variables.agents.all(c, (c.image.startsWith('{{ .Values.image.repository }}:') || c.image.startsWith('{{ .Values.image.repository }}@')) || oldObject.spec.?initContainers.orValue([]).exists(o, o.name == c.name && o.image == c.image))
      message: "the container fenceline-agent keeps an image of {{ .Values.image.repository }}: name the containers that get another one"
      reason: Forbidden
    - expression: oldObject == null || object.metadata.?labels[?'fenceline.dev/inject'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/inject'].orValue('')
      message: "the label fenceline.dev/inject of a pod stays as it is: make a new pod"
      reason: Invalid
    - expression: oldObject == null || object.metadata.?labels[?'fenceline.dev/task'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/task'].orValue('')
      message: "the label fenceline.dev/task of a pod stays as it is: its agent has read it. Make a new pod"
      reason: Invalid
    - expression: oldObject == null || ['fenceline.dev/resources', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'].all(key, object.metadata.?annotations[?key].orValue('') == oldObject.metadata.?annotations[?key].orValue(''))
      message: "the annotations fenceline.dev/… of a pod stay as they are: its agent has read them. Make a new pod"
      reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: pods.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: pods.fenceline.dev
  validationActions:
    - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-jobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns whoever applies jobs of which the pods ask for Fenceline and would not do what is hoped for.
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups:
          - batch
        apiVersions:
          - v1
        operations:
          - CREATE
          - UPDATE
        resources:
          - jobs
  matchConditions:
    - name: asks
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/'))) ? '-' : 'false') != 'false'"
    - name: person
      expression: "!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')"
  variables:
    - name: template
      expression: object.spec.template
    - name: inject
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/'))) ? '-' : 'false')"
    - name: resources
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/resources'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: wait
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block')
    - name: task
      expression: variables.template.?metadata.?labels[?'fenceline.dev/task'].orValue('')
    - name: covered
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/containers'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
  validations:
    - expression: variables.inject != '-'
      message: 'its pods run without a token: what is said of fenceline.dev counts only with the label fenceline.dev/inject: "true" on the pod template'
    - expression: variables.inject in ['true', '-']
      message: 'its pods will be refused: the label fenceline.dev/inject of the pod template must be "true" or "false"'
    - expression: size(variables.resources) > 0
      message: "its pods ask for Fenceline and will be refused: name the resources in the annotation fenceline.dev/resources of the pod template"
    - expression: size(variables.resources) <= 8 && variables.resources.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
      message: "its pods will be refused: fenceline.dev/resources of the pod template is not understood: give 1 to 8 names of FencedResources, comma-separated"
    - expression: variables.template.?metadata.?annotations.orValue({}).all(key, !key.startsWith('fenceline.dev/') || key in ['fenceline.dev/resources', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'])
      message: "its pods will be refused: an annotation fenceline.dev/… of the pod template is not known, is it misspelt?"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('Terminate') in ['Terminate', 'Report']
      message: "its pods will be refused: fenceline.dev/on-loss of the pod template is not understood: give Terminate or Report"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block') in ['Block', 'Fail', 'Start', 'Skip']
      message: "its pods will be refused: fenceline.dev/wait of the pod template is not understood: give Block or Fail or Start or Skip"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1')) <= 604800
      message: "its pods will be refused: fenceline.dev/wait-timeout of the pod template is not understood: give whole seconds from 1 to 604800"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('') == '' || variables.wait == 'Block'
      message: "its pods will be refused: fenceline.dev/wait-timeout goes with fenceline.dev/wait: Block: remove one of them"
    - expression: "!('fenceline.dev/containers' in variables.template.?metadata.?annotations.orValue({})) || size(variables.covered) > 0 && variables.covered.all(name, variables.template.spec.containers.exists(c, c.name == name))"
      message: "its pods will be refused: fenceline.dev/containers of the pod template names a container that is not there, or none: correct it, or remove it"
    - expression: variables.wait != 'Skip' || variables.template.spec.?restartPolicy.orValue('Always') != 'Always' && variables.template.spec.containers.all(c, has(c.command)) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || c.?restartPolicy.orValue('') == 'Always')
      message: "its pods will be refused: fenceline.dev/wait: Skip holds back the command of each container: name it in each, and set restartPolicy to Never"
    - expression: variables.task == '' || variables.task.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && size(variables.task) <= 52 && size(variables.resources) == 1 && variables.wait != 'Start'
      message: "its pods will be refused: the label fenceline.dev/task of the pod template names a FencedTask, and goes with the one resource of the task and another fenceline.dev/wait than Start"
    - expression: object.metadata.?labels[?'fenceline.dev/task'].orValue('') in ['', variables.task]
      message: "its pods are no attempts at the FencedTask that its own label fenceline.dev/task names: put the label on the pod template"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m').matches('^(?:(\\d{1,4})m|(\\d(?:\\.\\d{1,3})?))$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('10m')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('1000m')) <= 0
      message: "its pods will be refused: fenceline.dev/agent-cpu of the pod template is not understood: give 10m to 1000m"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi').matches('^(\\d{1,3})Mi$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('48Mi')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('512Mi')) <= 0
      message: "its pods will be refused: fenceline.dev/agent-memory of the pod template is not understood: give 48Mi to 512Mi"
    - expression: "!variables.template.spec.?hostNetwork.orValue(false)"
      message: "its pods will be refused: on the host's network the ports of two agents would meet. Remove hostNetwork"
    - expression: "!(variables.template.spec.?os.?name.orValue('') == 'windows' || variables.template.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') == 'windows')"
      message: "its pods will be refused: the agent runs on Linux. Remove the label fenceline.dev/inject"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('') == 'Report' || variables.template.spec.containers.all(c, !has(c.livenessProbe) || size(variables.covered) > 0 && !(c.name in variables.covered))
      message: "a container with a livenessProbe of its own keeps it and is not stopped when its right is lost: let it watch its state, or remove the probe"
    - expression: object.spec.?podReplacementPolicy.orValue('') == 'Failed'
      message: "a replacement would start, and wait, while the old pod is still ending: set podReplacementPolicy to Failed"
    - expression: variables.template.spec.?restartPolicy.orValue('') == 'Never'
      message: "a container that is restarted in place waits for no right: set restartPolicy to Never, so that each attempt is a pod of its own"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: warn-jobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: warn-jobs.fenceline.dev
  validationActions:
    - Warn
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-cronjobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns whoever applies cronjobs of which the pods ask for Fenceline and would not do what is hoped for.
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups:
          - batch
        apiVersions:
          - v1
        operations:
          - CREATE
          - UPDATE
        resources:
          - cronjobs
  matchConditions:
    - name: asks
      expression: "object.spec.jobTemplate.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.jobTemplate.spec.template.?metadata.?labels, object.spec.jobTemplate.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/'))) ? '-' : 'false') != 'false'"
    - name: person
      expression: "!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')"
  variables:
    - name: template
      expression: object.spec.jobTemplate.spec.template
    - name: inject
      expression: "object.spec.jobTemplate.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.jobTemplate.spec.template.?metadata.?labels, object.spec.jobTemplate.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/'))) ? '-' : 'false')"
    - name: resources
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/resources'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: wait
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block')
    - name: task
      expression: variables.template.?metadata.?labels[?'fenceline.dev/task'].orValue('')
    - name: covered
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/containers'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
  validations:
    - expression: variables.inject != '-'
      message: 'its pods run without a token: what is said of fenceline.dev counts only with the label fenceline.dev/inject: "true" on the pod template'
    - expression: variables.inject in ['true', '-']
      message: 'its pods will be refused: the label fenceline.dev/inject of the pod template must be "true" or "false"'
    - expression: size(variables.resources) > 0
      message: "its pods ask for Fenceline and will be refused: name the resources in the annotation fenceline.dev/resources of the pod template"
    - expression: size(variables.resources) <= 8 && variables.resources.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
      message: "its pods will be refused: fenceline.dev/resources of the pod template is not understood: give 1 to 8 names of FencedResources, comma-separated"
    - expression: variables.template.?metadata.?annotations.orValue({}).all(key, !key.startsWith('fenceline.dev/') || key in ['fenceline.dev/resources', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'])
      message: "its pods will be refused: an annotation fenceline.dev/… of the pod template is not known, is it misspelt?"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('Terminate') in ['Terminate', 'Report']
      message: "its pods will be refused: fenceline.dev/on-loss of the pod template is not understood: give Terminate or Report"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block') in ['Block', 'Fail', 'Start', 'Skip']
      message: "its pods will be refused: fenceline.dev/wait of the pod template is not understood: give Block or Fail or Start or Skip"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1')) <= 604800
      message: "its pods will be refused: fenceline.dev/wait-timeout of the pod template is not understood: give whole seconds from 1 to 604800"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('') == '' || variables.wait == 'Block'
      message: "its pods will be refused: fenceline.dev/wait-timeout goes with fenceline.dev/wait: Block: remove one of them"
    - expression: "!('fenceline.dev/containers' in variables.template.?metadata.?annotations.orValue({})) || size(variables.covered) > 0 && variables.covered.all(name, variables.template.spec.containers.exists(c, c.name == name))"
      message: "its pods will be refused: fenceline.dev/containers of the pod template names a container that is not there, or none: correct it, or remove it"
    - expression: variables.wait != 'Skip' || variables.template.spec.?restartPolicy.orValue('Always') != 'Always' && variables.template.spec.containers.all(c, has(c.command)) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || c.?restartPolicy.orValue('') == 'Always')
      message: "its pods will be refused: fenceline.dev/wait: Skip holds back the command of each container: name it in each, and set restartPolicy to Never"
    - expression: variables.task == '' || variables.task.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && size(variables.task) <= 52 && size(variables.resources) == 1 && variables.wait != 'Start'
      message: "its pods will be refused: the label fenceline.dev/task of the pod template names a FencedTask, and goes with the one resource of the task and another fenceline.dev/wait than Start"
    - expression: object.metadata.?labels[?'fenceline.dev/task'].orValue('') in ['', variables.task]
      message: "its pods are no attempts at the FencedTask that its own label fenceline.dev/task names: put the label on the pod template"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m').matches('^(?:(\\d{1,4})m|(\\d(?:\\.\\d{1,3})?))$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('10m')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('1000m')) <= 0
      message: "its pods will be refused: fenceline.dev/agent-cpu of the pod template is not understood: give 10m to 1000m"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi').matches('^(\\d{1,3})Mi$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('48Mi')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('512Mi')) <= 0
      message: "its pods will be refused: fenceline.dev/agent-memory of the pod template is not understood: give 48Mi to 512Mi"
    - expression: "!variables.template.spec.?hostNetwork.orValue(false)"
      message: "its pods will be refused: on the host's network the ports of two agents would meet. Remove hostNetwork"
    - expression: "!(variables.template.spec.?os.?name.orValue('') == 'windows' || variables.template.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') == 'windows')"
      message: "its pods will be refused: the agent runs on Linux. Remove the label fenceline.dev/inject"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('') == 'Report' || variables.template.spec.containers.all(c, !has(c.livenessProbe) || size(variables.covered) > 0 && !(c.name in variables.covered))
      message: "a container with a livenessProbe of its own keeps it and is not stopped when its right is lost: let it watch its state, or remove the probe"
    - expression: object.spec.jobTemplate.spec.?podReplacementPolicy.orValue('') == 'Failed'
      message: "a replacement would start, and wait, while the old pod is still ending: set podReplacementPolicy to Failed"
    - expression: variables.template.spec.?restartPolicy.orValue('') == 'Never'
      message: "a container that is restarted in place waits for no right: set restartPolicy to Never, so that each attempt is a pod of its own"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: warn-cronjobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: warn-cronjobs.fenceline.dev
  validationActions:
    - Warn
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-deployments.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns whoever applies deployments of which the pods ask for Fenceline and would not do what is hoped for.
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups:
          - apps
        apiVersions:
          - v1
        operations:
          - CREATE
          - UPDATE
        resources:
          - deployments
  matchConditions:
    - name: asks
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/'))) ? '-' : 'false') != 'false'"
    - name: person
      expression: "!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')"
  variables:
    - name: template
      expression: object.spec.template
    - name: inject
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/'))) ? '-' : 'false')"
    - name: resources
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/resources'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: wait
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block')
    - name: task
      expression: variables.template.?metadata.?labels[?'fenceline.dev/task'].orValue('')
    - name: covered
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/containers'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
  validations:
    - expression: variables.inject != '-'
      message: 'its pods run without a token: what is said of fenceline.dev counts only with the label fenceline.dev/inject: "true" on the pod template'
    - expression: variables.inject in ['true', '-']
      message: 'its pods will be refused: the label fenceline.dev/inject of the pod template must be "true" or "false"'
    - expression: size(variables.resources) > 0
      message: "its pods ask for Fenceline and will be refused: name the resources in the annotation fenceline.dev/resources of the pod template"
    - expression: size(variables.resources) <= 8 && variables.resources.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
      message: "its pods will be refused: fenceline.dev/resources of the pod template is not understood: give 1 to 8 names of FencedResources, comma-separated"
    - expression: variables.template.?metadata.?annotations.orValue({}).all(key, !key.startsWith('fenceline.dev/') || key in ['fenceline.dev/resources', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'])
      message: "its pods will be refused: an annotation fenceline.dev/… of the pod template is not known, is it misspelt?"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('Terminate') in ['Terminate', 'Report']
      message: "its pods will be refused: fenceline.dev/on-loss of the pod template is not understood: give Terminate or Report"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block') in ['Block', 'Fail', 'Start', 'Skip']
      message: "its pods will be refused: fenceline.dev/wait of the pod template is not understood: give Block or Fail or Start or Skip"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1')) <= 604800
      message: "its pods will be refused: fenceline.dev/wait-timeout of the pod template is not understood: give whole seconds from 1 to 604800"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('') == '' || variables.wait == 'Block'
      message: "its pods will be refused: fenceline.dev/wait-timeout goes with fenceline.dev/wait: Block: remove one of them"
    - expression: "!('fenceline.dev/containers' in variables.template.?metadata.?annotations.orValue({})) || size(variables.covered) > 0 && variables.covered.all(name, variables.template.spec.containers.exists(c, c.name == name))"
      message: "its pods will be refused: fenceline.dev/containers of the pod template names a container that is not there, or none: correct it, or remove it"
    - expression: variables.wait != 'Skip' || variables.template.spec.?restartPolicy.orValue('Always') != 'Always' && variables.template.spec.containers.all(c, has(c.command)) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || c.?restartPolicy.orValue('') == 'Always')
      message: "its pods will be refused: fenceline.dev/wait: Skip holds back the command of each container: name it in each, and set restartPolicy to Never"
    - expression: variables.task == '' || variables.task.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && size(variables.task) <= 52 && size(variables.resources) == 1 && variables.wait != 'Start'
      message: "its pods will be refused: the label fenceline.dev/task of the pod template names a FencedTask, and goes with the one resource of the task and another fenceline.dev/wait than Start"
    - expression: object.metadata.?labels[?'fenceline.dev/task'].orValue('') in ['', variables.task]
      message: "its pods are no attempts at the FencedTask that its own label fenceline.dev/task names: put the label on the pod template"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m').matches('^(?:(\\d{1,4})m|(\\d(?:\\.\\d{1,3})?))$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('10m')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('1000m')) <= 0
      message: "its pods will be refused: fenceline.dev/agent-cpu of the pod template is not understood: give 10m to 1000m"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi').matches('^(\\d{1,3})Mi$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('48Mi')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('512Mi')) <= 0
      message: "its pods will be refused: fenceline.dev/agent-memory of the pod template is not understood: give 48Mi to 512Mi"
    - expression: "!variables.template.spec.?hostNetwork.orValue(false)"
      message: "its pods will be refused: on the host's network the ports of two agents would meet. Remove hostNetwork"
    - expression: "!(variables.template.spec.?os.?name.orValue('') == 'windows' || variables.template.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') == 'windows')"
      message: "its pods will be refused: the agent runs on Linux. Remove the label fenceline.dev/inject"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('') == 'Report' || variables.template.spec.containers.all(c, !has(c.livenessProbe) || size(variables.covered) > 0 && !(c.name in variables.covered))
      message: "a container with a livenessProbe of its own keeps it and is not stopped when its right is lost: let it watch its state, or remove the probe"
    - expression: variables.wait == 'Start' || object.spec.?replicas.orValue(1) <= 1
      message: "only one replica can hold the resource and the others wait without ever being ready: set replicas to 1, or fenceline.dev/wait to Start for hot standbys"
    - expression: variables.wait == 'Start' || !has(object.spec.strategy) || object.spec.strategy.?type.orValue('') == 'Recreate' || has(object.spec.strategy.rollingUpdate) && has(object.spec.strategy.rollingUpdate.maxSurge) && string(object.spec.strategy.rollingUpdate.maxSurge) in ['0', '0%']
      message: "its rollout will not end: the new pod waits for the resource of the old one, which is kept until the new one is ready. Set strategy to Recreate, maxSurge to 0, or fenceline.dev/wait to Start"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: warn-deployments.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: warn-deployments.fenceline.dev
  validationActions:
    - Warn
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-statefulsets.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns whoever applies statefulsets of which the pods ask for Fenceline and would not do what is hoped for.
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups:
          - apps
        apiVersions:
          - v1
        operations:
          - CREATE
          - UPDATE
        resources:
          - statefulsets
  matchConditions:
    - name: asks
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/'))) ? '-' : 'false') != 'false'"
    - name: person
      expression: "!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')"
  variables:
    - name: template
      expression: object.spec.template
    - name: inject
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/'))) ? '-' : 'false')"
    - name: resources
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/resources'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: wait
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block')
    - name: task
      expression: variables.template.?metadata.?labels[?'fenceline.dev/task'].orValue('')
    - name: covered
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/containers'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
  validations:
    - expression: variables.inject != '-'
      message: 'its pods run without a token: what is said of fenceline.dev counts only with the label fenceline.dev/inject: "true" on the pod template'
    - expression: variables.inject in ['true', '-']
      message: 'its pods will be refused: the label fenceline.dev/inject of the pod template must be "true" or "false"'
    - expression: size(variables.resources) > 0
      message: "its pods ask for Fenceline and will be refused: name the resources in the annotation fenceline.dev/resources of the pod template"
    - expression: size(variables.resources) <= 8 && variables.resources.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
      message: "its pods will be refused: fenceline.dev/resources of the pod template is not understood: give 1 to 8 names of FencedResources, comma-separated"
    - expression: variables.template.?metadata.?annotations.orValue({}).all(key, !key.startsWith('fenceline.dev/') || key in ['fenceline.dev/resources', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'])
      message: "its pods will be refused: an annotation fenceline.dev/… of the pod template is not known, is it misspelt?"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('Terminate') in ['Terminate', 'Report']
      message: "its pods will be refused: fenceline.dev/on-loss of the pod template is not understood: give Terminate or Report"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block') in ['Block', 'Fail', 'Start', 'Skip']
      message: "its pods will be refused: fenceline.dev/wait of the pod template is not understood: give Block or Fail or Start or Skip"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1')) <= 604800
      message: "its pods will be refused: fenceline.dev/wait-timeout of the pod template is not understood: give whole seconds from 1 to 604800"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('') == '' || variables.wait == 'Block'
      message: "its pods will be refused: fenceline.dev/wait-timeout goes with fenceline.dev/wait: Block: remove one of them"
    - expression: "!('fenceline.dev/containers' in variables.template.?metadata.?annotations.orValue({})) || size(variables.covered) > 0 && variables.covered.all(name, variables.template.spec.containers.exists(c, c.name == name))"
      message: "its pods will be refused: fenceline.dev/containers of the pod template names a container that is not there, or none: correct it, or remove it"
    - expression: variables.wait != 'Skip' || variables.template.spec.?restartPolicy.orValue('Always') != 'Always' && variables.template.spec.containers.all(c, has(c.command)) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || c.?restartPolicy.orValue('') == 'Always')
      message: "its pods will be refused: fenceline.dev/wait: Skip holds back the command of each container: name it in each, and set restartPolicy to Never"
    - expression: variables.task == '' || variables.task.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && size(variables.task) <= 52 && size(variables.resources) == 1 && variables.wait != 'Start'
      message: "its pods will be refused: the label fenceline.dev/task of the pod template names a FencedTask, and goes with the one resource of the task and another fenceline.dev/wait than Start"
    - expression: object.metadata.?labels[?'fenceline.dev/task'].orValue('') in ['', variables.task]
      message: "its pods are no attempts at the FencedTask that its own label fenceline.dev/task names: put the label on the pod template"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m').matches('^(?:(\\d{1,4})m|(\\d(?:\\.\\d{1,3})?))$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('10m')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('1000m')) <= 0
      message: "its pods will be refused: fenceline.dev/agent-cpu of the pod template is not understood: give 10m to 1000m"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi').matches('^(\\d{1,3})Mi$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('48Mi')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('512Mi')) <= 0
      message: "its pods will be refused: fenceline.dev/agent-memory of the pod template is not understood: give 48Mi to 512Mi"
    - expression: "!variables.template.spec.?hostNetwork.orValue(false)"
      message: "its pods will be refused: on the host's network the ports of two agents would meet. Remove hostNetwork"
    - expression: "!(variables.template.spec.?os.?name.orValue('') == 'windows' || variables.template.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') == 'windows')"
      message: "its pods will be refused: the agent runs on Linux. Remove the label fenceline.dev/inject"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('') == 'Report' || variables.template.spec.containers.all(c, !has(c.livenessProbe) || size(variables.covered) > 0 && !(c.name in variables.covered))
      message: "a container with a livenessProbe of its own keeps it and is not stopped when its right is lost: let it watch its state, or remove the probe"
    - expression: variables.wait == 'Start' || object.spec.?replicas.orValue(1) <= 1
      message: "only one replica can hold the resource and the others wait without ever being ready: set replicas to 1, or fenceline.dev/wait to Start for hot standbys"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: warn-statefulsets.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: warn-statefulsets.fenceline.dev
  validationActions:
    - Warn
