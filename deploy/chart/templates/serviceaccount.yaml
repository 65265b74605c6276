{{- if (.Values.serviceAccount).create }}
{{- $account := .Values.serviceAccount }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "tiergate.metadata" (dict "root" . "name" ($account.name | default .Release.Name) "annotations" $account.annotations) | nindent 2 }}
{{- end }}
