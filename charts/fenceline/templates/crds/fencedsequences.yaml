# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fencedsequences.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
    fenceline.dev/keep: "true"
  annotations:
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
          description: Whose sequence it is.
        - name: Ceiling
          type: string
          jsonPath: .status.ceiling
          description: No token was ever above it.
        - name: Sealed
          type: boolean
          jsonPath: .status.sealed
          description: Nothing is reserved from it.
      schema:
        openAPIV3Schema:
          type: object
          description: The sequence of fencing tokens of one FencedResource. It outlives resource, Lease and namespace, so that tokens never go back.
          required:
            - spec
          properties:
            apiVersion:
              type: string
              description: "Version of this shape: fenceline.dev/v1alpha1."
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
              description: Which resource this is the sequence of. Cannot be changed.
              x-kubernetes-validations:
                - rule: self == oldSelf
                  message: "cannot be changed: each resource has a sequence of its own"
            status:
              type: object
              properties:
                base:
                  type: string
                  pattern: ^(0|[1-9][0-9]{0,18})$
                  description: "Ceiling at which the sequence was opened; above it, tokens may have been handed out: a decimal string."
                  x-kubernetes-validations:
                    - rule: size(self) < 19 || self <= '9223372036854775807'
                      message: "tokens end at 9223372036854775807: give a smaller one"
                ceiling:
                  type: string
                  pattern: ^(0|[1-9][0-9]{0,18})$
                  description: "No token above this one was ever handed out: a decimal string. It never falls."
                  x-kubernetes-validations:
                    - rule: size(self) < 19 || self <= '9223372036854775807'
                      message: "tokens end at 9223372036854775807: give a smaller one"
                    - rule: size(self) > size(oldSelf) || (size(self) == size(oldSelf) && self >= oldSelf)
                      message: "may not fall: tokens above it may have been handed out"
                      messageExpression: "'may not fall from ' + oldSelf + ' to ' + self + ': tokens above it may have been handed out'"
                uid:
                  type: string
                  minLength: 1
                  maxLength: 64
                  description: "metadata.uid of the object for which this was written: 1 to 64 characters. Another one marks a copy, which counts as empty and gone back in time."
                issuer:
                  type: string
                  minLength: 1
                  maxLength: 253
                  description: "Identity of the cluster that issues from it: 1 to 253 characters. Another one is refused."
                sealed:
                  default: false
                  description: "true: nothing is reserved from it any more, for the resource moved to another store. Default false."
                  type: boolean
              required:
                - base
                - ceiling
                - uid
                - issuer
              description: The numbers. Written by Fenceline alone.
              x-kubernetes-validations:
                - rule: size(self.ceiling) > size(self.base) || (size(self.ceiling) == size(self.base) && self.ceiling >= self.base)
                  message: may not be below base
                  fieldPath: .ceiling
                - rule: "!(self.sealed && oldSelf.sealed) || self.ceiling == oldSelf.ceiling"
                  message: may not move while the sequence is sealed
                  fieldPath: .ceiling
                - rule: self.issuer == oldSelf.issuer || (self.ceiling != oldSelf.ceiling && (size(self.ceiling) > size(oldSelf.ceiling) || (size(self.ceiling) == size(oldSelf.ceiling) && self.ceiling >= oldSelf.ceiling)))
                  message: "may change only together with a higher ceiling: two clusters never issue the same token"
                  fieldPath: .issuer
          x-kubernetes-validations:
            - rule: "!has(oldSelf.status) || has(self.status)"
              message: "status.ceiling may not vanish: tokens up to it may have been handed out"
