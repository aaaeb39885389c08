# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fencedtasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    fenceline.dev/version: 0.3.0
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
          description: State of the task.
        - name: Reason
          type: string
          jsonPath: .status.reason
          description: Reason for the state.
        - name: Attempts
          type: integer
          jsonPath: .status.attemptsStarted
          description: Total number of attempts started.
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
          description: Time since creation.
        - name: Generation
          type: string
          jsonPath: .status.generation
          description: The same as TOKEN; unrelated to metadata.generation.
          priority: 1
        - name: Attempt
          type: string
          jsonPath: .status.attemptId
          description: The current attempt.
          priority: 1
        - name: Owner
          type: string
          jsonPath: .status.ownerId
          description: Holder identity of the current attempt.
          priority: 1
        - name: Lease until at least
          type: string
          jsonPath: .status.leaseExpiresAt
          description: Earliest lease expiry. Renewals do not update this field.
          priority: 1
        - name: Token
          type: string
          jsonPath: .status.generation
          description: Fencing token of the current attempt.
          priority: 1
        - name: Holder
          type: string
          jsonPath: .status.ownerName
          description: Pod name or label of the current attempt's holder.
          priority: 1
        - name: Exit code
          type: integer
          jsonPath: .status.attempts[-1:].exitCode
          description: Exit code of the last attempt, if it failed.
          priority: 1
        - name: Message
          type: string
          jsonPath: .status.conditions[0].message
          description: Why the task is in this state.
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
              description: "API version: fenceline.dev/v1alpha1."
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
                key:
                  description: "The key that each attempt locks: 1 to 256 bytes of well-formed UTF-8 without NUL. Required if the resource has spec.keys, and not allowed otherwise."
                  type: string
                  minLength: 1
                  maxLength: 256
                jobTemplate:
                  description: Template of the Job created for each attempt, as in a CronJob. The agent is injected. If unset, attempts are started externally, by Jobs with the label fenceline.dev/task, by fenceline exec --task or by runTask.
                  x-kubernetes-preserve-unknown-fields: true
                  type: object
                maxAttempts:
                  default: 3
                  description: "The task fails after this many failed attempts: 1 to 1000, default 3. Losing a node, pod or lease does not count as a failure."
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
                  description: "Seconds that an attempt may run before it is stopped and counts as failed: 1 to 2147483647. Default: no limit."
                  type: integer
                  minimum: 1
                  maximum: 2147483647
                  format: int32
                progressDeadlineSeconds:
                  description: "Seconds that an attempt may run without a new checkpoint before it is stopped and counts as failed: 1 to 2147483647. Default: no limit."
                  type: integer
                  minimum: 1
                  maximum: 2147483647
                  format: int32
                resume:
                  default: FromCheckpoint
                  description: "Where the next attempt starts: at the last checkpoint (FromCheckpoint, default) or at the beginning (FromStart)."
                  type: string
                  enum:
                    - FromCheckpoint
                    - FromStart
                ttlSecondsAfterFinished:
                  description: "Seconds after which a Succeeded or Failed task is deleted with its Jobs: 0 to 2147483647. Default: never."
                  type: integer
                  minimum: 0
                  maximum: 2147483647
                  format: int32
                suspend:
                  default: false
                  description: Suspends new attempts. A running attempt continues. Default false.
                  type: boolean
              required:
                - resource
              description: The work, and the resource that it needs.
              x-kubernetes-validations:
                - rule: self.resource == oldSelf.resource
                  message: "cannot be changed: create a new FencedTask for another resource"
                  fieldPath: .resource
                - rule: "!has(oldSelf.key) || has(self.key) && self.key == oldSelf.key"
                  message: "cannot be changed: create a new FencedTask for another key"
                  fieldPath: .key
                - rule: "!has(self.key) || size(bytes(self.key)) <= 256 && !self.key.contains('\\x00')"
                  message: "is not a valid key: give 1 to 256 bytes of well-formed UTF-8 without NUL"
                  fieldPath: .key
              x-kubernetes-preserve-unknown-fields: true
            status:
              type: object
              properties:
                observedGeneration:
                  description: metadata.generation that this status is based on, or -1 until Fenceline has written a status.
                  format: int64
                  type: integer
                state:
                  type: string
                  enum:
                    - Pending
                    - Leased
                    - Running
                    - Succeeded
                    - Failed
                    - NeedsReconciliation
                  description: Pending (the next attempt does not hold the resource yet), Leased, Running, Succeeded, Failed or NeedsReconciliation (an operator must resolve an unknown outcome).
                reason:
                  type: string
                  description: Machine-readable reason for the state.
                generation:
                  type: string
                  pattern: ^(0|[1-9][0-9]{0,18})$
                  description: "Token of the current attempt: a decimal string. Updates with older tokens are rejected."
                  x-kubernetes-validations:
                    - rule: size(self) < 19 || self <= '9223372036854775807'
                      message: must not exceed the maximum token, 9223372036854775807
                attemptId:
                  description: The current attempt.
                  type: string
                ownerId:
                  description: The Lease holderIdentity of the current attempt.
                  type: string
                ownerName:
                  description: Display name of the current attempt's holder.
                  type: string
                leaseExpiresAt:
                  type: string
                  description: "Earliest expiry of the current attempt's lease: RFC 3339. Written with each checkpoint, not with each renewal: fenceline tasks show reads the Lease itself."
                  format: date-time
                begunAfter:
                  default: "0"
                  type: string
                  pattern: ^(0|[1-9][0-9]{0,18})$
                  description: "Token of the last attempt before the task was last restarted: a decimal string."
                  x-kubernetes-validations:
                    - rule: size(self) < 19 || self <= '9223372036854775807'
                      message: must not exceed the maximum token, 9223372036854775807
                failures:
                  default: 0
                  description: Failed attempts since the task was last restarted.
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
                        message: must not exceed the maximum token, 9223372036854775807
                attemptsStarted:
                  default: 0
                  description: Total number of attempts started.
                  type: integer
                  minimum: 0
                  maximum: 2147483647
                  format: int32
                refusals:
                  default: 0
                  description: Total number of rejected updates from superseded attempts.
                  type: integer
                  minimum: 0
                  maximum: 2147483647
                  format: int32
                checkpoint:
                  description: The latest checkpoint, which is passed to the next attempt.
                  type: object
                  properties:
                    sequence:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Increases with each checkpoint: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                    value:
                      type: string
                      description: "Progress data saved by the application: up to 16384 bytes."
                    token:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Token of the attempt that saved the checkpoint: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                  required:
                    - sequence
                    - value
                    - token
                  x-kubernetes-preserve-unknown-fields: true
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
                        description: Name of the attempt's Job, or an ID chosen by the caller.
                      ownerId:
                        description: "holderIdentity of the Lease: pod:<uid>/<attempt> or user:<hash>/<attempt>."
                        type: string
                      ownerName:
                        description: "Display name of the holder: its label, or else its pod name."
                        type: string
                      token:
                        type: string
                        pattern: ^(0|[1-9][0-9]{0,18})$
                        description: "The attempt's token: a decimal string. Absent until it acquires the resource."
                        x-kubernetes-validations:
                          - rule: size(self) < 19 || self <= '9223372036854775807'
                            message: must not exceed the maximum token, 9223372036854775807
                      start:
                        type: string
                        description: "When the attempt started: RFC 3339."
                        format: date-time
                      end:
                        type: string
                        description: "When the attempt was observed to end: RFC 3339."
                        format: date-time
                      outcome:
                        description: Succeeded, Failed (counts toward maxAttempts), Moved (lost its node, pod or lease; does not count) or Unknown (the outcome was not observed).
                        type: string
                        enum:
                          - Succeeded
                          - Failed
                          - Moved
                          - Unknown
                      reason:
                        description: Machine-readable reason for the outcome.
                        type: string
                      exitCode:
                        description: Exit code of the container or command that failed, if it is known.
                        type: integer
                        minimum: -2147483648
                        maximum: 2147483647
                        format: int32
                      interruption:
                        description: "Set if the application exited 0 after it was told to stop: the cause, such as PodDeleted."
                        type: string
                      checks:
                        default: 0
                        description: "Updates from this attempt that passed the ownership check: its start, each stored checkpoint and its reported outcome."
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                      refusals:
                        default: 0
                        description: Updates from this attempt that were rejected after it was superseded.
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                      openEffects:
                        default: 0
                        description: Side effects with an unknown outcome when the attempt ended.
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                    required:
                      - attemptId
                      - start
                    description: One attempt.
                    x-kubernetes-preserve-unknown-fields: true
                decision:
                  description: The most recent operator decision.
                  type: object
                  properties:
                    action:
                      type: string
                      enum:
                        - cancel
                        - retry
                        - reconcile
                      description: The operator's action.
                    by:
                      type: string
                      description: User who made the decision.
                    reason:
                      type: string
                      description: Reason that the user gave.
                    time:
                      type: string
                      description: "Time of the decision: RFC 3339."
                      format: date-time
                    generation:
                      default: "0"
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Token of the attempt that the decision superseded: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                  required:
                    - action
                    - by
                    - reason
                    - time
                  x-kubernetes-preserve-unknown-fields: true
                conditions:
                  description: "Conditions of the task: up to 16, one of each type."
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
                        description: "Condition type: Complete, Failed, NeedsReconciliation, Reconciling or Stalled."
                      status:
                        type: string
                        enum:
                          - "True"
                          - "False"
                          - Unknown
                        description: True, False or Unknown.
                      observedGeneration:
                        description: metadata.generation that the condition is based on.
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
                        description: "Machine-readable reason: 1 to 1024 characters."
                      message:
                        type: string
                        maxLength: 32768
                        description: "Human-readable cause and fix: up to 32768 characters."
                    required:
                      - type
                      - status
                      - lastTransitionTime
                      - reason
                      - message
                    description: A status condition.
                    x-kubernetes-preserve-unknown-fields: true
              required:
                - state
                - reason
                - generation
              description: State of the task. Written only by Fenceline.
              x-kubernetes-preserve-unknown-fields: true
              default:
                observedGeneration: -1
                state: Pending
                reason: Created
                generation: "0"
          x-kubernetes-validations:
            - rule: size(self.metadata.name) <= 52
              message: "metadata.name: give at most 52 characters, to leave room for the suffix of its Job names"
