{{- if and .Values.serviceMonitor.enabled (include "tiergate.workloads" . | fromJson) }}
{{- range $role, $pods := include "tiergate.workloads" . | fromJson }}
{{- $name := eq $role "proxy" | ternary (printf "%s-admin" .name) .name }}
# The admin port has a Service of its own, so that clients do not reach it.
apiVersion: v1
kind: Service
metadata: {{- include "tiergate.metadata" (dict "root" $ "name" $name "labels" (dict "tiergate-admin" $.Release.Name)) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{ include "tiergate.podLabel" $pods }}
  ports:
    - {name: admin, port: {{ include "tiergate.adminPort" $ }}}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "tiergate.metadata" (dict "root" . "name" .Release.Name "labels" .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      tiergate-admin: {{ .Release.Name | quote }}
  endpoints:
    - port: admin
      {{- with .Values.serviceMonitor.endpoint }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
{{- end }}
