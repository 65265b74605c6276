{{- if (.Values.prometheusRule).enabled }}
{{- $rules := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- with $base := .Values.prometheusRule.runbookBaseUrl }}
  {{- range $rules.groups }}
    {{- range .rules }}
      {{- $_ := set .annotations "runbook_url" (printf "%s/%s" (trimSuffix "/" $base) .annotations.runbook) }}
    {{- end }}
  {{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "tiergate.metadata" (dict "root" . "name" .Release.Name "labels" .Values.prometheusRule.labels) | nindent 2 }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
