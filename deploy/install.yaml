# Generated from the chart's defaults by `npm run render`. Do not edit.
# The default image is never pulled. To use your own, see fenceline docs getting-started/installation#the-default-image.
apiVersion: v1
kind: Namespace
metadata:
  name: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
    fenceline.dev/keep: "true"
    pod-security.kubernetes.io/enforce: restricted
---
# Source: fenceline/templates/pod-disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fenceline
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
    app.kubernetes.io/instance: fenceline
    app.kubernetes.io/version: "0.3.0"
    app.kubernetes.io/managed-by: kubectl
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: fenceline
      app.kubernetes.io/instance: fenceline
---
# Source: fenceline/templates/rbac/controller-service-account.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fenceline-controller
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
---
# Source: fenceline/templates/config.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: fenceline-config
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
    app.kubernetes.io/instance: fenceline
    app.kubernetes.io/version: "0.3.0"
    app.kubernetes.io/managed-by: kubectl
data:
  config.yaml: |
    namespace: fenceline-system
    listen: { port: 8443 }
    logLevel: info
    metricsPerResource: false
    certificate:
      secret: fenceline-tls
      managed:
        names: ["fenceline.fenceline-system.svc","fenceline.fenceline-system.svc.cluster.local","fenceline.fenceline-system","fenceline-gateway.fenceline-system.svc","fenceline-gateway.fenceline-system.svc.cluster.local","fenceline-gateway.fenceline-system","localhost"]
    injection:
      image: ghcr.io/fenceline/fenceline:0.3.0
      imagePullPolicy: Never
      server: https://fenceline.fenceline-system.svc:8443
      cpu: "20m"
      memory: "96Mi"
      logLevel: info
---
# Source: fenceline/templates/crds/fencedresources.yaml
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
---
# Source: fenceline/templates/crds/fencedsequences.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fencedsequences.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
    fenceline.dev/keep: "true"
  annotations:
    fenceline.dev/version: 0.3.0
    helm.sh/resource-policy: keep
spec:
  group: fenceline.dev
  scope: Cluster
  names:
    kind: FencedSequence
    listKind: FencedSequenceList
    plural: fencedsequences
    singular: fencedsequence
    shortNames:
      - fs
    categories:
      - fenceline
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Resource
          type: string
          jsonPath: .spec.resource
          description: Resource that the sequence belongs to.
        - name: Ceiling
          type: string
          jsonPath: .status.ceiling
          description: Upper bound of all issued tokens.
        - name: Sealed
          type: boolean
          jsonPath: .status.sealed
          description: Whether reservations are disabled.
      schema:
        openAPIV3Schema:
          type: object
          description: The sequence of fencing tokens of one FencedResource. It outlives the resource, its Lease and its namespace, so that tokens never decrease.
          required:
            - spec
          properties:
            apiVersion:
              type: string
              description: "API version: fenceline.dev/v1alpha1."
            kind:
              type: string
              description: Always FencedSequence.
            metadata:
              type: object
            spec:
              type: object
              properties:
                resource:
                  type: string
                  maxLength: 317
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?\/[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                  description: "The resource, as namespace/name: up to 317 characters. The object's name is a hash of it."
              required:
                - resource
              description: The resource that this sequence belongs to. Immutable.
              x-kubernetes-validations:
                - rule: self == oldSelf
                  message: "cannot be changed: each resource has a sequence of its own"
              x-kubernetes-preserve-unknown-fields: true
            status:
              type: object
              properties:
                base:
                  type: string
                  pattern: ^(0|[1-9][0-9]{0,18})$
                  description: "Initial ceiling of the sequence: a decimal string. Tokens above it may have been issued."
                  x-kubernetes-validations:
                    - rule: size(self) < 19 || self <= '9223372036854775807'
                      message: must not exceed the maximum token, 9223372036854775807
                ceiling:
                  type: string
                  pattern: ^(0|[1-9][0-9]{0,18})$
                  description: "Upper bound of all issued tokens: a decimal string. It never decreases."
                  x-kubernetes-validations:
                    - rule: size(self) < 19 || self <= '9223372036854775807'
                      message: must not exceed the maximum token, 9223372036854775807
                    - rule: size(self) > size(oldSelf) || (size(self) == size(oldSelf) && self >= oldSelf)
                      message: "cannot decrease: tokens above it may have been issued"
                      messageExpression: "'cannot decrease from ' + oldSelf + ' to ' + self + ': tokens above it may have been issued'"
                uid:
                  type: string
                  minLength: 1
                  maxLength: 64
                  description: "metadata.uid of the object that this status was written for: 1 to 64 characters. A mismatch identifies a copy, which is treated as empty and rolled back."
                issuer:
                  type: string
                  minLength: 1
                  maxLength: 253
                  description: "Identity of the cluster that issues the tokens: 1 to 253 characters. Other clusters are rejected."
                sealed:
                  default: false
                  description: If true, the resource has moved to another store and no more tokens can be reserved here. Default false.
                  type: boolean
                database:
                  description: "With the PostgreSQL token store: the range that the database may issue. Tokens continue above it after a restore."
                  type: object
                  properties:
                    server:
                      type: string
                      minLength: 1
                      maxLength: 253
                      description: "Identifies one run of the database server: 1 to 253 characters. A restart, failover or restore changes it."
                    base:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Upper bound of the tokens issued before this run: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                    limit:
                      type: string
                      pattern: ^(0|[1-9][0-9]{0,18})$
                      description: "Upper bound of all tokens that the database has issued: a decimal string."
                      x-kubernetes-validations:
                        - rule: size(self) < 19 || self <= '9223372036854775807'
                          message: must not exceed the maximum token, 9223372036854775807
                  required:
                    - server
                    - base
                    - limit
                  x-kubernetes-preserve-unknown-fields: true
              required:
                - base
                - ceiling
                - uid
                - issuer
              description: State of the sequence. Written only by Fenceline.
              x-kubernetes-validations:
                - rule: size(self.ceiling) > size(self.base) || (size(self.ceiling) == size(self.base) && self.ceiling >= self.base)
                  message: may not be below base
                  fieldPath: .ceiling
                - rule: "!(self.sealed && oldSelf.sealed) || self.ceiling == oldSelf.ceiling"
                  message: cannot change while the sequence is sealed
                  fieldPath: .ceiling
                - rule: self.issuer == oldSelf.issuer || (self.ceiling != oldSelf.ceiling && (size(self.ceiling) > size(oldSelf.ceiling) || (size(self.ceiling) == size(oldSelf.ceiling) && self.ceiling >= oldSelf.ceiling)))
                  message: "may change only together with a higher ceiling: two clusters never issue the same token"
                  fieldPath: .issuer
              x-kubernetes-preserve-unknown-fields: true
          x-kubernetes-validations:
            - rule: "!has(oldSelf.status) || has(self.status)"
              message: "status.ceiling cannot be removed: tokens up to it may have been issued"
---
# Source: fenceline/templates/crds/fencedtasks.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fencedtasks.fenceline.dev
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
---
# Source: fenceline/templates/rbac/admin-cluster-role.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-admin
  labels:
    app.kubernetes.io/name: fenceline
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources]
    verbs: [force, reconcile]
---
# Source: fenceline/templates/rbac/controller-cluster-role.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-controller
  labels:
    app.kubernetes.io/name: fenceline
rules:
  # No delete: only an operator deletes a sequence, with confirmation.
  - apiGroups: [fenceline.dev]
    resources: [fencedsequences]
    verbs: [get, list, watch, create]
  - apiGroups: [fenceline.dev]
    resources: [fencedsequences/status]
    verbs: [update]
  # Authenticates and authorizes callers.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
  # Operators prove their identity by creating one.
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests]
    verbs: [get]
  # The uid of kube-system is the identity of the cluster, which marks the issuer of tokens.
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system]
    verbs: [get]
  # The controller maintains the webhook's caBundle.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [inject.fenceline.dev]
    verbs: [get, update]
---
# Source: fenceline/templates/rbac/edit-cluster-role.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-edit
  labels:
    app.kubernetes.io/name: fenceline
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources]
    verbs: [create, update, patch, delete, deletecollection, acquire, create-task]
  - apiGroups: [fenceline.dev]
    resources: [fencedtasks]
    verbs: [create, update, patch, delete, deletecollection]
---
# Source: fenceline/templates/rbac/operator-cluster-role.yaml
# Lets a user prove their identity to Fenceline and find the installation. It grants nothing on resources or tasks.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-operator
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests]
    verbs: [create]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [inject.fenceline.dev]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [fenceline-ca]
    verbs: [get]
---
# Source: fenceline/templates/rbac/resources-cluster-role.yaml
# Permissions in the served namespaces: all, unless the chart sets `watchNamespaces`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-resources
  labels:
    app.kubernetes.io/name: fenceline
rules:
  # Leases record ownership. Policies deny writes to unrelated Leases, and limit delete to the Leases of keys.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
  # A policy limits patch to the backup annotation.
  - apiGroups: [fenceline.dev]
    resources: [fencedresources, fencedtasks]
    verbs: [get, list, watch, patch]
  - apiGroups: [fenceline.dev]
    resources: [fencedresources/status, fencedtasks/status]
    verbs: [update, patch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # The webhook sizes the agent to fit the namespace's limits.
  - apiGroups: [""]
    resources: [limitranges]
    verbs: [list, watch]
  # The lifecycle state of opted-in pods.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  # Jobs run the attempts of FencedTasks. A policy denies writes to unrelated Jobs.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, patch, delete]
  # For runTask and the TTL of finished tasks. A policy limits both.
  - apiGroups: [fenceline.dev]
    resources: [fencedtasks]
    verbs: [create, delete]
  # The CA bundle for agents, published in each namespace with FencedResources.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [fenceline-ca]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
---
# Source: fenceline/templates/rbac/task-worker-cluster-role.yaml
# Like fenceline-worker, and lets runTask create tasks through the coordinator. Such tasks never have Jobs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-task-worker
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources]
    verbs: [get, acquire, create-task]
---
# Source: fenceline/templates/rbac/view-cluster-role.yaml
# Aggregated into the default roles: `view` reads, `edit` changes and acquires, `admin` also force-releases.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-view
  labels:
    app.kubernetes.io/name: fenceline
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources, fencedtasks]
    verbs: [get, list, watch]
---
# Source: fenceline/templates/rbac/worker-cluster-role.yaml
# Lets a ServiceAccount acquire every resource in the bound namespace. To restrict it, use a Role with resourceNames.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fenceline-worker
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [fenceline.dev]
    resources: [fencedresources]
    verbs: [get, acquire]
---
# Source: fenceline/templates/rbac/controller-cluster-role-binding.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fenceline-controller
  labels:
    app.kubernetes.io/name: fenceline
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fenceline-controller
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: fenceline-system
---
# Source: fenceline/templates/rbac/resources-cluster-role-binding.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fenceline-resources
  labels:
    app.kubernetes.io/name: fenceline
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fenceline-resources
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: fenceline-system
---
# Source: fenceline/templates/rbac/controller-role.yaml
# Access to the Secret with the serving certificate and the CA.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fenceline-controller
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [fenceline-tls]
    verbs: [get, update]
  # RBAC cannot restrict create by resourceNames.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  # Leader election.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [controller.fenceline.dev]
    verbs: [get, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
---
# Source: fenceline/templates/rbac/operator-role.yaml
# Lets a user reach the coordinator and the gateway through the API server.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fenceline-operator
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
---
# Source: fenceline/templates/rbac/controller-role-binding.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fenceline-controller
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: fenceline-controller
subjects:
  - kind: ServiceAccount
    name: fenceline-controller
    namespace: fenceline-system
---
# Source: fenceline/templates/service.yaml
apiVersion: v1
kind: Service
metadata:
  name: fenceline
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
    app.kubernetes.io/instance: fenceline
    app.kubernetes.io/version: "0.3.0"
    app.kubernetes.io/managed-by: kubectl
  annotations:
    fenceline.dev/version: "0.3.0"
    fenceline.dev/roles: "[]"
spec:
  selector:
    app.kubernetes.io/name: fenceline
    app.kubernetes.io/instance: fenceline
  ports:
    - { name: https, port: 8443, targetPort: https }
    - { name: ops, port: 9464, targetPort: ops }
---
# Source: fenceline/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fenceline
  namespace: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
    app.kubernetes.io/instance: fenceline
    app.kubernetes.io/version: "0.3.0"
    app.kubernetes.io/managed-by: kubectl
spec:
  replicas: 2
  strategy:
    # A new replica must be ready before an old one terminates.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels:
      app.kubernetes.io/name: fenceline
      app.kubernetes.io/instance: fenceline
  template:
    metadata:
      labels:
        app.kubernetes.io/name: fenceline
        app.kubernetes.io/instance: fenceline
        app.kubernetes.io/version: "0.3.0"
        app.kubernetes.io/managed-by: kubectl
      annotations:
        checksum/config: 8f497507e41ab156d0c708b4fb3de649acd6bc9adfe56255e9c2c35578624c10
    spec:
      serviceAccountName: fenceline-controller
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: controller
          image: ghcr.io/fenceline/fenceline:0.3.0
          imagePullPolicy: Never
          startupProbe:
            httpGet: { path: /livez, port: ops }
            periodSeconds: 1
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: ops }
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: ops }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args: [controller, --config, /etc/fenceline/config.yaml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name }}
            # Otherwise V8 sizes its young generation from the memory limit, at up to 128 MiB.
            - name: NODE_OPTIONS
              value: --max-semi-space-size=4
            - { name: UV_THREADPOOL_SIZE, value: "32" }
          ports:
            - { name: https, containerPort: 8443 }
            - { name: ops, containerPort: 9464 }
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 160Mi
          volumeMounts:
            - { name: config, mountPath: /etc/fenceline, readOnly: true }
      volumes:
        - name: config
          configMap: { name: fenceline-config }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: fenceline
                    app.kubernetes.io/instance: fenceline
---
# Source: fenceline/templates/webhook.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: inject.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
webhooks:
  - name: inject.fenceline.dev
    admissionReviewVersions:
      - v1
    sideEffects: NoneOnDryRun
    failurePolicy: Fail
    reinvocationPolicy: IfNeeded
    matchPolicy: Equivalent
    timeoutSeconds: 5
    clientConfig:
      service:
        namespace: "fenceline-system"
        name: fenceline
        port: 8443
        path: /v1/admission/pods
    rules:
      - apiGroups:
          - ""
        apiVersions:
          - v1
        operations:
          - CREATE
        resources:
          - pods
        scope: Namespaced
    objectSelector:
      matchLabels:
        fenceline.dev/inject: "true"
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values:
            - kube-system
            - "fenceline-system"
---
# Source: fenceline/templates/policies/added-keys.yaml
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
# Source: fenceline/templates/policies/definition.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: definition.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Deleting a Fenceline CRD deletes all of its objects, so it requires confirmation.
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
    - name: ours
      expression: oldObject != null && oldObject.metadata.name.endsWith('.fenceline.dev')
  validations:
    - expression: oldObject.metadata.name != 'fencedresources.fenceline.dev' || oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == 'fencedresources.fenceline.dev'
      message: "deleting this CRD deletes every FencedResource and ends all leases. To confirm: kubectl annotate crd fencedresources.fenceline.dev fenceline.dev/confirm-delete=fencedresources.fenceline.dev"
      reason: Forbidden
    - expression: oldObject.metadata.name != 'fencedsequences.fenceline.dev' || oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == 'fencedsequences.fenceline.dev'
      message: "tokens of every resource may be reissued without their sequences. To confirm: kubectl annotate crd fencedsequences.fenceline.dev fenceline.dev/confirm-delete=fencedsequences.fenceline.dev"
      reason: Forbidden
    - expression: oldObject.metadata.name != 'fencedtasks.fenceline.dev' || oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == 'fencedtasks.fenceline.dev'
      message: "deleting this CRD deletes every FencedTask with its result and checkpoint. To confirm: kubectl annotate crd fencedtasks.fenceline.dev fenceline.dev/confirm-delete=fencedtasks.fenceline.dev"
      reason: Forbidden
---
# Source: fenceline/templates/policies/fields.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: fields.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Rejects a new unknown spec field under strict field validation or server-side apply.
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
    - expression: size(variables.added) == 0 || !(request.options.?fieldValidation.orValue('Warn') == 'Strict' || dyn(object).metadata.?managedFields.orValue([]).exists(m, m.operation == 'Apply' && m.?manager == request.options.?fieldManager))
      messageExpression: "'unknown field ' + variables.added[0] + ': correct its name, or remove it'"
      message: "the spec has an unknown field: correct its name, or remove it"
      reason: Invalid
---
# Source: fenceline/templates/policies/guarded-objects.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: guarded-objects.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Changing or deleting an object of a Kubernetes boundary requires the current fencing token. Status, finalizers and garbage collection are exempt.
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - key: fenceline.dev/guarded-uid
          operator: Exists
    resourceRules:
      - apiGroups:
          - "*"
        apiVersions:
          - "*"
        operations:
          - UPDATE
          - DELETE
        resources:
          - "*/*"
  matchConditions:
    - name: guarded
      expression: oldObject != null && oldObject.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == oldObject.metadata.?uid.orValue('-') || object != null && object.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == object.metadata.?uid.orValue('-')
  variables:
    - name: guarded
      expression: oldObject != null && oldObject.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == oldObject.metadata.?uid.orValue('-')
    - name: resource
      expression: request.namespace + '/' + oldObject.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('')
    - name: presented
      expression: request.userInfo.?extra[?'fenceline.dev/token'].orValue([]).filter(each, each.startsWith(variables.resource + ':'))
    - name: current
      expression: size(variables.presented) > 0 && variables.presented.all(each, each == variables.resource + ':' + oldObject.metadata.?labels[?'fenceline.dev/mark'].orValue('').split('.')[1])
    - name: record
      expression: "object == null ? '' : string(object.metadata.?annotations[?'fenceline.dev/unguarded'].orValue(''))"
    - name: unguarding
      expression: variables.guarded && variables.record != '' && !(object != null && object.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == object.metadata.?uid.orValue('-'))
    - name: terminating
      expression: has(oldObject.metadata.deletionTimestamp) || has(namespaceObject.metadata.deletionTimestamp)
    - name: exempt
      expression: "request.userInfo.username in ['system:serviceaccount:kube-system:generic-garbage-collector', 'system:serviceaccount:kube-system:namespace-controller', 'system:kube-controller-manager'] || variables.unguarding || (object == null ? variables.terminating : request.?subResource.orValue('') == 'status' && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences || object.metadata.?annotations == oldObject.metadata.?annotations && dyn(object).all(key, key in ['apiVersion', 'kind', 'metadata', 'status'] || key in dyn(oldObject) && dyn(object)[key] == dyn(oldObject)[key]) && dyn(oldObject).all(key, key in ['apiVersion', 'kind', 'metadata', 'status'] || key in dyn(object)) && object.metadata.?labels.orValue({}).all(key, key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid'] || key in oldObject.metadata.?labels.orValue({}) && object.metadata.?labels.orValue({})[key] == oldObject.metadata.?labels.orValue({})[key]) && oldObject.metadata.?labels.orValue({}).all(key, key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid'] || key in object.metadata.?labels.orValue({})) && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences)"
  validations:
    - expression: "!variables.guarded || variables.current || size(variables.presented) == 0"
      messageExpression: "'stale_fencing_token: the request has ' + variables.presented[0] + ', but the current token is ' + oldObject.metadata.?labels[?'fenceline.dev/mark'].orValue('').split('.')[1] + ': stop, and acquire the resource again'"
      message: "stale_fencing_token: stop, and acquire the resource again"
      reason: Forbidden
    - expression: "!variables.guarded || size(variables.presented) > 0 || variables.exempt"
      messageExpression: "'missing_fencing_token: this object is guarded: run the command with \"fenceline exec --resource ' + variables.resource + '\", or in an emergency run \"' + 'fenceline objects unguard ' + variables.resource + ' --reason ...' + '\"'"
      message: 'missing_fencing_token: run the command with "fenceline exec"'
      reason: Forbidden
    - expression: object == null || object.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('') && object.metadata.?labels[?'fenceline.dev/mark'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/mark'].orValue('') && object.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') || variables.unguarding || request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller'] && object != null && object.metadata.?labels[?'fenceline.dev/guarded-uid'].orValue('') == object.metadata.?uid.orValue('-') && (!variables.guarded || object.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('') && int(object.metadata.?labels[?'fenceline.dev/mark'].orValue('').split('.')[1]) > int(oldObject.metadata.?labels[?'fenceline.dev/mark'].orValue('').split('.')[1]))
      message: 'only Fenceline sets the labels fenceline.dev/guarded-by, fenceline.dev/mark, fenceline.dev/guarded-uid, and the mark only increases: use apply or patch without these labels instead of replace, or remove the guard with "fenceline objects unguard"'
      reason: Forbidden
    - expression: "!variables.unguarding || authorizer.group('fenceline.dev').resource('fencedresources').namespace(request.namespace).name(oldObject.metadata.?labels[?'fenceline.dev/guarded-by'].orValue('')).check('force').allowed()"
      messageExpression: "request.userInfo.username + ' may not remove this guard: it needs the verb force on the FencedResource ' + variables.resource"
      message: removing a guard needs the verb force on its FencedResource
      reason: Forbidden
    - expression: "!variables.unguarding || variables.record.startsWith(request.userInfo.username + ': ') && size(variables.record.trim()) > size(request.userInfo.username) + 2"
      messageExpression: "'set the annotation fenceline.dev/unguarded to \"' + request.userInfo.username + ': REASON\"'"
      message: 'set the annotation fenceline.dev/unguarded to "USER: REASON"'
      reason: Invalid
  auditAnnotations:
    - key: unguarded
      valueExpression: "variables.unguarding ? variables.record : ''"
---
# Source: fenceline/templates/policies/heartbeat-leases.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: heartbeat-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: A client must renew each of its keys again within seconds if its heartbeat is deleted, so only Fenceline and namespace deletion remove one.
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - key: fenceline.dev/heartbeat-of
          operator: Exists
    resourceRules:
      - apiGroups:
          - coordination.k8s.io
        apiVersions:
          - v1
        operations:
          - DELETE
        resources:
          - leases
  validations:
    - expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller'] || has(namespaceObject.metadata.deletionTimestamp)
      message: 'this Lease renews the keys of a client, and Fenceline deletes it once it is idle: to free one key, use "fenceline release --force --key"'
      reason: Forbidden
---
# Source: fenceline/templates/policies/key-leases.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: key-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: A key without a Lease is granted at once, so only Fenceline and namespace deletion remove the Lease of a key whose holder may still be running.
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - key: fenceline.dev/key-of
          operator: Exists
    resourceRules:
      - apiGroups:
          - coordination.k8s.io
        apiVersions:
          - v1
        operations:
          - DELETE
        resources:
          - leases
  validations:
    - expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller'] || oldObject.?spec.?holderIdentity.orValue('') == '' && oldObject.metadata.?annotations[?'fenceline.dev/loss'].orValue('') == '' || has(namespaceObject.metadata.deletionTimestamp)
      message: 'the holder of this key may still be running: use "fenceline release --force --key", and Fenceline deletes the Lease once it is idle'
      reason: Forbidden
---
# Source: fenceline/templates/policies/leases.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Only Fenceline writes the Leases of fenced resources. They are created empty and their token never decreases. Deleting one is allowed and only leaves a gap in the tokens.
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
  matchConditions:
    - name: not-routine
      expression: "!((request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']) && oldObject != null && object.metadata.?labels[?'fenceline.dev/resource'].orValue('') != '' && object.metadata.?labels[?'fenceline.dev/resource'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/resource'].orValue('') && object.metadata.?annotations[?'fenceline.dev/credit-uid'] == oldObject.metadata.?annotations[?'fenceline.dev/credit-uid'] && object.metadata.?annotations[?'fenceline.dev/token-ceiling'].orValue('').matches('^[1-9][0-9]{0,17}$') && object.metadata.?annotations[?'fenceline.dev/token'].orValue('').matches('^[1-9][0-9]{0,17}$') && (object.metadata.?annotations[?'fenceline.dev/token'].orValue('') == oldObject.metadata.?annotations[?'fenceline.dev/token'].orValue('') || string(int(object.metadata.?annotations[?'fenceline.dev/token'].orValue('')) - 1) == oldObject.metadata.?annotations[?'fenceline.dev/token'].orValue('')))"
  variables:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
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
      messageExpression: "'Leases with the label fenceline.dev/resource are written only by Fenceline: force-release the resource with \"fenceline release ' + object.metadata.namespace + '/' + object.metadata.?annotations[?'fenceline.dev/resource'].orValue('') + ' --force --reason ...\"'"
      message: 'Leases with the label fenceline.dev/resource are written only by Fenceline: force-release the resource with "fenceline release --force"'
      reason: Forbidden
    - expression: variables.wellFormed
      message: fenceline.dev/token and fenceline.dev/token-ceiling must be decimal strings from 0 to 9223372036854775807 without sign or leading zero
      reason: Invalid
    - expression: variables.fenced || object.?spec.?holderIdentity.orValue('') == '' && variables.token == ''
      message: "a Lease of a fenced resource starts without a holder and without a token: create it empty, then acquire"
      reason: Invalid
    - expression: oldObject == null || variables.fenced || oldObject.?spec.?holderIdentity.orValue('') == ''
      message: "a Lease that has a holder cannot be adopted: wait until it is free, or delete it"
      reason: Invalid
    - expression: object.metadata.?labels[?'fenceline.dev/resource'].orValue('') != '' && (!variables.fenced || object.metadata.?labels[?'fenceline.dev/resource'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/resource'].orValue(''))
      message: "the label fenceline.dev/resource is immutable: delete the Lease instead"
      reason: Invalid
    - expression: "!variables.credited || object.metadata.?annotations[?'fenceline.dev/credit-uid'].orValue('') == oldObject.metadata.?annotations[?'fenceline.dev/credit-uid'].orValue('')"
      message: "fenceline.dev/credit-uid is immutable: it binds the reserved token range to this Lease"
      reason: Invalid
    - expression: "!variables.credited || !variables.wellFormed || int('0' + variables.token) >= int('0' + variables.oldToken)"
      messageExpression: "'fenceline.dev/token cannot decrease from ' + variables.oldToken + ' to ' + (variables.token == '' ? 'nothing' : variables.token) + ': tokens must keep increasing'"
      message: "fenceline.dev/token cannot decrease: tokens must keep increasing"
      reason: Invalid
---
# Source: fenceline/templates/policies/object-lists.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: object-lists.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "Prevents privilege escalation: guarding a Kubernetes object requires permission to update it."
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
  matchConditions:
    - name: kubernetes
      expression: object.?spec.?boundary.?kubernetes.hasValue()
  variables:
    - name: added
      expression: object.spec.boundary.kubernetes.objects.filter(each, oldObject == null || !has(oldObject.spec.boundary.kubernetes) || !(each in oldObject.spec.boundary.kubernetes.objects))
    - name: checks
      expression: "variables.added.map(each, authorizer.group(each.apiVersion.contains('/') ? each.apiVersion.split('/')[0] : '').resource(each.resource).namespace(request.namespace).name(each.name))"
    - name: messages
      expression: "variables.added.map(each, request.userInfo.username + ' may not update ' + each.resource + '/' + each.name + ', which spec.boundary.kubernetes.objects lists: request update permission on that object')"
  validations:
    - expression: size(variables.added) <= 0 || variables.checks[0].check('update').allowed()
      messageExpression: string(variables.messages[0])
      reason: Forbidden
    - expression: size(variables.added) <= 1 || variables.checks[1].check('update').allowed()
      messageExpression: string(variables.messages[1])
      reason: Forbidden
    - expression: size(variables.added) <= 2 || variables.checks[2].check('update').allowed()
      messageExpression: string(variables.messages[2])
      reason: Forbidden
    - expression: size(variables.added) <= 3 || variables.checks[3].check('update').allowed()
      messageExpression: string(variables.messages[3])
      reason: Forbidden
    - expression: size(variables.added) <= 4 || variables.checks[4].check('update').allowed()
      messageExpression: string(variables.messages[4])
      reason: Forbidden
    - expression: size(variables.added) <= 5 || variables.checks[5].check('update').allowed()
      messageExpression: string(variables.messages[5])
      reason: Forbidden
    - expression: size(variables.added) <= 6 || variables.checks[6].check('update').allowed()
      messageExpression: string(variables.messages[6])
      reason: Forbidden
    - expression: size(variables.added) <= 7 || variables.checks[7].check('update').allowed()
      messageExpression: string(variables.messages[7])
      reason: Forbidden
    - expression: size(variables.added) <= 8 || variables.checks[8].check('update').allowed()
      messageExpression: string(variables.messages[8])
      reason: Forbidden
    - expression: size(variables.added) <= 9 || variables.checks[9].check('update').allowed()
      messageExpression: string(variables.messages[9])
      reason: Forbidden
    - expression: size(variables.added) <= 10 || variables.checks[10].check('update').allowed()
      messageExpression: string(variables.messages[10])
      reason: Forbidden
    - expression: size(variables.added) <= 11 || variables.checks[11].check('update').allowed()
      messageExpression: string(variables.messages[11])
      reason: Forbidden
    - expression: size(variables.added) <= 12 || variables.checks[12].check('update').allowed()
      messageExpression: string(variables.messages[12])
      reason: Forbidden
    - expression: size(variables.added) <= 13 || variables.checks[13].check('update').allowed()
      messageExpression: string(variables.messages[13])
      reason: Forbidden
    - expression: size(variables.added) <= 14 || variables.checks[14].check('update').allowed()
      messageExpression: string(variables.messages[14])
      reason: Forbidden
    - expression: size(variables.added) <= 15 || variables.checks[15].check('update').allowed()
      messageExpression: string(variables.messages[15])
      reason: Forbidden
    - expression: size(variables.added) <= 16 || variables.checks[16].check('update').allowed()
      messageExpression: string(variables.messages[16])
      reason: Forbidden
    - expression: size(variables.added) <= 17 || variables.checks[17].check('update').allowed()
      messageExpression: string(variables.messages[17])
      reason: Forbidden
    - expression: size(variables.added) <= 18 || variables.checks[18].check('update').allowed()
      messageExpression: string(variables.messages[18])
      reason: Forbidden
    - expression: size(variables.added) <= 19 || variables.checks[19].check('update').allowed()
      messageExpression: string(variables.messages[19])
      reason: Forbidden
    - expression: size(variables.added) <= 20 || variables.checks[20].check('update').allowed()
      messageExpression: string(variables.messages[20])
      reason: Forbidden
    - expression: size(variables.added) <= 21 || variables.checks[21].check('update').allowed()
      messageExpression: string(variables.messages[21])
      reason: Forbidden
    - expression: size(variables.added) <= 22 || variables.checks[22].check('update').allowed()
      messageExpression: string(variables.messages[22])
      reason: Forbidden
    - expression: size(variables.added) <= 23 || variables.checks[23].check('update').allowed()
      messageExpression: string(variables.messages[23])
      reason: Forbidden
---
# Source: fenceline/templates/policies/own-jobs.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-jobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's accounts create, change and delete only the Jobs of FencedTasks.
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
          - DELETE
        resources:
          - jobs
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
  validations:
    - expression: object != null || oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'FencedTask')
      message: Fenceline deletes only Jobs that belong to a FencedTask
      reason: Forbidden
    - expression: object == null || object.metadata.?labels[?'fenceline.dev/task'].hasValue() && (oldObject != null || object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'FencedTask'))
      message: Fenceline creates only Jobs that belong to a FencedTask, and changes only Jobs with the label fenceline.dev/task
      reason: Forbidden
    - expression: request.operation != 'UPDATE' || oldObject.metadata.?labels[?'fenceline.dev/task'].hasValue() && object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])
      message: Fenceline does not adopt existing Jobs
      reason: Forbidden
---
# Source: fenceline/templates/policies/own-lease-deletions.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-lease-deletions.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's accounts delete only the Leases of keys.
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups:
          - coordination.k8s.io
        apiVersions:
          - v1
        operations:
          - DELETE
        resources:
          - leases
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
  validations:
    - expression: oldObject.metadata.?labels[?'fenceline.dev/key-of'].hasValue()
      message: Fenceline deletes only Leases with the label fenceline.dev/key-of
      reason: Forbidden
---
# Source: fenceline/templates/policies/own-leases.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's accounts write only the Leases of fenced resources and the leader election Lease.
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions:
        - key: fenceline.dev/resource
          operator: DoesNotExist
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
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
  validations:
    - expression: object.metadata.?labels[?'fenceline.dev/resource'].hasValue() || object.metadata.namespace == 'fenceline-system' && object.metadata.name == 'controller.fenceline.dev'
      message: Fenceline writes only Leases with the label fenceline.dev/resource, and controller.fenceline.dev in fenceline-system
      reason: Forbidden
---
# Source: fenceline/templates/policies/own-objects.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-objects.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Apart from the status, Fenceline's accounts change only their own annotations on FencedResources and FencedTasks.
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
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
  validations:
    - expression: object.metadata.?generation == oldObject.metadata.?generation && object.metadata.?labels == oldObject.metadata.?labels && object.metadata.?finalizers == oldObject.metadata.?finalizers && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences && object.metadata.?annotations.orValue({}).all(key, key in ['fenceline.dev/backup-state', 'fenceline.dev/additional-locks'] || oldObject.metadata.?annotations[?key] == object.metadata.?annotations[?key]) && oldObject.metadata.?annotations.orValue({}).all(key, key in ['fenceline.dev/backup-state', 'fenceline.dev/additional-locks'] || object.metadata.?annotations[?key] == oldObject.metadata.?annotations[?key])
      message: Fenceline changes only the annotations fenceline.dev/backup-state and fenceline.dev/additional-locks
      reason: Forbidden
---
# Source: fenceline/templates/policies/own-tasks.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: own-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Fenceline's accounts create only FencedTasks without Jobs, and delete only finished ones with a TTL.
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
          - fencedtasks
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
  validations:
    - expression: object == null || !has(object.spec.jobTemplate)
      message: Fenceline creates only FencedTasks without spec.jobTemplate
      reason: Forbidden
    - expression: object != null || has(oldObject.spec.ttlSecondsAfterFinished) && has(oldObject.status) && oldObject.status.state in ['Succeeded', 'Failed']
      message: Fenceline deletes only finished FencedTasks with spec.ttlSecondsAfterFinished
      reason: Forbidden
---
# Source: fenceline/templates/policies/pods.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: pods.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Rejects opted-in pods that have no agent, even if the webhook is unavailable, ignored or deleted, and makes their Fenceline settings immutable.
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
    - name: repositories
      expression: "'ghcr.io/fenceline/fenceline'.split(' ')"
    - name: agents
      expression: object.spec.?initContainers.orValue([]).filter(c, c.name == 'fenceline-agent')
  validations:
    - expression: oldObject != null || variables.inject in ['true', 'false']
      message: the label fenceline.dev/inject must be "true" or "false"
      reason: Invalid
    - expression: oldObject != null || variables.inject != 'true' || size(variables.agents) == 1
      message: "this pod opts in to Fenceline (label fenceline.dev/inject) but has no agent: the webhook inject.fenceline.dev is missing, is ignored, or does not serve this namespace"
      reason: Forbidden
    - expression: oldObject != null || variables.inject != 'true' || variables.agents.all(c, variables.repositories.exists(r, [':', '@'].exists(end, c.image.startsWith(r + end) || c.image.contains('/' + r.substring(r.indexOf('/') + 1) + end))) && !has(c.command) && c.?args.orValue([]) == ['agent'] && c.?restartPolicy.orValue('') == 'Always' && !has(c.lifecycle) && c.?ports.orValue([]).all(p, string(p.containerPort) == '7474') && has(c.startupProbe) && has(c.startupProbe.httpGet) && string(c.startupProbe.httpGet.port) == '7474')
      message: "the container fenceline-agent is not the one that Fenceline injects (image of ghcr.io/fenceline/fenceline or a mirror of it, its arguments, port and probe): remove it from the pod, and let the webhook add it"
      reason: Forbidden
    - expression: oldObject == null || variables.inject != 'true' || variables.agents.all(c, variables.repositories.exists(r, [':', '@'].exists(end, c.image.startsWith(r + end) || c.image.contains('/' + r.substring(r.indexOf('/') + 1) + end))) || oldObject.spec.?initContainers.orValue([]).exists(o, o.name == c.name && o.image == c.image))
      message: "the container fenceline-agent must keep an image of ghcr.io/fenceline/fenceline: change only the images of other containers"
      reason: Forbidden
    - expression: oldObject == null || object.metadata.?labels[?'fenceline.dev/inject'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/inject'].orValue('')
      message: "the label fenceline.dev/inject of a pod is immutable: create a new pod"
      reason: Invalid
    - expression: oldObject == null || object.metadata.?labels[?'fenceline.dev/task'].orValue('') == oldObject.metadata.?labels[?'fenceline.dev/task'].orValue('')
      message: "the label fenceline.dev/task of a pod is immutable because its agent has read it: create a new pod"
      reason: Invalid
    - expression: oldObject == null || ['fenceline.dev/resources', 'fenceline.dev/on-demand', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/proxies', 'fenceline.dev/yield-after', 'fenceline.dev/gateway', 'fenceline.dev/key', 'fenceline.dev/key-from', 'fenceline.dev/connection-tokens', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'].all(key, object.metadata.?annotations[?key].orValue('') == oldObject.metadata.?annotations[?key].orValue(''))
      message: "the annotations fenceline.dev/… of a pod are immutable because its agent has read them: create a new pod"
      reason: Invalid
---
# Source: fenceline/templates/policies/resources.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: resources.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "Prevents privilege escalation: referencing a Secret requires permission to read it, and a large increase of the token floor requires the verb force."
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
    - expression: "!object.?spec.?boundary.?s3.?secretRef.hasValue() || oldObject != null && has(oldObject.spec.boundary.s3) && object.spec.boundary.s3 == oldObject.spec.boundary.s3 || authorizer.group('').resource('secrets').namespace(object.metadata.namespace).name(object.spec.boundary.s3.secretRef.name).check('get').allowed()"
      messageExpression: "request.userInfo.username + ' may not get the Secret ' + object.metadata.namespace + '/' + object.spec.boundary.s3.secretRef.name + ', which spec.boundary.s3.secretRef references: request get permission on that Secret'"
      message: referencing a Secret in spec.boundary.s3.secretRef requires get permission on that Secret
      reason: Forbidden
    - expression: "!object.?spec.?boundary.?s3.?workerSecretRef.hasValue() || oldObject != null && has(oldObject.spec.boundary.s3) && object.spec.boundary.s3 == oldObject.spec.boundary.s3 || authorizer.group('').resource('secrets').namespace(object.metadata.namespace).name(object.spec.boundary.s3.workerSecretRef.name).check('get').allowed()"
      messageExpression: "request.userInfo.username + ' may not get the Secret ' + object.metadata.namespace + '/' + object.spec.boundary.s3.workerSecretRef.name + ', which spec.boundary.s3.workerSecretRef references: request get permission on that Secret'"
      message: referencing a Secret in spec.boundary.s3.workerSecretRef requires get permission on that Secret
      reason: Forbidden
    - expression: int(object.spec.tokens.floor) - variables.oldFloor <= 4294967296 || authorizer.group('fenceline.dev').resource('fencedresources').namespace(object.metadata.namespace).name(object.metadata.name).check('force').allowed()
      messageExpression: "'raising spec.tokens.floor to ' + object.spec.tokens.floor + ' skips more than 2^32 tokens: it needs the verb force on this FencedResource, which ' + request.userInfo.username + ' lacks'"
      message: raising spec.tokens.floor by more than 2^32 needs the verb force on this FencedResource
      reason: Forbidden
    - expression: int(object.spec.tokens.floor) <= 4611686018427387904 || int(object.spec.tokens.floor) == variables.oldFloor || object.metadata.?annotations[?'fenceline.dev/confirm-floor'].orValue('') == object.spec.tokens.floor
      messageExpression: "'spec.tokens.floor ' + object.spec.tokens.floor + ' permanently uses up more than half of the tokens of this name, even if the resource is recreated. To confirm, set the annotation fenceline.dev/confirm-floor=' + object.spec.tokens.floor"
      message: a spec.tokens.floor above 2^62 must be repeated in the annotation fenceline.dev/confirm-floor
      reason: Forbidden
---
# Source: fenceline/templates/policies/restored-tasks.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: restored-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Prevents a replica of version 0.1.0 from treating a restored FencedTask as a new one.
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
          - fencedtasks
          - fencedtasks/status
  matchConditions:
    - name: ours
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
    - name: unobserved
      expression: dyn(oldObject).?status.?observedGeneration.orValue(0) == -1
    - name: restored
      expression: "oldObject.metadata.?annotations[?'fenceline.dev/backup-state'].orValue('') == '' ? oldObject.metadata.?labels[?'velero.io/restore-name'].hasValue() : !oldObject.metadata.?annotations[?'fenceline.dev/backup-state'].orValue('').contains(string(dyn(oldObject).metadata.uid))"
  validations:
    - expression: dyn(object).?status.?observedGeneration.orValue(0) > 0
      message: "the status of a restored FencedTask must be rebuilt by version 0.2.0 or later: finish the upgrade of Fenceline"
      reason: Forbidden
---
# Source: fenceline/templates/policies/sequence-copies.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sequence-copies.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Rejects a status that was written for another FencedSequence, such as one restored from a backup.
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
# Source: fenceline/templates/policies/sequences.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sequences.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Only Fenceline creates sequences. Deleting one can make tokens decrease, so it requires confirmation, even from Fenceline.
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
      expression: request.userInfo.username in ['system:serviceaccount:fenceline-system:fenceline-controller']
    - name: resource
      expression: "oldObject == null ? '' : string(oldObject.spec.resource)"
  validations:
    - expression: oldObject != null || variables.ours
      message: "sequences are created only by Fenceline: create a FencedResource instead"
      reason: Forbidden
    - expression: oldObject == null || authorizer.group('fenceline.dev').resource('fencedresources').namespace(variables.resource.split('/')[0]).name(variables.resource.split('/')[1]).check('force').allowed()
      messageExpression: "request.userInfo.username + ' may not delete the sequence of ' + variables.resource + ': it needs the verb force on this FencedResource'"
      message: deleting a sequence needs the verb force on its FencedResource
      reason: Forbidden
    - expression: oldObject == null || oldObject.metadata.?annotations[?'fenceline.dev/confirm-delete'].orValue('') == variables.resource
      messageExpression: "'tokens of ' + variables.resource + ' may be reissued without this sequence. To confirm: kubectl annotate fencedsequence ' + oldObject.metadata.name + ' fenceline.dev/confirm-delete=' + variables.resource"
      message: "tokens may be reissued without this sequence: set the annotation fenceline.dev/confirm-delete to spec.resource first"
      reason: Forbidden
---
# Source: fenceline/templates/policies/status.yaml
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
# Source: fenceline/templates/policies/tasks.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: "Prevents privilege escalation: Fenceline creates a task's Jobs, so setting jobTemplate requires permission to create Jobs in the namespace."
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
      messageExpression: "request.userInfo.username + ' may not create Jobs in ' + object.metadata.namespace + ', which setting spec.jobTemplate requires: request create permission on Jobs'"
      message: setting spec.jobTemplate requires permission to create Jobs in the namespace
      reason: Forbidden
---
# Source: fenceline/templates/policies/warn-cronjobs.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-cronjobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns about cronjobs whose pod template has invalid or ineffective Fenceline settings.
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
      expression: "object.spec.jobTemplate.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.jobTemplate.spec.template.?metadata.?labels, object.spec.jobTemplate.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/') && !(key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid', 'fenceline.dev/unguarded']))) ? '-' : 'false') != 'false'"
    - name: person
      expression: "!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')"
  variables:
    - name: template
      expression: object.spec.jobTemplate.spec.template
    - name: inject
      expression: "object.spec.jobTemplate.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.jobTemplate.spec.template.?metadata.?labels, object.spec.jobTemplate.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/') && !(key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid', 'fenceline.dev/unguarded']))) ? '-' : 'false')"
    - name: resources
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/resources'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: onDemand
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-demand'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: onlyOnDemand
      expression: size(variables.resources) == 0 && size(variables.onDemand) > 0
    - name: wait
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block')
    - name: task
      expression: variables.template.?metadata.?labels[?'fenceline.dev/task'].orValue('')
    - name: proxies
      expression: "['istio-init', 'istio-validation', 'istio-proxy', 'linkerd-init', 'linkerd-network-validator', 'linkerd-proxy', 'kuma-init', 'kuma-validation', 'kuma-sidecar', 'consul-connect-inject-init', 'consul-dataplane'] + variables.template.?metadata.?annotations[?'fenceline.dev/proxies'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')"
    - name: covered
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/containers'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
  validations:
    - expression: variables.inject != '-'
      message: 'its pods run without a token: fenceline.dev settings apply only with the label fenceline.dev/inject: "true" on the pod template'
    - expression: variables.inject in ['true', '-']
      message: 'its pods will be rejected: the label fenceline.dev/inject of the pod template must be "true" or "false"'
    - expression: size(variables.resources) > 0 || size(variables.onDemand) > 0
      message: "its pods will be rejected: name the resources in the annotation fenceline.dev/resources of the pod template"
    - expression: size(variables.resources) <= 8 && variables.resources.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
      message: "its pods will be rejected: fenceline.dev/resources of the pod template is invalid: give 1 to 8 names of FencedResources, comma-separated"
    - expression: size(variables.onDemand) <= 8 && variables.onDemand.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && !(name in variables.resources))
      message: "its pods will be rejected: fenceline.dev/on-demand of the pod template is invalid: give 1 to 8 names of FencedResources that are not in fenceline.dev/resources, comma-separated"
    - expression: "!variables.onlyOnDemand || variables.template.?metadata.?annotations.orValue({}).all(key, !(key in ['fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/yield-after', 'fenceline.dev/gateway', 'fenceline.dev/key', 'fenceline.dev/key-from', 'fenceline.dev/connection-tokens']))"
      message: "its pods will be rejected: annotations for waiting, loss, keys, connection tokens and the gateway apply only to fenceline.dev/resources, not to fenceline.dev/on-demand: remove them"
    - expression: variables.template.?metadata.?annotations.orValue({}).all(key, !key.startsWith('fenceline.dev/') || key in ['fenceline.dev/resources', 'fenceline.dev/on-demand', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/proxies', 'fenceline.dev/yield-after', 'fenceline.dev/gateway', 'fenceline.dev/key', 'fenceline.dev/key-from', 'fenceline.dev/connection-tokens', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'])
      message: "its pods will be rejected: an annotation fenceline.dev/… of the pod template is unknown: check its spelling"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/gateway'].orValue('').split(',').map(name, name.trim()).filter(name, name != '').all(name, name in variables.resources)
      message: "its pods will be rejected: fenceline.dev/gateway of the pod template must list resources from fenceline.dev/resources"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('0') != '' && size(bytes(variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('0'))) <= 256
      message: "its pods will be rejected: fenceline.dev/key of the pod template is invalid: give 1 to 256 bytes of well-formed UTF-8 without NUL"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue('JobIndex').matches('^(?:JobIndex|StatefulSetOrdinal|label:[\\w./-]+)$')
      message: "its pods will be rejected: fenceline.dev/key-from of the pod template is invalid: give JobIndex, StatefulSetOrdinal or label:NAME"
    - expression: "'' in [variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue(''), variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('')]"
      message: "its pods will be rejected: fenceline.dev/key and fenceline.dev/key-from are both set: remove one of them"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('PGOPTIONS').matches('^ *[A-Za-z_][\\w.-]* *(, *[A-Za-z_][\\w.-]* *)*$') && !(variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('PGOPTIONS') in ['true', 'false'])
      message: "its pods will be rejected: fenceline.dev/connection-tokens of the pod template is invalid: give PGOPTIONS or the names of environment variables with database URLs, comma-separated"
    - expression: "variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('') == '' || variables.wait != 'Start' && variables.template.spec.containers.all(c, has(c.command) || (size(variables.covered) > 0 ? !(c.name in variables.covered) : c.name in variables.proxies)) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || !(c.name in variables.covered))"
      message: "its pods will be rejected: fenceline.dev/connection-tokens wraps the command of each container that receives the token: set command in each, and use a fenceline.dev/wait other than Start"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('Terminate') in ['Terminate', 'Report']
      message: "its pods will be rejected: fenceline.dev/on-loss of the pod template is invalid: give Terminate or Report"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block') in ['Block', 'Fail', 'Start', 'Skip']
      message: "its pods will be rejected: fenceline.dev/wait of the pod template is invalid: give Block or Fail or Start or Skip"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never') == 'Never' || variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never')) <= 604800
      message: "its pods will be rejected: fenceline.dev/yield-after of the pod template is invalid: give whole seconds from 1 to 604800, or Never"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1')) <= 604800
      message: "its pods will be rejected: fenceline.dev/wait-timeout of the pod template is invalid: give whole seconds from 1 to 604800"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('') == '' || variables.wait == 'Block'
      message: "its pods will be rejected: fenceline.dev/wait-timeout requires fenceline.dev/wait: Block: remove one of them"
    - expression: "!('fenceline.dev/containers' in variables.template.?metadata.?annotations.orValue({})) || size(variables.covered) > 0 && variables.covered.all(name, variables.template.spec.containers.exists(c, c.name == name) || variables.template.spec.?initContainers.orValue([]).exists(c, c.name == name))"
      message: "its pods will be rejected: fenceline.dev/containers of the pod template is empty or names an unknown container: correct it, or remove it"
    - expression: variables.wait != 'Skip' || variables.template.spec.?restartPolicy.orValue('Always') != 'Always' && variables.template.spec.containers.all(c, has(c.command) || c.name in variables.proxies) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || c.name in variables.proxies || c.?restartPolicy.orValue('') == 'Always')
      message: "its pods will be rejected: fenceline.dev/wait: Skip wraps the command of each container: set command in each, and set restartPolicy to Never"
    - expression: variables.task == '' || variables.task.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && size(variables.task) <= 52 && size(variables.resources) == 1 && variables.wait != 'Start'
      message: "its pods will be rejected: the label fenceline.dev/task of the pod template must name a FencedTask, and requires exactly the task's resource and a fenceline.dev/wait other than Start"
    - expression: object.metadata.?labels[?'fenceline.dev/task'].orValue('') in ['', variables.task]
      message: "its pods are not attempts of the FencedTask that its own label fenceline.dev/task names: put the label on the pod template"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m').matches('^(?:(\\d{1,4})m|(\\d(?:\\.\\d{1,3})?))$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('10m')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('1000m')) <= 0
      message: "its pods will be rejected: fenceline.dev/agent-cpu of the pod template is invalid: give 10m to 1000m"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi').matches('^(\\d{1,3})Mi$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('48Mi')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('512Mi')) <= 0
      message: "its pods will be rejected: fenceline.dev/agent-memory of the pod template is invalid: give 48Mi to 512Mi"
    - expression: "!variables.template.spec.?hostNetwork.orValue(false)"
      message: "its pods will be rejected: on the host's network agent ports would conflict. Remove hostNetwork"
    - expression: "!(variables.template.spec.?os.?name.orValue('') == 'windows' || variables.template.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') == 'windows')"
      message: "its pods will be rejected: the agent runs on Linux. Remove the label fenceline.dev/inject"
    - expression: "variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('') == 'Report' || variables.onlyOnDemand || variables.template.spec.containers.all(c, !has(c.livenessProbe) || has(c.livenessProbe.httpGet) && !has(c.livenessProbe.httpGet.host) || has(c.livenessProbe.tcpSocket) && !has(c.livenessProbe.tcpSocket.host) || (size(variables.covered) > 0 ? !(c.name in variables.covered) : c.name in variables.proxies)) && variables.template.spec.?initContainers.orValue([]).all(c, !has(c.livenessProbe) || has(c.livenessProbe.httpGet) && !has(c.livenessProbe.httpGet.host) || has(c.livenessProbe.tcpSocket) && !has(c.livenessProbe.tcpSocket.host) || !(c.name in variables.covered))"
      message: "a container has a livenessProbe that the agent cannot forward, so it is not stopped when the lease is lost: use an httpGet or tcpSocket probe without host, or watch the lease state"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue('') != 'JobIndex' || object.spec.jobTemplate.spec.?completionMode.orValue('') == 'Indexed'
      message: "its pods will be rejected: fenceline.dev/key-from: JobIndex needs an index: set completionMode to Indexed"
    - expression: variables.onlyOnDemand || object.spec.jobTemplate.spec.?podReplacementPolicy.orValue('') == 'Failed'
      message: "a replacement would start, and wait, while the old pod is still terminating: set podReplacementPolicy to Failed"
    - expression: variables.onlyOnDemand || variables.template.spec.?restartPolicy.orValue('') == 'Never'
      message: "after a lost lease, a restart in place is delayed by the kubelet's back-off: set restartPolicy to Never, so that each attempt is a pod of its own"
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') in ['true', 'false']
      message: 'its pods will not get the label fenceline.dev/active: the label fenceline.dev/active-standby of the pod template must be "true" or "false"'
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') != 'true' || authorizer.serviceAccount('fenceline-system', 'fenceline-controller').group('').resource('pods').namespace(request.namespace).check('patch').allowed()
      message: "its pods will not get the label fenceline.dev/active, because the controller may not patch pods: upgrade Fenceline's chart with activeStandby.enabled=true"
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') != 'true' || !variables.onlyOnDemand
      message: "its pods will not get the label fenceline.dev/active, which does not follow locks on demand: name a resource in fenceline.dev/resources"
    - expression: "!variables.template.?metadata.?labels[?'fenceline.dev/active'].hasValue()"
      message: "only Fenceline sets fenceline.dev/active: remove it from the pod template and the workload's selector, and keep it in the Service's selector"
---
# Source: fenceline/templates/policies/warn-deployments.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-deployments.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns about deployments whose pod template has invalid or ineffective Fenceline settings.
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
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/') && !(key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid', 'fenceline.dev/unguarded']))) ? '-' : 'false') != 'false'"
    - name: person
      expression: "!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')"
  variables:
    - name: template
      expression: object.spec.template
    - name: inject
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/') && !(key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid', 'fenceline.dev/unguarded']))) ? '-' : 'false')"
    - name: resources
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/resources'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: onDemand
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-demand'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: onlyOnDemand
      expression: size(variables.resources) == 0 && size(variables.onDemand) > 0
    - name: wait
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block')
    - name: task
      expression: variables.template.?metadata.?labels[?'fenceline.dev/task'].orValue('')
    - name: proxies
      expression: "['istio-init', 'istio-validation', 'istio-proxy', 'linkerd-init', 'linkerd-network-validator', 'linkerd-proxy', 'kuma-init', 'kuma-validation', 'kuma-sidecar', 'consul-connect-inject-init', 'consul-dataplane'] + variables.template.?metadata.?annotations[?'fenceline.dev/proxies'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')"
    - name: covered
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/containers'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
  validations:
    - expression: variables.inject != '-'
      message: 'its pods run without a token: fenceline.dev settings apply only with the label fenceline.dev/inject: "true" on the pod template'
    - expression: variables.inject in ['true', '-']
      message: 'its pods will be rejected: the label fenceline.dev/inject of the pod template must be "true" or "false"'
    - expression: size(variables.resources) > 0 || size(variables.onDemand) > 0
      message: "its pods will be rejected: name the resources in the annotation fenceline.dev/resources of the pod template"
    - expression: size(variables.resources) <= 8 && variables.resources.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
      message: "its pods will be rejected: fenceline.dev/resources of the pod template is invalid: give 1 to 8 names of FencedResources, comma-separated"
    - expression: size(variables.onDemand) <= 8 && variables.onDemand.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && !(name in variables.resources))
      message: "its pods will be rejected: fenceline.dev/on-demand of the pod template is invalid: give 1 to 8 names of FencedResources that are not in fenceline.dev/resources, comma-separated"
    - expression: "!variables.onlyOnDemand || variables.template.?metadata.?annotations.orValue({}).all(key, !(key in ['fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/yield-after', 'fenceline.dev/gateway', 'fenceline.dev/key', 'fenceline.dev/key-from', 'fenceline.dev/connection-tokens']))"
      message: "its pods will be rejected: annotations for waiting, loss, keys, connection tokens and the gateway apply only to fenceline.dev/resources, not to fenceline.dev/on-demand: remove them"
    - expression: variables.template.?metadata.?annotations.orValue({}).all(key, !key.startsWith('fenceline.dev/') || key in ['fenceline.dev/resources', 'fenceline.dev/on-demand', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/proxies', 'fenceline.dev/yield-after', 'fenceline.dev/gateway', 'fenceline.dev/key', 'fenceline.dev/key-from', 'fenceline.dev/connection-tokens', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'])
      message: "its pods will be rejected: an annotation fenceline.dev/… of the pod template is unknown: check its spelling"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/gateway'].orValue('').split(',').map(name, name.trim()).filter(name, name != '').all(name, name in variables.resources)
      message: "its pods will be rejected: fenceline.dev/gateway of the pod template must list resources from fenceline.dev/resources"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('0') != '' && size(bytes(variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('0'))) <= 256
      message: "its pods will be rejected: fenceline.dev/key of the pod template is invalid: give 1 to 256 bytes of well-formed UTF-8 without NUL"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue('JobIndex').matches('^(?:JobIndex|StatefulSetOrdinal|label:[\\w./-]+)$')
      message: "its pods will be rejected: fenceline.dev/key-from of the pod template is invalid: give JobIndex, StatefulSetOrdinal or label:NAME"
    - expression: "'' in [variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue(''), variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('')]"
      message: "its pods will be rejected: fenceline.dev/key and fenceline.dev/key-from are both set: remove one of them"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('PGOPTIONS').matches('^ *[A-Za-z_][\\w.-]* *(, *[A-Za-z_][\\w.-]* *)*$') && !(variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('PGOPTIONS') in ['true', 'false'])
      message: "its pods will be rejected: fenceline.dev/connection-tokens of the pod template is invalid: give PGOPTIONS or the names of environment variables with database URLs, comma-separated"
    - expression: "variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('') == '' || variables.wait != 'Start' && variables.template.spec.containers.all(c, has(c.command) || (size(variables.covered) > 0 ? !(c.name in variables.covered) : c.name in variables.proxies)) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || !(c.name in variables.covered))"
      message: "its pods will be rejected: fenceline.dev/connection-tokens wraps the command of each container that receives the token: set command in each, and use a fenceline.dev/wait other than Start"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('Terminate') in ['Terminate', 'Report']
      message: "its pods will be rejected: fenceline.dev/on-loss of the pod template is invalid: give Terminate or Report"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block') in ['Block', 'Fail', 'Start', 'Skip']
      message: "its pods will be rejected: fenceline.dev/wait of the pod template is invalid: give Block or Fail or Start or Skip"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never') == 'Never' || variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never')) <= 604800
      message: "its pods will be rejected: fenceline.dev/yield-after of the pod template is invalid: give whole seconds from 1 to 604800, or Never"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1')) <= 604800
      message: "its pods will be rejected: fenceline.dev/wait-timeout of the pod template is invalid: give whole seconds from 1 to 604800"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('') == '' || variables.wait == 'Block'
      message: "its pods will be rejected: fenceline.dev/wait-timeout requires fenceline.dev/wait: Block: remove one of them"
    - expression: "!('fenceline.dev/containers' in variables.template.?metadata.?annotations.orValue({})) || size(variables.covered) > 0 && variables.covered.all(name, variables.template.spec.containers.exists(c, c.name == name) || variables.template.spec.?initContainers.orValue([]).exists(c, c.name == name))"
      message: "its pods will be rejected: fenceline.dev/containers of the pod template is empty or names an unknown container: correct it, or remove it"
    - expression: variables.wait != 'Skip' || variables.template.spec.?restartPolicy.orValue('Always') != 'Always' && variables.template.spec.containers.all(c, has(c.command) || c.name in variables.proxies) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || c.name in variables.proxies || c.?restartPolicy.orValue('') == 'Always')
      message: "its pods will be rejected: fenceline.dev/wait: Skip wraps the command of each container: set command in each, and set restartPolicy to Never"
    - expression: variables.task == '' || variables.task.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && size(variables.task) <= 52 && size(variables.resources) == 1 && variables.wait != 'Start'
      message: "its pods will be rejected: the label fenceline.dev/task of the pod template must name a FencedTask, and requires exactly the task's resource and a fenceline.dev/wait other than Start"
    - expression: object.metadata.?labels[?'fenceline.dev/task'].orValue('') in ['', variables.task]
      message: "its pods are not attempts of the FencedTask that its own label fenceline.dev/task names: put the label on the pod template"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m').matches('^(?:(\\d{1,4})m|(\\d(?:\\.\\d{1,3})?))$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('10m')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('1000m')) <= 0
      message: "its pods will be rejected: fenceline.dev/agent-cpu of the pod template is invalid: give 10m to 1000m"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi').matches('^(\\d{1,3})Mi$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('48Mi')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('512Mi')) <= 0
      message: "its pods will be rejected: fenceline.dev/agent-memory of the pod template is invalid: give 48Mi to 512Mi"
    - expression: "!variables.template.spec.?hostNetwork.orValue(false)"
      message: "its pods will be rejected: on the host's network agent ports would conflict. Remove hostNetwork"
    - expression: "!(variables.template.spec.?os.?name.orValue('') == 'windows' || variables.template.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') == 'windows')"
      message: "its pods will be rejected: the agent runs on Linux. Remove the label fenceline.dev/inject"
    - expression: "variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('') == 'Report' || variables.onlyOnDemand || variables.template.spec.containers.all(c, !has(c.livenessProbe) || has(c.livenessProbe.httpGet) && !has(c.livenessProbe.httpGet.host) || has(c.livenessProbe.tcpSocket) && !has(c.livenessProbe.tcpSocket.host) || (size(variables.covered) > 0 ? !(c.name in variables.covered) : c.name in variables.proxies)) && variables.template.spec.?initContainers.orValue([]).all(c, !has(c.livenessProbe) || has(c.livenessProbe.httpGet) && !has(c.livenessProbe.httpGet.host) || has(c.livenessProbe.tcpSocket) && !has(c.livenessProbe.tcpSocket.host) || !(c.name in variables.covered))"
      message: "a container has a livenessProbe that the agent cannot forward, so it is not stopped when the lease is lost: use an httpGet or tcpSocket probe without host, or watch the lease state"
    - expression: variables.onlyOnDemand || variables.wait == 'Start' || variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue('') == 'StatefulSetOrdinal' || object.spec.?replicas.orValue(1) <= 1
      message: "only one replica can hold the resource and the others wait without ever being ready: set replicas to 1, or fenceline.dev/wait to Start for hot standbys"
    - expression: variables.onlyOnDemand || variables.wait == 'Start' || !has(object.spec.strategy) || object.spec.strategy.?type.orValue('') == 'Recreate' || has(object.spec.strategy.rollingUpdate) && has(object.spec.strategy.rollingUpdate.maxSurge) && string(object.spec.strategy.rollingUpdate.maxSurge) in ['0', '0%']
      message: "its rollout will deadlock: the new pod waits for the resource of the old one, which is kept until the new one is ready. Set strategy to Recreate, maxSurge to 0, or fenceline.dev/wait to Start"
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') in ['true', 'false']
      message: 'its pods will not get the label fenceline.dev/active: the label fenceline.dev/active-standby of the pod template must be "true" or "false"'
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') != 'true' || authorizer.serviceAccount('fenceline-system', 'fenceline-controller').group('').resource('pods').namespace(request.namespace).check('patch').allowed()
      message: "its pods will not get the label fenceline.dev/active, because the controller may not patch pods: upgrade Fenceline's chart with activeStandby.enabled=true"
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') != 'true' || !variables.onlyOnDemand
      message: "its pods will not get the label fenceline.dev/active, which does not follow locks on demand: name a resource in fenceline.dev/resources"
    - expression: "!variables.template.?metadata.?labels[?'fenceline.dev/active'].hasValue()"
      message: "only Fenceline sets fenceline.dev/active: remove it from the pod template and the workload's selector, and keep it in the Service's selector"
---
# Source: fenceline/templates/policies/warn-fields.yaml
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
# Source: fenceline/templates/policies/warn-jobs.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-jobs.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns about jobs whose pod template has invalid or ineffective Fenceline settings.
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
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/') && !(key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid', 'fenceline.dev/unguarded']))) ? '-' : 'false') != 'false'"
    - name: person
      expression: "!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')"
  variables:
    - name: template
      expression: object.spec.template
    - name: inject
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/') && !(key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid', 'fenceline.dev/unguarded']))) ? '-' : 'false')"
    - name: resources
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/resources'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: onDemand
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-demand'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: onlyOnDemand
      expression: size(variables.resources) == 0 && size(variables.onDemand) > 0
    - name: wait
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block')
    - name: task
      expression: variables.template.?metadata.?labels[?'fenceline.dev/task'].orValue('')
    - name: proxies
      expression: "['istio-init', 'istio-validation', 'istio-proxy', 'linkerd-init', 'linkerd-network-validator', 'linkerd-proxy', 'kuma-init', 'kuma-validation', 'kuma-sidecar', 'consul-connect-inject-init', 'consul-dataplane'] + variables.template.?metadata.?annotations[?'fenceline.dev/proxies'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')"
    - name: covered
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/containers'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
  validations:
    - expression: variables.inject != '-'
      message: 'its pods run without a token: fenceline.dev settings apply only with the label fenceline.dev/inject: "true" on the pod template'
    - expression: variables.inject in ['true', '-']
      message: 'its pods will be rejected: the label fenceline.dev/inject of the pod template must be "true" or "false"'
    - expression: size(variables.resources) > 0 || size(variables.onDemand) > 0
      message: "its pods will be rejected: name the resources in the annotation fenceline.dev/resources of the pod template"
    - expression: size(variables.resources) <= 8 && variables.resources.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
      message: "its pods will be rejected: fenceline.dev/resources of the pod template is invalid: give 1 to 8 names of FencedResources, comma-separated"
    - expression: size(variables.onDemand) <= 8 && variables.onDemand.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && !(name in variables.resources))
      message: "its pods will be rejected: fenceline.dev/on-demand of the pod template is invalid: give 1 to 8 names of FencedResources that are not in fenceline.dev/resources, comma-separated"
    - expression: "!variables.onlyOnDemand || variables.template.?metadata.?annotations.orValue({}).all(key, !(key in ['fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/yield-after', 'fenceline.dev/gateway', 'fenceline.dev/key', 'fenceline.dev/key-from', 'fenceline.dev/connection-tokens']))"
      message: "its pods will be rejected: annotations for waiting, loss, keys, connection tokens and the gateway apply only to fenceline.dev/resources, not to fenceline.dev/on-demand: remove them"
    - expression: variables.template.?metadata.?annotations.orValue({}).all(key, !key.startsWith('fenceline.dev/') || key in ['fenceline.dev/resources', 'fenceline.dev/on-demand', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/proxies', 'fenceline.dev/yield-after', 'fenceline.dev/gateway', 'fenceline.dev/key', 'fenceline.dev/key-from', 'fenceline.dev/connection-tokens', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'])
      message: "its pods will be rejected: an annotation fenceline.dev/… of the pod template is unknown: check its spelling"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/gateway'].orValue('').split(',').map(name, name.trim()).filter(name, name != '').all(name, name in variables.resources)
      message: "its pods will be rejected: fenceline.dev/gateway of the pod template must list resources from fenceline.dev/resources"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('0') != '' && size(bytes(variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('0'))) <= 256
      message: "its pods will be rejected: fenceline.dev/key of the pod template is invalid: give 1 to 256 bytes of well-formed UTF-8 without NUL"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue('JobIndex').matches('^(?:JobIndex|StatefulSetOrdinal|label:[\\w./-]+)$')
      message: "its pods will be rejected: fenceline.dev/key-from of the pod template is invalid: give JobIndex, StatefulSetOrdinal or label:NAME"
    - expression: "'' in [variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue(''), variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('')]"
      message: "its pods will be rejected: fenceline.dev/key and fenceline.dev/key-from are both set: remove one of them"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('PGOPTIONS').matches('^ *[A-Za-z_][\\w.-]* *(, *[A-Za-z_][\\w.-]* *)*$') && !(variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('PGOPTIONS') in ['true', 'false'])
      message: "its pods will be rejected: fenceline.dev/connection-tokens of the pod template is invalid: give PGOPTIONS or the names of environment variables with database URLs, comma-separated"
    - expression: "variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('') == '' || variables.wait != 'Start' && variables.template.spec.containers.all(c, has(c.command) || (size(variables.covered) > 0 ? !(c.name in variables.covered) : c.name in variables.proxies)) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || !(c.name in variables.covered))"
      message: "its pods will be rejected: fenceline.dev/connection-tokens wraps the command of each container that receives the token: set command in each, and use a fenceline.dev/wait other than Start"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('Terminate') in ['Terminate', 'Report']
      message: "its pods will be rejected: fenceline.dev/on-loss of the pod template is invalid: give Terminate or Report"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block') in ['Block', 'Fail', 'Start', 'Skip']
      message: "its pods will be rejected: fenceline.dev/wait of the pod template is invalid: give Block or Fail or Start or Skip"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never') == 'Never' || variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never')) <= 604800
      message: "its pods will be rejected: fenceline.dev/yield-after of the pod template is invalid: give whole seconds from 1 to 604800, or Never"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1')) <= 604800
      message: "its pods will be rejected: fenceline.dev/wait-timeout of the pod template is invalid: give whole seconds from 1 to 604800"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('') == '' || variables.wait == 'Block'
      message: "its pods will be rejected: fenceline.dev/wait-timeout requires fenceline.dev/wait: Block: remove one of them"
    - expression: "!('fenceline.dev/containers' in variables.template.?metadata.?annotations.orValue({})) || size(variables.covered) > 0 && variables.covered.all(name, variables.template.spec.containers.exists(c, c.name == name) || variables.template.spec.?initContainers.orValue([]).exists(c, c.name == name))"
      message: "its pods will be rejected: fenceline.dev/containers of the pod template is empty or names an unknown container: correct it, or remove it"
    - expression: variables.wait != 'Skip' || variables.template.spec.?restartPolicy.orValue('Always') != 'Always' && variables.template.spec.containers.all(c, has(c.command) || c.name in variables.proxies) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || c.name in variables.proxies || c.?restartPolicy.orValue('') == 'Always')
      message: "its pods will be rejected: fenceline.dev/wait: Skip wraps the command of each container: set command in each, and set restartPolicy to Never"
    - expression: variables.task == '' || variables.task.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && size(variables.task) <= 52 && size(variables.resources) == 1 && variables.wait != 'Start'
      message: "its pods will be rejected: the label fenceline.dev/task of the pod template must name a FencedTask, and requires exactly the task's resource and a fenceline.dev/wait other than Start"
    - expression: object.metadata.?labels[?'fenceline.dev/task'].orValue('') in ['', variables.task]
      message: "its pods are not attempts of the FencedTask that its own label fenceline.dev/task names: put the label on the pod template"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m').matches('^(?:(\\d{1,4})m|(\\d(?:\\.\\d{1,3})?))$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('10m')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('1000m')) <= 0
      message: "its pods will be rejected: fenceline.dev/agent-cpu of the pod template is invalid: give 10m to 1000m"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi').matches('^(\\d{1,3})Mi$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('48Mi')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('512Mi')) <= 0
      message: "its pods will be rejected: fenceline.dev/agent-memory of the pod template is invalid: give 48Mi to 512Mi"
    - expression: "!variables.template.spec.?hostNetwork.orValue(false)"
      message: "its pods will be rejected: on the host's network agent ports would conflict. Remove hostNetwork"
    - expression: "!(variables.template.spec.?os.?name.orValue('') == 'windows' || variables.template.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') == 'windows')"
      message: "its pods will be rejected: the agent runs on Linux. Remove the label fenceline.dev/inject"
    - expression: "variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('') == 'Report' || variables.onlyOnDemand || variables.template.spec.containers.all(c, !has(c.livenessProbe) || has(c.livenessProbe.httpGet) && !has(c.livenessProbe.httpGet.host) || has(c.livenessProbe.tcpSocket) && !has(c.livenessProbe.tcpSocket.host) || (size(variables.covered) > 0 ? !(c.name in variables.covered) : c.name in variables.proxies)) && variables.template.spec.?initContainers.orValue([]).all(c, !has(c.livenessProbe) || has(c.livenessProbe.httpGet) && !has(c.livenessProbe.httpGet.host) || has(c.livenessProbe.tcpSocket) && !has(c.livenessProbe.tcpSocket.host) || !(c.name in variables.covered))"
      message: "a container has a livenessProbe that the agent cannot forward, so it is not stopped when the lease is lost: use an httpGet or tcpSocket probe without host, or watch the lease state"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue('') != 'JobIndex' || object.spec.?completionMode.orValue('') == 'Indexed'
      message: "its pods will be rejected: fenceline.dev/key-from: JobIndex needs an index: set completionMode to Indexed"
    - expression: variables.onlyOnDemand || object.spec.?podReplacementPolicy.orValue('') == 'Failed'
      message: "a replacement would start, and wait, while the old pod is still terminating: set podReplacementPolicy to Failed"
    - expression: variables.onlyOnDemand || variables.template.spec.?restartPolicy.orValue('') == 'Never'
      message: "after a lost lease, a restart in place is delayed by the kubelet's back-off: set restartPolicy to Never, so that each attempt is a pod of its own"
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') in ['true', 'false']
      message: 'its pods will not get the label fenceline.dev/active: the label fenceline.dev/active-standby of the pod template must be "true" or "false"'
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') != 'true' || authorizer.serviceAccount('fenceline-system', 'fenceline-controller').group('').resource('pods').namespace(request.namespace).check('patch').allowed()
      message: "its pods will not get the label fenceline.dev/active, because the controller may not patch pods: upgrade Fenceline's chart with activeStandby.enabled=true"
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') != 'true' || !variables.onlyOnDemand
      message: "its pods will not get the label fenceline.dev/active, which does not follow locks on demand: name a resource in fenceline.dev/resources"
    - expression: "!variables.template.?metadata.?labels[?'fenceline.dev/active'].hasValue()"
      message: "only Fenceline sets fenceline.dev/active: remove it from the pod template and the workload's selector, and keep it in the Service's selector"
---
# Source: fenceline/templates/policies/warn-statefulsets.yaml
# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: warn-statefulsets.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    kubernetes.io/description: Warns about statefulsets whose pod template has invalid or ineffective Fenceline settings.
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
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/') && !(key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid', 'fenceline.dev/unguarded']))) ? '-' : 'false') != 'false'"
    - name: person
      expression: "!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')"
  variables:
    - name: template
      expression: object.spec.template
    - name: inject
      expression: "object.spec.template.?metadata.?labels[?'fenceline.dev/inject'].orValue([object.?metadata.?labels, object.?metadata.?annotations, object.spec.template.?metadata.?labels, object.spec.template.?metadata.?annotations].exists(each, each.orValue({}).exists(key, key.startsWith('fenceline.dev/') && !(key in ['fenceline.dev/guarded-by', 'fenceline.dev/mark', 'fenceline.dev/guarded-uid', 'fenceline.dev/unguarded']))) ? '-' : 'false')"
    - name: resources
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/resources'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: onDemand
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-demand'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
    - name: onlyOnDemand
      expression: size(variables.resources) == 0 && size(variables.onDemand) > 0
    - name: wait
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block')
    - name: task
      expression: variables.template.?metadata.?labels[?'fenceline.dev/task'].orValue('')
    - name: proxies
      expression: "['istio-init', 'istio-validation', 'istio-proxy', 'linkerd-init', 'linkerd-network-validator', 'linkerd-proxy', 'kuma-init', 'kuma-validation', 'kuma-sidecar', 'consul-connect-inject-init', 'consul-dataplane'] + variables.template.?metadata.?annotations[?'fenceline.dev/proxies'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')"
    - name: covered
      expression: variables.template.?metadata.?annotations[?'fenceline.dev/containers'].orValue('').split(',').map(name, name.trim()).filter(name, name != '')
  validations:
    - expression: variables.inject != '-'
      message: 'its pods run without a token: fenceline.dev settings apply only with the label fenceline.dev/inject: "true" on the pod template'
    - expression: variables.inject in ['true', '-']
      message: 'its pods will be rejected: the label fenceline.dev/inject of the pod template must be "true" or "false"'
    - expression: size(variables.resources) > 0 || size(variables.onDemand) > 0
      message: "its pods will be rejected: name the resources in the annotation fenceline.dev/resources of the pod template"
    - expression: size(variables.resources) <= 8 && variables.resources.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
      message: "its pods will be rejected: fenceline.dev/resources of the pod template is invalid: give 1 to 8 names of FencedResources, comma-separated"
    - expression: size(variables.onDemand) <= 8 && variables.onDemand.all(name, name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && !(name in variables.resources))
      message: "its pods will be rejected: fenceline.dev/on-demand of the pod template is invalid: give 1 to 8 names of FencedResources that are not in fenceline.dev/resources, comma-separated"
    - expression: "!variables.onlyOnDemand || variables.template.?metadata.?annotations.orValue({}).all(key, !(key in ['fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/yield-after', 'fenceline.dev/gateway', 'fenceline.dev/key', 'fenceline.dev/key-from', 'fenceline.dev/connection-tokens']))"
      message: "its pods will be rejected: annotations for waiting, loss, keys, connection tokens and the gateway apply only to fenceline.dev/resources, not to fenceline.dev/on-demand: remove them"
    - expression: variables.template.?metadata.?annotations.orValue({}).all(key, !key.startsWith('fenceline.dev/') || key in ['fenceline.dev/resources', 'fenceline.dev/on-demand', 'fenceline.dev/on-loss', 'fenceline.dev/wait', 'fenceline.dev/wait-timeout', 'fenceline.dev/containers', 'fenceline.dev/proxies', 'fenceline.dev/yield-after', 'fenceline.dev/gateway', 'fenceline.dev/key', 'fenceline.dev/key-from', 'fenceline.dev/connection-tokens', 'fenceline.dev/agent-cpu', 'fenceline.dev/agent-memory'])
      message: "its pods will be rejected: an annotation fenceline.dev/… of the pod template is unknown: check its spelling"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/gateway'].orValue('').split(',').map(name, name.trim()).filter(name, name != '').all(name, name in variables.resources)
      message: "its pods will be rejected: fenceline.dev/gateway of the pod template must list resources from fenceline.dev/resources"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('0') != '' && size(bytes(variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('0'))) <= 256
      message: "its pods will be rejected: fenceline.dev/key of the pod template is invalid: give 1 to 256 bytes of well-formed UTF-8 without NUL"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue('JobIndex').matches('^(?:JobIndex|StatefulSetOrdinal|label:[\\w./-]+)$')
      message: "its pods will be rejected: fenceline.dev/key-from of the pod template is invalid: give JobIndex, StatefulSetOrdinal or label:NAME"
    - expression: "'' in [variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue(''), variables.template.?metadata.?annotations[?'fenceline.dev/key'].orValue('')]"
      message: "its pods will be rejected: fenceline.dev/key and fenceline.dev/key-from are both set: remove one of them"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('PGOPTIONS').matches('^ *[A-Za-z_][\\w.-]* *(, *[A-Za-z_][\\w.-]* *)*$') && !(variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('PGOPTIONS') in ['true', 'false'])
      message: "its pods will be rejected: fenceline.dev/connection-tokens of the pod template is invalid: give PGOPTIONS or the names of environment variables with database URLs, comma-separated"
    - expression: "variables.template.?metadata.?annotations[?'fenceline.dev/connection-tokens'].orValue('') == '' || variables.wait != 'Start' && variables.template.spec.containers.all(c, has(c.command) || (size(variables.covered) > 0 ? !(c.name in variables.covered) : c.name in variables.proxies)) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || !(c.name in variables.covered))"
      message: "its pods will be rejected: fenceline.dev/connection-tokens wraps the command of each container that receives the token: set command in each, and use a fenceline.dev/wait other than Start"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('Terminate') in ['Terminate', 'Report']
      message: "its pods will be rejected: fenceline.dev/on-loss of the pod template is invalid: give Terminate or Report"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait'].orValue('Block') in ['Block', 'Fail', 'Start', 'Skip']
      message: "its pods will be rejected: fenceline.dev/wait of the pod template is invalid: give Block or Fail or Start or Skip"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never') == 'Never' || variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/yield-after'].orValue('Never')) <= 604800
      message: "its pods will be rejected: fenceline.dev/yield-after of the pod template is invalid: give whole seconds from 1 to 604800, or Never"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1').matches('^[1-9]\\d{0,5}$') && int(variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('1')) <= 604800
      message: "its pods will be rejected: fenceline.dev/wait-timeout of the pod template is invalid: give whole seconds from 1 to 604800"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/wait-timeout'].orValue('') == '' || variables.wait == 'Block'
      message: "its pods will be rejected: fenceline.dev/wait-timeout requires fenceline.dev/wait: Block: remove one of them"
    - expression: "!('fenceline.dev/containers' in variables.template.?metadata.?annotations.orValue({})) || size(variables.covered) > 0 && variables.covered.all(name, variables.template.spec.containers.exists(c, c.name == name) || variables.template.spec.?initContainers.orValue([]).exists(c, c.name == name))"
      message: "its pods will be rejected: fenceline.dev/containers of the pod template is empty or names an unknown container: correct it, or remove it"
    - expression: variables.wait != 'Skip' || variables.template.spec.?restartPolicy.orValue('Always') != 'Always' && variables.template.spec.containers.all(c, has(c.command) || c.name in variables.proxies) && variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || c.name in variables.proxies || c.?restartPolicy.orValue('') == 'Always')
      message: "its pods will be rejected: fenceline.dev/wait: Skip wraps the command of each container: set command in each, and set restartPolicy to Never"
    - expression: variables.task == '' || variables.task.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && size(variables.task) <= 52 && size(variables.resources) == 1 && variables.wait != 'Start'
      message: "its pods will be rejected: the label fenceline.dev/task of the pod template must name a FencedTask, and requires exactly the task's resource and a fenceline.dev/wait other than Start"
    - expression: object.metadata.?labels[?'fenceline.dev/task'].orValue('') in ['', variables.task]
      message: "its pods are not attempts of the FencedTask that its own label fenceline.dev/task names: put the label on the pod template"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m').matches('^(?:(\\d{1,4})m|(\\d(?:\\.\\d{1,3})?))$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('10m')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-cpu'].orValue('10m')).compareTo(quantity('1000m')) <= 0
      message: "its pods will be rejected: fenceline.dev/agent-cpu of the pod template is invalid: give 10m to 1000m"
    - expression: variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi').matches('^(\\d{1,3})Mi$') && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('48Mi')) >= 0 && quantity(variables.template.?metadata.?annotations[?'fenceline.dev/agent-memory'].orValue('48Mi')).compareTo(quantity('512Mi')) <= 0
      message: "its pods will be rejected: fenceline.dev/agent-memory of the pod template is invalid: give 48Mi to 512Mi"
    - expression: "!variables.template.spec.?hostNetwork.orValue(false)"
      message: "its pods will be rejected: on the host's network agent ports would conflict. Remove hostNetwork"
    - expression: "!(variables.template.spec.?os.?name.orValue('') == 'windows' || variables.template.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') == 'windows')"
      message: "its pods will be rejected: the agent runs on Linux. Remove the label fenceline.dev/inject"
    - expression: "variables.template.?metadata.?annotations[?'fenceline.dev/on-loss'].orValue('') == 'Report' || variables.onlyOnDemand || variables.template.spec.containers.all(c, !has(c.livenessProbe) || has(c.livenessProbe.httpGet) && !has(c.livenessProbe.httpGet.host) || has(c.livenessProbe.tcpSocket) && !has(c.livenessProbe.tcpSocket.host) || (size(variables.covered) > 0 ? !(c.name in variables.covered) : c.name in variables.proxies)) && variables.template.spec.?initContainers.orValue([]).all(c, !has(c.livenessProbe) || has(c.livenessProbe.httpGet) && !has(c.livenessProbe.httpGet.host) || has(c.livenessProbe.tcpSocket) && !has(c.livenessProbe.tcpSocket.host) || !(c.name in variables.covered))"
      message: "a container has a livenessProbe that the agent cannot forward, so it is not stopped when the lease is lost: use an httpGet or tcpSocket probe without host, or watch the lease state"
    - expression: variables.onlyOnDemand || variables.wait == 'Start' || variables.template.?metadata.?annotations[?'fenceline.dev/key-from'].orValue('') == 'StatefulSetOrdinal' || object.spec.?replicas.orValue(1) <= 1
      message: "only one replica can hold the resource and the others wait without ever being ready: set replicas to 1, or fenceline.dev/wait to Start for hot standbys"
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') in ['true', 'false']
      message: 'its pods will not get the label fenceline.dev/active: the label fenceline.dev/active-standby of the pod template must be "true" or "false"'
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') != 'true' || authorizer.serviceAccount('fenceline-system', 'fenceline-controller').group('').resource('pods').namespace(request.namespace).check('patch').allowed()
      message: "its pods will not get the label fenceline.dev/active, because the controller may not patch pods: upgrade Fenceline's chart with activeStandby.enabled=true"
    - expression: variables.template.?metadata.?labels[?'fenceline.dev/active-standby'].orValue('false') != 'true' || !variables.onlyOnDemand
      message: "its pods will not get the label fenceline.dev/active, which does not follow locks on demand: name a resource in fenceline.dev/resources"
    - expression: "!variables.template.?metadata.?labels[?'fenceline.dev/active'].hasValue()"
      message: "only Fenceline sets fenceline.dev/active: remove it from the pod template and the workload's selector, and keep it in the Service's selector"
---
# Source: fenceline/templates/policies/warn-tasks.yaml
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
# Source: fenceline/templates/policies/added-keys.yaml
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
---
# Source: fenceline/templates/policies/definition.yaml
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
# Source: fenceline/templates/policies/fields.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: fields.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: fields.fenceline.dev
  validationActions:
    - Deny
---
# Source: fenceline/templates/policies/guarded-objects.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: guarded-objects.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: guarded-objects.fenceline.dev
  validationActions:
    - Deny
---
# Source: fenceline/templates/policies/heartbeat-leases.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: heartbeat-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: heartbeat-leases.fenceline.dev
  validationActions:
    - Deny
---
# Source: fenceline/templates/policies/key-leases.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: key-leases.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: key-leases.fenceline.dev
  validationActions:
    - Deny
---
# Source: fenceline/templates/policies/leases.yaml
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
# Source: fenceline/templates/policies/object-lists.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: object-lists.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: object-lists.fenceline.dev
  validationActions:
    - Deny
---
# Source: fenceline/templates/policies/own-jobs.yaml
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
# Source: fenceline/templates/policies/own-lease-deletions.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-lease-deletions.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-lease-deletions.fenceline.dev
  validationActions:
    - Deny
---
# Source: fenceline/templates/policies/own-leases.yaml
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
# Source: fenceline/templates/policies/own-objects.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-objects.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-objects.fenceline.dev
  validationActions:
    - Deny
---
# Source: fenceline/templates/policies/own-tasks.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: own-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: own-tasks.fenceline.dev
  validationActions:
    - Deny
---
# Source: fenceline/templates/policies/pods.yaml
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
# Source: fenceline/templates/policies/resources.yaml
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
# Source: fenceline/templates/policies/restored-tasks.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: restored-tasks.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
spec:
  policyName: restored-tasks.fenceline.dev
  validationActions:
    - Deny
---
# Source: fenceline/templates/policies/sequence-copies.yaml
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
# Source: fenceline/templates/policies/sequences.yaml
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
# Source: fenceline/templates/policies/status.yaml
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
# Source: fenceline/templates/policies/tasks.yaml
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
# Source: fenceline/templates/policies/warn-cronjobs.yaml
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
# Source: fenceline/templates/policies/warn-deployments.yaml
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
# Source: fenceline/templates/policies/warn-fields.yaml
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
---
# Source: fenceline/templates/policies/warn-jobs.yaml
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
# Source: fenceline/templates/policies/warn-statefulsets.yaml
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
---
# Source: fenceline/templates/policies/warn-tasks.yaml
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
