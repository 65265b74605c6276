{{- if and (.Values.networkPolicy).enabled (include "tiergate.workloads" . | fromJson) }}
{{- $policy := .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "tiergate.metadata" (dict "root" . "name" .Release.Name) | nindent 2 }}
spec:
  podSelector:
    matchExpressions:
      - key: tiergate
        operator: In
        values:
          {{- range include "tiergate.workloads" . | fromJson }}
          - {{ .name | quote }}
          {{- end }}
  policyTypes: [Ingress{{ if $policy.egress }}, Egress{{ end }}]
  ingress:
    {{- with include "tiergate.ports" . | fromJsonArray }}
    - ports:
        {{- range . }}
        - port: {{ .target }}
        {{- end }}
      {{- with $policy.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with $policy.admin }}
    - ports:
        - port: {{ include "tiergate.adminPort" $ }}
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
  {{- with $policy.egress }}
  egress: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
