# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fencedresources.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  group: fenceline.dev
  scope: Namespaced
  names:
    kind: FencedResource
    listKind: FencedResourceList
    plural: fencedresources
    singular: fencedresource
    shortNames:
      - fr
    categories:
      - fenceline
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Holder
          type: string
          jsonPath: .status.holder.display
          description: Who holds it.
        - name: Token
          type: string
          jsonPath: .status.tokens.granted
          description: Highest token granted.
        - name: Guarantee
          type: string
          jsonPath: .status.guarantee
          description: What the boundary makes true.
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
          description: Whether tokens are granted.
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
          description: Since when it exists.
        - name: Mark
          type: string
          jsonPath: .status.boundary.grantedMark
          description: Highest token that the boundary knows.
          priority: 1
        - name: Waiters
          type: integer
          jsonPath: .status.waiters
          description: How many wait.
          priority: 1
        - name: Store
          type: string
          jsonPath: .spec.tokens.store
          description: Where the sequence is kept.
          priority: 1
        - name: Boundary
          type: string
          jsonPath: .spec.boundary.type
          description: Where tokens are compared.
          priority: 1
      schema:
        openAPIV3Schema:
          type: object
          description: Something that must have one writer at a time. Whoever acquires it gets a fencing token, higher than every one before, and the boundary refuses lower ones.
          properties:
            apiVersion:
              type: string
              description: "Version of this shape: fenceline.dev/v1alpha1."
            kind:
              type: string
              description: Always FencedResource.
            metadata:
              type: object
            spec:
              default:
                suspend: false
                lease:
                  durationSeconds: 15
                  lockDelaySeconds: 0
                tokens:
                  store: Status
                  reserve: 64
                  floor: "0"
                boundary:
                  type: None
                  advance: OnGrant
              description: What is fenced, and how. Written by people; left out, all of it has its defaults.
              type: object
              properties:
                suspend:
                  default: false
                  description: "true: nobody is granted the resource; a holder keeps it. Default false."
                  type: boolean
                lease:
                  default:
                    durationSeconds: 15
                    lockDelaySeconds: 0
                  type: object
                  properties:
                    durationSeconds:
                      default: 15
                      description: "Seconds for which a renewal holds: 3 to 3600, default 15. A dead holder's resource is granted to the next one after this time. A longer one counts from the next renewal, a shorter one once what was promised before is over."
                      type: integer
                      minimum: 3
                      maximum: 3600
                      format: int32
                    renewIntervalSeconds:
                      description: "Seconds between two renewals: 1 to 1200, at most a third of durationSeconds, so that two may be lost. Default: a third of durationSeconds."
                      type: integer
                      minimum: 1
                      maximum: 1200
                      format: int32
                    lockDelaySeconds:
                      default: 0
                      description: "Seconds for which nobody is granted the resource after an unclean loss: 0 to 3600, default 0. Ignored while the guarantee is Fenced."
                      type: integer
                      minimum: 0
                      maximum: 3600
                      format: int32
                  description: Timing of the lease.
                  x-kubernetes-validations:
                    - rule: "!has(self.renewIntervalSeconds) || 3 * self.renewIntervalSeconds <= self.durationSeconds"
                      message: "leaves no room for two lost renewals: give at most a third of durationSeconds, or leave it out"
                      fieldPath: .renewIntervalSeconds
                tokens:
                  default:
                    store: Status
                    reserve: 64
                    floor: "0"
                  type: object
                  properties:
                    store:
                      default: Status
                      description: "Where the sequence of tokens is kept: Status (a FencedSequence in this cluster, default) or PostgreSQL (the installation's database). Cannot be changed later."
                      x-kubernetes-validations:
                        - rule: self == oldSelf
                          message: "cannot be changed: make a new FencedResource with the other store"
                      type: string
                      enum:
                        - Status
                        - PostgreSQL
                    reserve:
                      default: 64
                      description: "Tokens reserved by one write to the sequence: 1 to 1000, default 64. More means fewer writes and larger gaps after a deleted Lease."
                      type: integer
                      minimum: 1
                      maximum: 1000
                      format: int32
                    floor:
                      default: "0"
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: 'Every token granted from now on is above this one: a decimal string from "0" to "9223372036854775807", default "0". May only grow; growing by more than 2^32 needs the verb force.'
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: "tokens end at 9223372036854775807: give a smaller one"
                        - rule: size(self) > size(oldSelf) || (size(self) == size(oldSelf) && self >= oldSelf)
                          message: "may only grow: tokens never go back"
                          messageExpression: "'may only grow: give ' + oldSelf + ' or more, for tokens never go back'"
                  description: The sequence of fencing tokens.
                boundary:
                  default:
                    type: None
                    advance: OnGrant
                  type: object
                  properties:
                    type:
                      default: None
                      description: "System that enforces fencing tokens: PostgreSQL, Gateway or None (default; the guarantee is then Advisory)."
                      type: string
                      enum:
                        - None
                        - PostgreSQL
                        - Gateway
                    advance:
                      default: OnGrant
                      description: "When older tokens die: OnGrant (default), before a grant is answered; or OnFirstWrite, with the new holder's first write."
                      type: string
                      enum:
                        - OnGrant
                        - OnFirstWrite
                    postgresql:
                      type: object
                      properties:
                        secretRef:
                          type: object
                          properties:
                            name:
                              type: string
                              minLength: 1
                              maxLength: 253
                              description: "Name of the Secret, in the namespace of the FencedResource: 1 to 253 characters."
                            key:
                              default: url
                              description: "Key within the Secret whose value is the connection URL: 1 to 253 characters, default url."
                              type: string
                              minLength: 1
                              maxLength: 253
                              pattern: ^[-._a-zA-Z0-9]+$
                          required:
                            - name
                          description: "Login of the issuer: it may raise the mark and nothing else. Required."
                        adminSecretRef:
                          type: object
                          properties:
                            name:
                              type: string
                              minLength: 1
                              maxLength: 253
                              description: "Name of the Secret, in the namespace of the FencedResource: 1 to 253 characters."
                            key:
                              default: url
                              description: "Key within the Secret whose value is the connection URL: 1 to 253 characters, default url."
                              type: string
                              minLength: 1
                              maxLength: 253
                              pattern: ^[-._a-zA-Z0-9]+$
                          required:
                            - name
                          description: "Login of the tables' owner. Only with manage: true, and required then."
                        manage:
                          default: false
                          description: "true: the controller installs the guard; false (default): it only verifies the one that was installed by hand."
                          type: boolean
                        mode:
                          default: Hold
                          description: "Hold (default): a holder writes as often as it likes under its token; Once: one effect per token."
                          type: string
                          enum:
                            - Hold
                            - Once
                        tables:
                          minItems: 1
                          maxItems: 256
                          type: array
                          items:
                            type: object
                            properties:
                              schema:
                                default: public
                                description: "Schema: 1 to 63 characters, default public."
                                type: string
                                minLength: 1
                                maxLength: 63
                                pattern: ^\P{Cc}+$
                              name:
                                type: string
                                minLength: 1
                                maxLength: 63
                                pattern: ^\P{Cc}+$
                                description: "Table: 1 to 63 characters."
                            required:
                              - name
                          description: "Tables that refuse a stale token: 1 to 256."
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - schema
                            - name
                      required:
                        - secretRef
                        - tables
                      description: A PostgreSQL database. Required with type PostgreSQL, refused with every other.
                      x-kubernetes-validations:
                        - rule: self.manage == has(self.adminSecretRef)
                          message: "goes with manage: true, and manage: true needs it: set both or neither"
                          fieldPath: .adminSecretRef
                    gateway:
                      type: object
                      properties:
                        upstream:
                          type: string
                          maxLength: 2048
                          pattern: ^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$
                          description: "Address of the service behind the gateway: http or https, a host, at most a path; up to 2048 characters. Must be allowed by the installation."
                        idempotency:
                          default: Required
                          description: Must each request that changes something carry an Idempotency-Key? Required (default) or Optional.
                          type: string
                          enum:
                            - Required
                            - Optional
                        profile:
                          description: "How the provider treats repeated keys and what its responses mean: stripe, stripe-v1, stripe-v2, paypal, twilio, github, openai, none, or a custom profile; up to 63 characters. Default: determined by upstreamHonoursKey."
                          type: string
                          maxLength: 63
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        upstreamHonoursKey:
                          default: false
                          description: "true: the service does nothing twice for one key, so the same key may be sent again after an unknown outcome. Default false: nothing is sent again by itself."
                          type: boolean
                        rejectedStatuses:
                          default: []
                          description: "Additional statuses that mean the provider rejected the request: up to 64, from 300 to 599, default none. Unless the profile differs, 301, 307, 308 and 4xx already do, except 401, 408, 429, responses that ask for a retry, and 409 where keys are honored."
                          x-kubernetes-list-type: set
                          maxItems: 64
                          type: array
                          items:
                            type: integer
                            minimum: 300
                            maximum: 599
                            format: int32
                        undecidedStatuses:
                          description: "Additional statuses that mean the request was not processed and can be retried with the same key: up to 64, from 300 to 599, default none. rejectedStatuses takes precedence."
                          x-kubernetes-list-type: set
                          maxItems: 64
                          type: array
                          items:
                            type: integer
                            minimum: 300
                            maximum: 599
                            format: int32
                        keySalt:
                          description: "Mixed into new upstream keys: 1 to 63 characters, default none. Set a different value in each installation that uses the same resource name and provider account."
                          type: string
                          minLength: 1
                          maxLength: 63
                        requestLimitKiB:
                          default: 1024
                          description: "Largest request body that changes something, in KiB: 1 to 65536, default 1024."
                          type: integer
                          minimum: 1
                          maximum: 65536
                          format: int32
                        bodyLimitKiB:
                          default: 64
                          description: "Largest response body stored for replay, in KiB: 0 to 1024, default 64. Repeating a request with a larger response returns effect_expired."
                          type: integer
                          minimum: 0
                          maximum: 1024
                          format: int32
                        retentionHours:
                          default: 168
                          description: "Hours for which finished effects are kept: 1 to 87600, default 168."
                          type: integer
                          minimum: 1
                          maximum: 87600
                          format: int32
                      required:
                        - upstream
                      description: An HTTP service behind the gateway. Required with type Gateway, refused with every other.
                  description: The place where an effect becomes durable and where tokens are compared.
                  x-kubernetes-validations:
                    - rule: (self.type == 'PostgreSQL') == has(self.postgresql)
                      message: "goes with type: PostgreSQL, which needs it: set both or neither"
                      fieldPath: .postgresql
                    - rule: (self.type == 'Gateway') == has(self.gateway)
                      message: "goes with type: Gateway, which needs it: set both or neither"
                      fieldPath: .gateway
            status:
              type: object
              properties:
                observedGeneration:
                  description: metadata.generation that this status was made from.
                  format: int64
                  type: integer
                guarantee:
                  description: "What the boundary makes true: Fenced (a stale token is refused, and a probe has seen it), Idempotent (one effect per key) or Advisory (overlap is reduced, not excluded)."
                  type: string
                  enum:
                    - Fenced
                    - Idempotent
                    - Advisory
                issuer:
                  description: Identity of the cluster that may issue tokens; another one is refused.
                  type: string
                holder:
                  type: object
                  properties:
                    identity:
                      type: string
                      description: "holderIdentity of the Lease: pod:<uid>/<attempt> or user:<hash>/<attempt>."
                    display:
                      type: string
                      description: "What the HOLDER column shows: label, pod or identity; with (expired) once the lease has run out."
                    pod:
                      description: Name of the holder's pod, in this namespace.
                      type: string
                    label:
                      description: "The holder's own words about itself: up to 128 characters."
                      type: string
                    token:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Its token: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: "tokens end at 9223372036854775807: give a smaller one"
                    since:
                      type: string
                      description: "When it was granted: RFC 3339."
                      format: date-time
                  required:
                    - identity
                    - display
                    - token
                    - since
                  description: "Who holds the resource. A mirror for people: the Lease is the truth. Left out while it is free."
                waiters:
                  description: Attempts that wait, summed over all replicas of the coordinator.
                  type: integer
                  minimum: 0
                  maximum: 2147483647
                  format: int32
                waitersByReplica:
                  description: Attempts that wait, by name of the coordinator's replica.
                  type: object
                  additionalProperties:
                    type: object
                    properties:
                      count:
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        description: Attempts that wait on this replica.
                        format: int32
                      names:
                        description: "What people call those of them that come first, in order: up to 5."
                        x-kubernetes-list-type: atomic
                        maxItems: 5
                        type: array
                        items:
                          type: string
                      queue:
                        description: The waiters in `names`. Replicas use this list to serve the longest waiter first.
                        x-kubernetes-list-type: atomic
                        maxItems: 5
                        type: array
                        items:
                          type: object
                          properties:
                            id:
                              type: string
                              description: Hash of the waiter's holder identity.
                            waitedMs:
                              type: integer
                              minimum: 0
                              maximum: 2147483647
                              description: Milliseconds waited at the time of the report.
                              format: int32
                          required:
                            - id
                            - waitedMs
                          description: One waiter.
                      beat:
                        description: "Grows with each report: an entry that stands still belongs to a replica that is gone."
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                    required:
                      - count
                    description: One replica.
                transfers:
                  description: "The last changes of ownership, newest last: up to 10."
                  x-kubernetes-list-type: atomic
                  maxItems: 10
                  type: array
                  items:
                    type: object
                    properties:
                      token:
                        type: string
                        pattern: ^(0|[1-9][0-9]{0,18})$
                        description: "Token of the new holder, or the last one where nobody took over: a decimal string."
                        x-kubernetes-validations:
                          - rule: size(self) < 19 || self <= '9223372036854775807'
                            message: "tokens end at 9223372036854775807: give a smaller one"
                      from:
                        description: Identity of who held it before; left out if nobody did.
                        type: string
                      fromName:
                        description: "What people call that one: label or pod, where there is one."
                        type: string
                      to:
                        description: Identity of who holds it now; left out if nobody does.
                        type: string
                      toName:
                        description: "What people call this one: label or pod, where there is one."
                        type: string
                      reason:
                        type: string
                        description: "Why it moved: Granted, Released, Expired, Forced or Deleted."
                      by:
                        description: "With reason Forced: who took it away, and why."
                        type: string
                      endTime:
                        type: string
                        description: "When the one before was seen to end, where it was free for a while after that: RFC 3339."
                        format: date-time
                      time:
                        type: string
                        description: "When it was seen: RFC 3339."
                        format: date-time
                      refused:
                        description: Writes with an older token that the boundary refused since then, until the next grant.
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                    required:
                      - token
                      - reason
                      - time
                    description: One change of ownership.
                earlierTransfers:
                  description: "Those before them, newest last: up to 10."
                  x-kubernetes-list-type: atomic
                  maxItems: 10
                  type: array
                  items:
                    type: object
                    properties:
                      token:
                        type: string
                        pattern: ^(0|[1-9][0-9]{0,18})$
                        description: "Token of the new holder, or the last one where nobody took over: a decimal string."
                        x-kubernetes-validations:
                          - rule: size(self) < 19 || self <= '9223372036854775807'
                            message: "tokens end at 9223372036854775807: give a smaller one"
                      from:
                        description: Identity of who held it before; left out if nobody did.
                        type: string
                      fromName:
                        description: "What people call that one: label or pod, where there is one."
                        type: string
                      to:
                        description: Identity of who holds it now; left out if nobody does.
                        type: string
                      toName:
                        description: "What people call this one: label or pod, where there is one."
                        type: string
                      reason:
                        type: string
                        description: "Why it moved: Granted, Released, Expired, Forced or Deleted."
                      by:
                        description: "With reason Forced: who took it away, and why."
                        type: string
                      endTime:
                        type: string
                        description: "When the one before was seen to end, where it was free for a while after that: RFC 3339."
                        format: date-time
                      time:
                        type: string
                        description: "When it was seen: RFC 3339."
                        format: date-time
                      refused:
                        description: Writes with an older token that the boundary refused since then, until the next grant.
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                    required:
                      - token
                      - reason
                      - time
                    description: One change of ownership.
                tokens:
                  description: Mirrors of Lease and sequence, for people.
                  type: object
                  properties:
                    granted:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Highest token granted, by the Lease: a decimal string. Absent before the first."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: "tokens end at 9223372036854775807: give a smaller one"
                    ceiling:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "No token above this one was ever handed out, by the sequence: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: "tokens end at 9223372036854775807: give a smaller one"
                boundary:
                  description: What was last seen at the boundary.
                  type: object
                  properties:
                    grantedMark:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Highest token that the boundary knows: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: "tokens end at 9223372036854775807: give a smaller one"
                    verifiedTime:
                      type: string
                      description: "When a probe last saw the boundary refuse an old token: RFC 3339."
                      format: date-time
                    refusedStaleTime:
                      type: string
                      description: "When the boundary last refused somebody's stale token: RFC 3339."
                      format: date-time
                conditions:
                  description: "Statements about the resource: up to 16, one of each type."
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
                        description: "What is stated: Ready, LeaseBound, BoundaryGuarded, TokensConsistent or NeedsReconciliation."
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
              description: What was seen. Written by Fenceline alone; it decides nothing.
