{{- with (include "tiergate.workloads" . | fromJson).monitor }}
# One pod: each further one would send the same requests to the brokers, and export the same series.
{{ include "tiergate.deployment" (dict "root" $ "name" .name "config" .config "replicas" 1 "stopDelay" 0 "resources" $.Values.monitorResources) }}
{{- end }}
