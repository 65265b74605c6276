{{- if (.Values.dashboard).enabled }}
{{- $name := printf "%s-dashboard" .Release.Name }}
{{- /* `helm upgrade --reuse-values` has no defaults for values that the installed chart lacked. */}}
{{- $labels := .Values.dashboard.labels | default (dict "grafana_dashboard" "1") }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "tiergate.metadata" (dict "root" . "name" $name "labels" $labels "annotations" .Values.dashboard.annotations) | nindent 2 }}
data:
  tiergate.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
