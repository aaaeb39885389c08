# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fencedresources.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
    fenceline.dev/keep: "true"
  annotations:
    fenceline.dev/version: 0.3.0
    helm.sh/resource-policy: keep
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
          description: Current holder.
        - name: Token
          type: string
          jsonPath: .status.tokens.granted
          description: Highest token granted.
        - name: Guarantee
          type: string
          jsonPath: .status.guarantee
          description: Guarantee in effect.
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
          description: Whether tokens are granted.
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
          description: Time since creation.
        - name: Mark
          type: string
          jsonPath: .status.boundary.grantedMark
          description: The boundary's high-water mark.
          priority: 1
        - name: Waiters
          type: integer
          jsonPath: .status.waiters
          description: Number of waiters.
          priority: 1
        - name: Store
          type: string
          jsonPath: .spec.tokens.store
          description: Token store.
          priority: 1
        - name: Boundary
          type: string
          jsonPath: .spec.boundary.type
          description: Boundary type.
          priority: 1
      schema:
        openAPIV3Schema:
          type: object
          description: A resource that must have one writer at a time. Each holder gets a fencing token higher than all earlier ones, and the boundary rejects lower tokens.
          properties:
            apiVersion:
              type: string
              description: "API version: fenceline.dev/v1alpha1."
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
              description: Lease, token and boundary settings. All of them have defaults.
              x-kubernetes-validations:
                - rule: has(self.keys) || !has(oldSelf.keys)
                  message: "cannot be added or removed: stop the holders, delete the FencedResource and create it again"
                  fieldPath: .keys
                - rule: "!has(self.keys) || self.boundary.type in ['None', 'PostgreSQL', 'Gateway']"
                  message: "is not supported by this boundary type: use None or PostgreSQL or Gateway, or one FencedResource per key"
                  fieldPath: .keys
                - rule: "!has(self.keys) || self.boundary.advance == 'OnGrant'"
                  message: "requires boundary.advance OnGrant: only a grant creates the high-water mark of a key"
                  fieldPath: .keys
                - rule: "!has(self.keys) || !has(self.boundary.postgresql) || self.boundary.postgresql.mode == 'Hold'"
                  message: "requires boundary.postgresql.mode Hold: use a checkpoint to apply work once"
                  fieldPath: .keys
                - rule: "!has(self.boundary.postgresql) || !has(self.boundary.postgresql.tables) || self.boundary.postgresql.tables.all(t, has(t.keyColumn) == has(self.keys))"
                  message: keyColumn must be set on every table if spec.keys is set, and on none otherwise
                  fieldPath: .boundary.postgresql.tables
              type: object
              properties:
                suspend:
                  default: false
                  description: Suspends new grants. The current holder keeps its lease. Default false.
                  type: boolean
                lease:
                  default:
                    durationSeconds: 15
                    lockDelaySeconds: 0
                  type: object
                  properties:
                    durationSeconds:
                      default: 15
                      description: "Lease duration in seconds: 3 to 3600, default 15. A lease that is not renewed for this long can be granted to another holder. An increase applies from the next renewal, a decrease after the previously granted duration has elapsed."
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
                      description: "Seconds to delay the next grant after a lease ends without a clean release: 0 to 3600, default 0. Ignored while the guarantee is Fenced."
                      type: integer
                      minimum: 0
                      maximum: 3600
                      format: int32
                    outageToleranceSeconds:
                      description: "Seconds for which a holder that cannot renew keeps working past its deadline: 1 to 86400. Holders do so only while the guarantee is Fenced. With any guarantee, an outage of the API server or the coordinator postpones a takeover by up to this long. Side effects that the boundary does not guard can overlap with the next holder's for this long. Default: the holder stops at its deadline."
                      type: integer
                      minimum: 1
                      maximum: 86400
                      format: int32
                  description: Timing of the lease.
                  x-kubernetes-validations:
                    - rule: "!has(self.renewIntervalSeconds) || 3 * self.renewIntervalSeconds <= self.durationSeconds"
                      message: "leaves no room for two lost renewals: give at most a third of durationSeconds, or leave it out"
                      fieldPath: .renewIntervalSeconds
                  x-kubernetes-preserve-unknown-fields: true
                tokens:
                  default:
                    store: Status
                    reserve: 64
                    floor: "0"
                  type: object
                  properties:
                    store:
                      default: Status
                      description: "Where the sequence of tokens is kept: Status (a FencedSequence in this cluster, default) or PostgreSQL (the installation's database). Can be changed once status.tokens.store is set."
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
                      description: 'All future tokens are greater than this value: a decimal string from "0" to "9223372036854775807", default "0". Can only increase; an increase of more than 2^32 needs the verb force.'
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                        - rule: size(self) > size(oldSelf) || (size(self) == size(oldSelf) && self >= oldSelf)
                          message: "cannot decrease: tokens must keep increasing"
                          messageExpression: "'cannot decrease: set it to ' + oldSelf + ' or more'"
                  description: The sequence of fencing tokens.
                  x-kubernetes-preserve-unknown-fields: true
                boundary:
                  default:
                    type: None
                    advance: OnGrant
                  type: object
                  properties:
                    type:
                      default: None
                      description: "System that enforces fencing tokens: PostgreSQL, Gateway, Kubernetes, S3 or None (default; the guarantee is then Advisory)."
                      type: string
                      enum:
                        - None
                        - PostgreSQL
                        - Gateway
                        - Kubernetes
                        - S3
                    advance:
                      default: OnGrant
                      description: "When older tokens become stale: OnGrant (default), before the grant is returned; or OnFirstWrite, at the new holder's first write."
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
                          description: Credentials of the issuer role, which can only advance the high-water mark. Required.
                          x-kubernetes-preserve-unknown-fields: true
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
                          description: "Credentials of the table owner. Required with manage: true, and not allowed otherwise."
                          x-kubernetes-preserve-unknown-fields: true
                        manage:
                          default: false
                          description: "true: the controller installs the guard; false (default): it only verifies a manually installed guard."
                          type: boolean
                        mode:
                          default: Hold
                          description: Hold (default) allows any number of transactions per token. Once allows one committed transaction per token, with any number of writes.
                          type: string
                          enum:
                            - Hold
                            - Once
                        transactionRoles:
                          description: "Existing database roles whose transactions are fenced by fenceline.enter, whatever tables they write: 1 to 64. While this is set, tables are optional and the guarantee is at most Transactional. Requires advance OnGrant."
                          x-kubernetes-list-type: set
                          minItems: 1
                          maxItems: 64
                          type: array
                          items:
                            type: string
                            minLength: 1
                            maxLength: 63
                            pattern: ^\P{Cc}+$
                        connectionTokens:
                          description: "true: also accept the token that a connection carries in its startup options, so programs need no changes. Requires mode Hold and advance OnGrant."
                          type: boolean
                        roles:
                          description: "Database roles that need a token, including their members: 1 to 64. Other roles write without one. If omitted, every role needs a token."
                          x-kubernetes-list-type: set
                          minItems: 1
                          maxItems: 64
                          type: array
                          items:
                            type: string
                            minLength: 1
                            maxLength: 63
                            pattern: ^\P{Cc}+$
                        enforcement:
                          description: Enforce (if omitted) rejects writes without a valid token. Audit accepts and records them, and the guarantee is Advisory.
                          type: string
                          enum:
                            - Audit
                            - Enforce
                        tables:
                          description: "Tables that reject writes with a stale or missing token: 1 to 256. Required unless transactionRoles is set."
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - schema
                            - name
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
                              keyColumn:
                                description: "Column that contains each row's key: 1 to 63 characters. Only with spec.keys."
                                type: string
                                minLength: 1
                                maxLength: 63
                                pattern: ^\P{Cc}+$
                            required:
                              - name
                            x-kubernetes-preserve-unknown-fields: true
                      required:
                        - secretRef
                      description: A PostgreSQL database. Required with type PostgreSQL, and not allowed otherwise.
                      x-kubernetes-validations:
                        - rule: self.manage == has(self.adminSecretRef)
                          message: "must be set if and only if manage is true: set both or neither"
                          fieldPath: .adminSecretRef
                        - rule: has(self.tables) || has(self.transactionRoles)
                          message: "is required: list the tables to guard, or set transactionRoles to fence only the transactions that present a token"
                          fieldPath: .tables
                        - rule: has(self.tables) || !(has(self.roles) || has(self.enforcement) || has(self.connectionTokens) && self.connectionTokens)
                          message: "is required with roles, enforcement or connectionTokens: list the tables, or remove those fields"
                          fieldPath: .tables
                      x-kubernetes-preserve-unknown-fields: true
                    gateway:
                      type: object
                      properties:
                        upstream:
                          type: string
                          maxLength: 2048
                          pattern: ^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$
                          description: "Base URL of the upstream service: http or https, a host and an optional path; up to 2048 characters. Must be allowed by the installation."
                        idempotency:
                          default: Required
                          description: "Whether mutating requests need an Idempotency-Key: Required (default) or Optional."
                          type: string
                          enum:
                            - Required
                            - Optional
                        profile:
                          description: "How the provider treats repeated keys and what its responses mean: stripe, stripe-v1, stripe-v2, paypal, twilio, github, openai, anthropic, mcp, slack, sendgrid, resend, none, or a custom profile; up to 63 characters. Default: none, unless upstreamHonoursKey is true."
                          type: string
                          maxLength: 63
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        upstreamHonoursKey:
                          default: false
                          description: "Deprecated: use profile, with a shipped profile or a custom one that sets honouredSeconds. Whether the upstream deduplicates by idempotency key, so that a request with an unknown outcome can be resent without a time limit. Default false. Ignored if profile is set."
                          type: boolean
                        rejectedStatuses:
                          default: []
                          description: "Deprecated: use profile, with a custom profile that sets rejected. Additional statuses that mean the provider rejected the request: up to 64, from 300 to 599, default none. Unless the profile differs, 301, 307, 308 and 4xx already do, except 408, credential and throttling errors, responses that ask for a retry, and 409 where keys are honored."
                          x-kubernetes-list-type: set
                          maxItems: 64
                          type: array
                          items:
                            type: integer
                            minimum: 300
                            maximum: 599
                            format: int32
                        undecidedStatuses:
                          description: "Deprecated: use profile, with a custom profile that sets undecided. Additional statuses that mean the request was not processed and can be retried with the same key: up to 64, from 300 to 599, default none. rejectedStatuses takes precedence."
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
                          description: "Maximum body size of a mutating request, in KiB: 1 to 65536, default 1024."
                          type: integer
                          minimum: 1
                          maximum: 65536
                          format: int32
                        bodyLimitKiB:
                          default: 64
                          description: "Largest response body stored for replay, in KiB: 0 to 1024, default 64. Repeating a request with a larger response returns effect_expired, unless the profile stores it compressed or sends the request again. A value below 64 disables compressed storage."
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
                      description: An HTTP service behind the gateway. Required with type Gateway, and not allowed otherwise.
                      x-kubernetes-preserve-unknown-fields: true
                    kubernetes:
                      type: object
                      properties:
                        objects:
                          minItems: 1
                          maxItems: 24
                          type: array
                          items:
                            type: object
                            properties:
                              apiVersion:
                                type: string
                                maxLength: 317
                                pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?\/)?[a-z][-a-z0-9]*$
                                description: "API version, such as v1 or apps/v1: up to 317 characters."
                              resource:
                                type: string
                                maxLength: 63
                                pattern: ^[a-z][-a-z0-9]*$
                                description: "Lower-case plural of the kind, as in RBAC rules, such as deployments: up to 63 characters."
                              name:
                                type: string
                                maxLength: 253
                                pattern: ^[a-zA-Z0-9][-a-zA-Z0-9._:]*$
                                description: "Name of the object, in the namespace of the FencedResource: 1 to 253 characters."
                            required:
                              - apiVersion
                              - resource
                              - name
                            x-kubernetes-validations:
                              - rule: "!self.apiVersion.startsWith('fenceline.dev/') && !self.apiVersion.startsWith('coordination.k8s.io/') && !(self.apiVersion == 'batch/v1' && self.resource == 'jobs')"
                                message: "Jobs, Leases and Fenceline's own kinds cannot be guarded: remove this entry"
                            x-kubernetes-preserve-unknown-fields: true
                          description: "Objects that can be changed or deleted only with the current token: 1 to 24. They need not exist yet."
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - apiVersion
                            - resource
                            - name
                      required:
                        - objects
                      description: Objects in this cluster. Required with type Kubernetes, and not allowed otherwise.
                      x-kubernetes-preserve-unknown-fields: true
                    s3:
                      type: object
                      properties:
                        endpoint:
                          type: string
                          maxLength: 300
                          pattern: ^https?:\/\/([-.a-zA-Z0-9]+|\[[:a-fA-F0-9]+\])(:[0-9]{1,5})?\/?$
                          description: "URL of the object store, without bucket or path: up to 300 characters. Must be allowed by the installation."
                        region:
                          default: us-east-1
                          description: "Region for request signing: 1 to 63 characters, default us-east-1."
                          type: string
                          pattern: ^[a-zA-Z0-9][-a-zA-Z0-9]{0,62}$
                        addressing:
                          default: Path
                          description: "Where requests name the bucket: Path (default), or VirtualHosted for the host name."
                          type: string
                          enum:
                            - Path
                            - VirtualHosted
                        bucket:
                          type: string
                          pattern: ^[a-z0-9][-.a-z0-9]{1,61}[a-z0-9]$
                          description: "Name of an existing bucket with versioning enabled: 3 to 63 characters."
                        prefix:
                          type: string
                          maxLength: 256
                          pattern: ^[_a-zA-Z0-9][-._=a-zA-Z0-9]*(\/[_a-zA-Z0-9][-._=a-zA-Z0-9]*)*$
                          description: "Key prefix that only this resource uses, such as reports/daily, without a leading or trailing slash: 1 to 256 characters."
                        secretRef:
                          type: object
                          properties:
                            name:
                              type: string
                              minLength: 1
                              maxLength: 253
                              description: "Name of the Secret, in the namespace of the FencedResource: 1 to 253 characters."
                          required:
                            - name
                          description: "Secret with Fenceline's credentials: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN and ca.crt."
                          x-kubernetes-preserve-unknown-fields: true
                        workerSecretRef:
                          type: object
                          properties:
                            name:
                              type: string
                              minLength: 1
                              maxLength: 253
                              description: "Name of the Secret, in the namespace of the FencedResource: 1 to 253 characters."
                          required:
                            - name
                          description: "Secret with the workers' credentials, under the same keys. The probe uses it to check that workers cannot bypass the boundary. Default: none; the guarantee is then Advisory."
                          x-kubernetes-preserve-unknown-fields: true
                        keepPublications:
                          description: "Number of earlier publications that a prune keeps and a holder can publish again: 0 to 50, default 3."
                          type: integer
                          minimum: 0
                          maximum: 50
                          format: int32
                      required:
                        - endpoint
                        - bucket
                        - prefix
                        - secretRef
                      description: A prefix in an S3-compatible bucket. Required with type S3, and not allowed otherwise.
                      x-kubernetes-preserve-unknown-fields: true
                  description: The system that makes writes durable and checks their fencing tokens.
                  x-kubernetes-validations:
                    - rule: (self.type == 'PostgreSQL') == has(self.postgresql)
                      message: "must be set if and only if type is PostgreSQL: set both or neither"
                      fieldPath: .postgresql
                    - rule: (self.type == 'Gateway') == has(self.gateway)
                      message: "must be set if and only if type is Gateway: set both or neither"
                      fieldPath: .gateway
                    - rule: (self.type == 'Kubernetes') == has(self.kubernetes)
                      message: "must be set if and only if type is Kubernetes: set both or neither"
                      fieldPath: .kubernetes
                    - rule: (self.type == 'S3') == has(self.s3)
                      message: "must be set if and only if type is S3: set both or neither"
                      fieldPath: .s3
                    - rule: "!has(self.postgresql) || !has(self.postgresql.connectionTokens) || !self.postgresql.connectionTokens || (self.postgresql.mode == 'Hold' && self.advance == 'OnGrant')"
                      message: "requires mode Hold and advance OnGrant: change those fields, or remove this one"
                      fieldPath: .postgresql.connectionTokens
                    - rule: "!has(self.postgresql) || !has(self.postgresql.transactionRoles) || self.advance == 'OnGrant'"
                      message: "requires advance OnGrant: change that field, or remove this one"
                      fieldPath: .postgresql.transactionRoles
                    - rule: self.type != 'Kubernetes' || self.advance == 'OnGrant'
                      message: must be OnGrant with type Kubernetes, because a write cannot raise the high-water mark
                      fieldPath: .advance
                    - rule: self.type != 'S3' || self.advance == 'OnGrant'
                      message: must be OnGrant with type S3
                      fieldPath: .advance
                  x-kubernetes-preserve-unknown-fields: true
                keys:
                  type: object
                  properties:
                    maxLive:
                      default: 4096
                      description: "Maximum number of keys with a Lease: 1 to 20000, default 4096. At the limit a new key replaces an idle one, or fails with too_many_keys if all are in use."
                      type: integer
                      minimum: 1
                      maximum: 20000
                      format: int32
                    idleSeconds:
                      default: 60
                      description: "Seconds after which the Lease and high-water mark of a free key are removed: 1 to 86400, default 60."
                      type: integer
                      minimum: 1
                      maximum: 86400
                      format: int32
                  description: Gives the resource one lock per key, such as a tenant or shard. Every request must then name a key. Use {} for the defaults. Cannot be added or removed later.
                  x-kubernetes-preserve-unknown-fields: true
              x-kubernetes-preserve-unknown-fields: true
            status:
              type: object
              properties:
                observedGeneration:
                  description: metadata.generation that this status is based on, or -1 until Fenceline has written a status.
                  format: int64
                  type: integer
                guarantee:
                  description: "The guarantee in effect: Fenced (stale tokens are rejected, as verified by a probe), Transactional (transactions that present a stale token are rejected, writes without a token are not), Idempotent (one effect per key) or Advisory (overlap is reduced, not prevented)."
                  type: string
                  enum:
                    - Fenced
                    - Transactional
                    - Idempotent
                    - Advisory
                issuer:
                  description: Identity of the cluster that may issue tokens. Other clusters are rejected.
                  type: string
                holder:
                  type: object
                  properties:
                    identity:
                      type: string
                      description: "holderIdentity of the Lease: pod:<uid>/<attempt> or user:<hash>/<attempt>."
                    display:
                      type: string
                      description: "What the HOLDER column shows: label, pod or identity; with (expired) once the lease has expired."
                    pod:
                      description: Name of the holder's pod, in this namespace.
                      type: string
                    label:
                      description: "Display name supplied by the holder: up to 128 characters."
                      type: string
                    token:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "The holder's token: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                    since:
                      type: string
                      description: "When the lease was granted: RFC 3339."
                      format: date-time
                  required:
                    - identity
                    - display
                    - token
                    - since
                  description: "The current holder; absent while the resource is free. Informational: the Lease is authoritative."
                  x-kubernetes-preserve-unknown-fields: true
                waiters:
                  description: Waiting attempts, summed over all replicas of the coordinator.
                  type: integer
                  minimum: 0
                  maximum: 2147483647
                  format: int32
                waitersByReplica:
                  description: Waiting attempts, by name of the coordinator's replica.
                  type: object
                  additionalProperties:
                    type: object
                    properties:
                      count:
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        description: Waiting attempts on this replica.
                        format: int32
                      names:
                        description: "Display names of the first waiters, in order: up to 5."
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
                          x-kubernetes-preserve-unknown-fields: true
                      beat:
                        description: Heartbeat counter. If it stops increasing, the replica is gone.
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                    required:
                      - count
                    description: One replica.
                    x-kubernetes-preserve-unknown-fields: true
                transfers:
                  description: "Recent ownership transfers, newest last: up to 10."
                  x-kubernetes-list-type: atomic
                  maxItems: 10
                  type: array
                  items:
                    type: object
                    properties:
                      token:
                        type: string
                        pattern: ^(0|[1-9][0-9]{0,18})$
                        description: "Token of the new holder, or the last token if there is no new holder: a decimal string."
                        x-kubernetes-validations:
                          - rule: size(self) < 19 || self <= '9223372036854775807'
                            message: must not exceed the maximum token, 9223372036854775807
                      from:
                        description: Identity of the previous holder, if any.
                        type: string
                      fromName:
                        description: Label or pod name of the previous holder, if any.
                        type: string
                      to:
                        description: Identity of the new holder, if any.
                        type: string
                      toName:
                        description: Label or pod name of the new holder, if any.
                        type: string
                      reason:
                        type: string
                        description: "Cause of the transfer: Granted, Released, Expired, Forced or Deleted."
                      by:
                        description: "With reason Forced: who force-released the lease, and why."
                        type: string
                      endTime:
                        type: string
                        description: "When the previous lease was observed to end, if the resource was then free: RFC 3339."
                        format: date-time
                      time:
                        type: string
                        description: "When the transfer was observed: RFC 3339."
                        format: date-time
                      refused:
                        description: Stale writes that the boundary rejected between this transfer and the next grant.
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                      presented:
                        description: Whether the new holder presented its token to the boundary. Absent if unknown.
                        type: boolean
                    required:
                      - token
                      - reason
                      - time
                    description: An ownership transfer.
                    x-kubernetes-preserve-unknown-fields: true
                earlierTransfers:
                  description: "Ownership transfers older than those in transfers, newest last: up to 10."
                  x-kubernetes-list-type: atomic
                  maxItems: 10
                  type: array
                  items:
                    type: object
                    properties:
                      token:
                        type: string
                        pattern: ^(0|[1-9][0-9]{0,18})$
                        description: "Token of the new holder, or the last token if there is no new holder: a decimal string."
                        x-kubernetes-validations:
                          - rule: size(self) < 19 || self <= '9223372036854775807'
                            message: must not exceed the maximum token, 9223372036854775807
                      from:
                        description: Identity of the previous holder, if any.
                        type: string
                      fromName:
                        description: Label or pod name of the previous holder, if any.
                        type: string
                      to:
                        description: Identity of the new holder, if any.
                        type: string
                      toName:
                        description: Label or pod name of the new holder, if any.
                        type: string
                      reason:
                        type: string
                        description: "Cause of the transfer: Granted, Released, Expired, Forced or Deleted."
                      by:
                        description: "With reason Forced: who force-released the lease, and why."
                        type: string
                      endTime:
                        type: string
                        description: "When the previous lease was observed to end, if the resource was then free: RFC 3339."
                        format: date-time
                      time:
                        type: string
                        description: "When the transfer was observed: RFC 3339."
                        format: date-time
                      refused:
                        description: Stale writes that the boundary rejected between this transfer and the next grant.
                        type: integer
                        minimum: 0
                        maximum: 2147483647
                        format: int32
                      presented:
                        description: Whether the new holder presented its token to the boundary. Absent if unknown.
                        type: boolean
                    required:
                      - token
                      - reason
                      - time
                    description: An ownership transfer.
                    x-kubernetes-preserve-unknown-fields: true
                keyHistory:
                  description: "Recent leases of keys that ended without a release, newest last: up to 100, and 10 per key."
                  maxItems: 100
                  x-kubernetes-list-type: atomic
                  type: array
                  items:
                    type: object
                    properties:
                      key:
                        type: string
                        description: The key, percent-encoded.
                      holder:
                        type: string
                        description: Identity of the holder.
                      name:
                        description: Label or pod name of the holder, if any.
                        type: string
                      token:
                        type: string
                        pattern: ^(0|[1-9][0-9]{0,18})$
                        description: "The holder's token: a decimal string."
                        x-kubernetes-validations:
                          - rule: size(self) < 19 || self <= '9223372036854775807'
                            message: must not exceed the maximum token, 9223372036854775807
                      since:
                        type: string
                        description: "When the lease was granted: RFC 3339."
                        format: date-time
                      time:
                        type: string
                        description: "When the end was observed: RFC 3339."
                        format: date-time
                      reason:
                        type: string
                        description: "Why the lease ended: Expired, Forced or Deleted."
                      by:
                        description: "With reason Forced: who force-released the lease, and why."
                        type: string
                      next:
                        description: The next grant of the key, if it was observed.
                        type: object
                        properties:
                          holder:
                            type: string
                            description: Identity of the holder.
                          name:
                            description: Label or pod name of the holder, if any.
                            type: string
                          token:
                            type: string
                            pattern: ^(0|[1-9][0-9]{0,18})$
                            description: "The holder's token: a decimal string."
                            x-kubernetes-validations:
                              - rule: size(self) < 19 || self <= '9223372036854775807'
                                message: must not exceed the maximum token, 9223372036854775807
                        required:
                          - holder
                          - token
                        x-kubernetes-preserve-unknown-fields: true
                    required:
                      - key
                      - holder
                      - token
                      - time
                      - reason
                    description: A lease of a key that ended without a release.
                    x-kubernetes-preserve-unknown-fields: true
                tokens:
                  description: Informational copies of values in the Lease and the token sequence.
                  type: object
                  properties:
                    granted:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Highest token granted, from the Lease: a decimal string. Absent before the first grant."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                    ceiling:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Upper bound of all issued tokens, from the sequence: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                    store:
                      description: The store that issues tokens. It differs from spec.tokens.store during a change. Absent until the other store has a standby sequence.
                      type: string
                      enum:
                        - Status
                        - PostgreSQL
                  x-kubernetes-preserve-unknown-fields: true
                boundary:
                  description: Last observed state of the boundary.
                  type: object
                  properties:
                    roles:
                      description: The database roles that the guarantee covers, as of the last probe. Omitted if every role needs a token.
                      type: object
                      properties:
                        fenced:
                          maxItems: 256
                          type: array
                          items:
                            type: string
                            maxLength: 63
                          description: "Login roles that need a token: up to 256."
                        exempt:
                          maxItems: 256
                          type: array
                          items:
                            type: string
                            maxLength: 63
                          description: "Login roles that need no token, whether or not they have write privileges: up to 256."
                        truncated:
                          description: "true if a list is incomplete: see fenceline guard verify."
                          type: boolean
                      required:
                        - fenced
                        - exempt
                      x-kubernetes-preserve-unknown-fields: true
                    evidence:
                      type: object
                      properties:
                        presented:
                          type: integer
                          minimum: 0
                          maximum: 2147483647
                          description: Grants whose token the boundary accepted in a committed operation.
                          format: int32
                        notPresented:
                          type: integer
                          minimum: 0
                          maximum: 2147483647
                          description: Grants that ended without presenting their token.
                          format: int32
                        unknown:
                          type: integer
                          minimum: 0
                          maximum: 2147483647
                          description: Grants that are still held, or whose evidence may have been lost.
                          format: int32
                        consecutiveNotPresented:
                          type: integer
                          minimum: 0
                          maximum: 2147483647
                          description: Grants in notPresented that followed the last presented token.
                          format: int32
                      required:
                        - presented
                        - notPresented
                        - unknown
                        - consecutiveNotPresented
                      description: Whether the last 20 grants, or 1000 with keys, presented their tokens. Absent if the boundary records no evidence.
                      x-kubernetes-preserve-unknown-fields: true
                    formerServers:
                      description: The database servers that a restart, restore or failover has replaced, newest first. The gateway claims no side effect on them.
                      x-kubernetes-list-type: atomic
                      maxItems: 8
                      type: array
                      items:
                        type: string
                    grantedMark:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "The boundary's high-water mark: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                    verifiedTime:
                      type: string
                      description: "When a probe last verified that the boundary rejects a stale token: RFC 3339."
                      format: date-time
                    refusedStaleTime:
                      type: string
                      description: "When the boundary last rejected a stale write: RFC 3339."
                      format: date-time
                  x-kubernetes-preserve-unknown-fields: true
                conditions:
                  description: "Conditions of the resource: up to 16, one of each type."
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
                        description: "Condition type: Ready, LeaseBound, BoundaryGuarded, TokensConsistent, NeedsReconciliation, WorkerBlocked or TokenNotPresented."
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
              description: "Observed state. Written only by Fenceline, and informational: the Lease determines ownership."
              x-kubernetes-preserve-unknown-fields: true
              default:
                observedGeneration: -1
          x-kubernetes-validations:
            - rule: self.spec.tokens.store == oldSelf.spec.tokens.store || oldSelf.?status.?tokens.?store.hasValue()
              message: "cannot be changed until status.tokens.store is set: configure the installation's database, upgrade its schema, and wait for the resource to become Ready"
              fieldPath: .spec.tokens.store
