# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fencedsequences.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
  annotations:
    fenceline.dev/version: 0.3.0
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
