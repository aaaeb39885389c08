# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fencedtasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
    fenceline.dev/keep: "true"
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: fenceline.dev
  scope: Namespaced
  names:
    kind: FencedTask
    listKind: FencedTaskList
    plural: fencedtasks
    singular: fencedtask
    shortNames:
      - ft
    categories:
      - fenceline
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: State
          type: string
          jsonPath: .status.state
          description: Where it stands.
        - name: Reason
          type: string
          jsonPath: .status.reason
          description: Why.
        - name: Attempts
          type: integer
          jsonPath: .status.attemptsStarted
          description: Attempts that were ever begun.
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
          description: Since when it exists.
        - name: Generation
          type: string
          jsonPath: .status.generation
          description: Token of the attempt that counts.
          priority: 1
        - name: Attempt
          type: string
          jsonPath: .status.attemptId
          description: The attempt that counts.
          priority: 1
        - name: Owner
          type: string
          jsonPath: .status.ownerId
          description: Who makes it.
          priority: 1
        - name: Lease until at least
          type: string
          jsonPath: .status.leaseExpiresAt
          description: "When its lease ends at the earliest: it is renewed without being written here."
          priority: 1
      schema:
        openAPIV3Schema:
          type: object
          description: Resumable work with one current attempt at a time. Each attempt continues from the last checkpoint, and updates from superseded attempts are rejected.
          required:
            - spec
          properties:
            apiVersion:
              type: string
              description: "Version of this shape: fenceline.dev/v1alpha1."
            kind:
              type: string
              description: Always FencedTask.
            metadata:
              type: object
            spec:
              type: object
              properties:
                resource:
                  type: string
                  maxLength: 253
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                  description: "Name of the FencedResource, in the same namespace, that each attempt holds while it works: 1 to 253 characters. Required."
                jobTemplate:
                  description: "What is run, as in a CronJob: one Job for each attempt, with the agent injected. Left out: attempts come from outside, as Jobs of a CronJob that carry the label fenceline.dev/task, or fenceline exec --task."
                  x-kubernetes-preserve-unknown-fields: true
                  type: object
                maxAttempts:
                  default: 3
                  description: "Failures of the work after which the task has failed: 1 to 1000, default 3. An attempt that lost its node, pod or lease is no failure."
                  type: integer
                  minimum: 1
                  maximum: 1000
                  format: int32
                maxAttemptsWithoutProgress:
                  description: "The task fails after this many consecutive attempts that end, for any reason, without saving a checkpoint: 1 to 2147483647. Default: maxAttempts + 20."
                  type: integer
                  minimum: 1
                  maximum: 2147483647
                  format: int32
                backoffSeconds:
                  default: 10
                  description: "Delay in seconds before the first retry. It doubles with each further failure or attempt without progress: 0 (no backoff) to 86400, default 10."
                  type: integer
                  minimum: 0
                  maximum: 86400
                  format: int32
                maxBackoffSeconds:
                  default: 600
                  description: "The retry delay stops growing at this many seconds: 0 to 86400, default 600."
                  type: integer
                  minimum: 0
                  maximum: 86400
                  format: int32
                onInterruptedExit:
                  description: "How to treat exit code 0 after an eviction, a pod deletion or another request to stop: Succeed (the work is finished), Retry (start another attempt) or Reconcile (wait for an operator). An explicit complete call always wins. Default: a pod that succeeded counts as finished, with a Warning event."
                  type: string
                  enum:
                    - Succeed
                    - Retry
                    - Reconcile
                activeDeadlineSeconds:
                  description: "Seconds that an attempt may work before it is stopped and counts as failed: 1 to 2147483647. Default: no end."
                  type: integer
                  minimum: 1
                  maximum: 2147483647
                  format: int32
                progressDeadlineSeconds:
                  description: "Seconds that an attempt may work without a new checkpoint before it is stopped and counts as failed: 1 to 2147483647. Default: no end."
                  type: integer
                  minimum: 1
                  maximum: 2147483647
                  format: int32
                resume:
                  default: FromCheckpoint
                  description: "What the next attempt is given: the last checkpoint (FromCheckpoint, default) or nothing (FromStart)."
                  type: string
                  enum:
                    - FromCheckpoint
                    - FromStart
                suspend:
                  default: false
                  description: "true: no further attempt is begun; one that works goes on. Default false."
                  type: boolean
              required:
                - resource
              description: The work, and the resource that it needs.
              x-kubernetes-validations:
                - rule: self.resource == oldSelf.resource
                  message: "cannot be changed: make a new FencedTask for another resource"
                  fieldPath: .resource
            status:
              type: object
              properties:
                state:
                  type: string
                  enum:
                    - Pending
                    - Leased
                    - Running
                    - Succeeded
                    - Failed
                    - NeedsReconciliation
                  description: Pending (the next attempt does not hold the resource yet), Leased, Running, Succeeded, Failed or NeedsReconciliation (somebody must look).
                reason:
                  type: string
                  description: Why, as one word for programs.
                generation:
                  type: string
                  pattern: ^(0|[1-9][0-9]{0,18})$
                  description: "Token of the attempt that counts: a decimal string. Older ones are refused."
                  x-kubernetes-validations:
                    - rule: size(self) < 19 || self <= '9223372036854775807'
                      message: "tokens end at 9223372036854775807: give a smaller one"
                attemptId:
                  description: The attempt that counts.
                  type: string
                ownerId:
                  description: "Who makes it: holderIdentity of the Lease."
                  type: string
                leaseExpiresAt:
                  type: string
                  description: "When its lease ends at the earliest: RFC 3339. Written with each checkpoint, not with each renewal: fenceline tasks show reads the Lease itself."
                  format: date-time
                begunAfter:
                  default: "0"
                  type: string
                  pattern: ^(0|[1-9][0-9]{0,18})$
                  description: "Token of the last attempt before the task was last begun anew: a decimal string."
                  x-kubernetes-validations:
                    - rule: size(self) < 19 || self <= '9223372036854775807'
                      message: "tokens end at 9223372036854775807: give a smaller one"
                failures:
                  default: 0
                  description: Attempts that failed, since then.
                  type: integer
                  minimum: 0
                  maximum: 2147483647
                  format: int32
                attemptsWithoutProgress:
                  description: Consecutive attempts that ended without success and without a new checkpoint. Absent if 0.
                  type: integer
                  minimum: 0
                  maximum: 2147483647
                  format: int32
                effectTokens:
                  description: Tokens under which this task sent side effects that may still be unresolved.
                  x-kubernetes-list-type: atomic
                  type: array
                  items:
                    type: string
                    pattern: ^(0|[1-9][0-9]{0,18})$
                    description: A decimal string.
                    x-kubernetes-validations:
                      - rule: size(self) < 19 || self <= '9223372036854775807'
                        message: "tokens end at 9223372036854775807: give a smaller one"
                attemptsStarted:
                  default: 0
                  description: Attempts that were ever begun.
                  type: integer
                  minimum: 0
                  maximum: 2147483647
                  format: int32
                refusals:
                  default: 0
                  description: "What attempts said when they did not count any more: refused, over all of them."
                  type: integer
                  minimum: 0
                  maximum: 2147483647
                  format: int32
                checkpoint:
                  description: How far the work has come. Given to the next attempt.
                  type: object
                  properties:
                    sequence:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Grows with each checkpoint: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: "tokens end at 9223372036854775807: give a smaller one"
                    value:
                      type: string
                      description: "What the work said of itself: up to 16384 bytes."
                    token:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Token of the attempt that said it: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: "tokens end at 9223372036854775807: give a smaller one"
                  required:
                    - sequence
                    - value
                    - token
                attempts:
                  default: []
                  description: "The last attempts, newest last: up to 10."
                  x-kubernetes-list-type: atomic
                  maxItems: 10
                  type: array
                  items:
                    type: object
                    properties:
                      attemptId:
                        type: string
                        description: Name of its Job, or what its caller calls it.
                      ownerId:
                        description: "holderIdentity of the Lease: pod:<uid>/<attempt> or user:<hash>/<attempt>."
                        type: string
                      ownerName:
                        description: "What people call it: its label, else its pod."
                        type: string
                      token:
                        type: string
                        pattern: ^(0|[1-9][0-9]{0,18})$
                        description: "Its token: a decimal string. Absent until it holds the resource."
                        x-kubernetes-validations:
                          - rule: size(self) < 19 || self <= '9223372036854775807'
                            message: "tokens end at 9223372036854775807: give a smaller one"
                      start:
                        type: string
                        description: "When it was begun: RFC 3339."
                        format: date-time
                      end:
                        type: string
                        description: "When its end was seen: RFC 3339."
                        format: date-time
                      outcome:
                        description: "Succeeded; Failed, which counts; Moved, which does not: it lost its node, pod or lease; or Unknown, where nobody saw how it ended."
                        type: string
                        enum:
                          - Succeeded
                          - Failed
                          - Moved
                          - Unknown
                      reason:
                        description: Why it ended so, as one word for programs.
                        type: string
                      interruption:
                        description: "Set if the application exited 0 after it was told to stop: the cause, such as PodDeleted."
                        type: string
                      checks:
                        default: 0
                        description: "What it said of the task and was found to hold the resource for: its begin, each checkpoint that was written, its own word on its end."
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                      refusals:
                        default: 0
                        description: "What it still said when it did not count any more: refused."
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                      openEffects:
                        default: 0
                        description: Effects outside of which nobody knew what became when it ended.
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                    required:
                      - attemptId
                      - start
                    description: One attempt.
                decision:
                  description: What an operator decided last.
                  type: object
                  properties:
                    action:
                      type: string
                      enum:
                        - cancel
                        - retry
                        - reconcile
                      description: What was decided.
                    by:
                      type: string
                      description: Who decided it.
                    reason:
                      type: string
                      description: Why.
                    time:
                      type: string
                      description: "When: RFC 3339."
                      format: date-time
                    generation:
                      default: "0"
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Token of the attempt that counted until then: a decimal string. It does not count any more."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: "tokens end at 9223372036854775807: give a smaller one"
                  required:
                    - action
                    - by
                    - reason
                    - time
                conditions:
                  description: "Statements about the task: up to 16, one of each type."
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - type
                  maxItems: 16
                  type: array
                  items:
                    type: object
                    properties:
                      type:
                        type: string
                        maxLength: 316
                        description: "What is stated: Complete, Failed or NeedsReconciliation."
                      status:
                        type: string
                        enum:
                          - "True"
                          - "False"
                          - Unknown
                        description: True, False or Unknown.
                      observedGeneration:
                        description: metadata.generation that this was judged by.
                        format: int64
                        type: integer
                      lastTransitionTime:
                        type: string
                        description: "When status last changed: RFC 3339."
                        format: date-time
                      reason:
                        type: string
                        minLength: 1
                        maxLength: 1024
                        description: "Why, as one word for programs: 1 to 1024 characters."
                      message:
                        type: string
                        maxLength: 32768
                        description: "Why, for people, and what to do: up to 32768 characters."
                    required:
                      - type
                      - status
                      - lastTransitionTime
                      - reason
                      - message
                    description: One statement about the resource.
              required:
                - state
                - reason
                - generation
              description: Where the task stands. Written by Fenceline alone.
          x-kubernetes-validations:
            - rule: size(self.metadata.name) <= 52
              message: "metadata.name: give at most 52 characters, for the names of its Jobs are longer"
