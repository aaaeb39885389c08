{{- if (.Values.prometheusRule | default dict).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: fenceline
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "fenceline.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $rules := .Files.Get "alerts.yaml" }}
  {{- with .Values.prometheusRule.runbookUrl }}
  {{- $page := printf "runbook_url: %s/${1}.md" (trimSuffix "/" .) }}
  {{- $rules = regexReplaceAll "runbook: kubectl fence runbook (\\w+)" $rules $page }}
  {{- end }}
  {{- $rules | nindent 2 }}
{{- end }}
