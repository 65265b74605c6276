{{- range include "tiergate.workloads" . | fromJson }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "tiergate.metadata" (set . "root" $) | nindent 2 }}
data:
  tiergate.yaml: |
    {{- toYaml .config | nindent 4 }}
{{- end }}
