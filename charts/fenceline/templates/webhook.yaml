# Generated from src/api and src/manifests by `npm run generate`: change it there.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  {{- if .Values.certManager.enabled }}
  annotations:
    cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/fenceline
  {{- end }}
  name: inject.fenceline.dev
  labels:
    app.kubernetes.io/name: fenceline
webhooks:
  - name: inject.fenceline.dev
    admissionReviewVersions:
      - v1
    sideEffects: NoneOnDryRun
    failurePolicy: {{ (.Values.webhook).failurePolicy | default "Fail" }}
    reinvocationPolicy: IfNeeded
    matchPolicy: Equivalent
    timeoutSeconds: 5
    clientConfig:
      service:
        namespace: "{{ .Release.Namespace }}"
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
            - "{{ .Release.Namespace }}"
        {{- with .Values.watchNamespaces }}
        - key: kubernetes.io/metadata.name
          operator: In
          values: {{ toJson . }}
        {{- end }}
