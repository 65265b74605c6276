{{- if .Values.sidecarOf }}
{{- $proxy := set (include "tiergate.workloads" . | fromJson).proxy "root" . }}
{{- if eq (toString .Values.sidecarMethod) "patch" }}
{{- /* The volumes of tiergate: those of these values, and those that earlier patches have added. */}}
{{- $volumes := list }}
{{- $brokers := lookup "apps/v1" "StatefulSet" .Release.Namespace .Values.sidecarOf }}
{{- range concat (include "tiergate.volumes" $proxy | fromYamlArray) (dig "spec" "template" "spec" "volumes" list $brokers) }}
  {{- if regexMatch "^tiergate(-|$)" .name }}{{ $volumes = append $volumes .name | uniq }}{{ end }}
{{- end }}
{{- /* A patch would put tiergate first, before an init container that may write its files. */}}
{{- $order := list }}
{{- range dig "spec" "template" "spec" "initContainers" list $brokers }}{{ $order = append $order (dict "name" .name) }}{{ end }}
# Strategic merge patches for the brokers' StatefulSet, for `kubectl patch`.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "tiergate.metadata" (dict "root" . "name" (printf "%s-patch" .Release.Name)) | nindent 2 }}
data:
  # It first deletes what it adds, so that nothing stays of earlier values.
  add: |
    spec:
      template:
        metadata: {{- include "tiergate.podMetadata" $proxy | nindent 10 }}
        spec:
          {{- with $order }}
          $setElementOrder/initContainers: {{ append . (dict "name" "tiergate") | uniq | toJson }}
          {{- end }}
          initContainers:
            - {name: tiergate, $patch: delete}
            - {{ include "tiergate.container" $proxy | indent 14 | trim }}
              # A sidecar of Kubernetes: it starts before the broker and stops after it.
              restartPolicy: Always
          volumes:
            {{- range $volumes }}
            - {name: {{ . }}, $patch: delete}
            {{- end }}
            {{- include "tiergate.volumes" $proxy | trim | nindent 12 }}
  remove: |
    spec:
      template:
        metadata:
          labels: {tiergate: null}
          annotations: {tiergate/config: null}
        spec:
          initContainers:
            - {name: tiergate, $patch: delete}
          volumes:
            {{- range $volumes }}
            - {name: {{ . }}, $patch: delete}
            {{- end }}
{{- else }}
# Only what tiergate adds to the brokers' StatefulSet. It is merged by
#   kubectl apply --server-side --field-manager tiergate
# Not for a StatefulSet that plain `kubectl apply` has written: use sidecarMethod: patch.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Values.sidecarOf }}
spec:
  template:
    metadata: {{- include "tiergate.podMetadata" $proxy | nindent 6 }}
    spec:
      # A sidecar of Kubernetes: it starts before the broker and stops after it.
      initContainers:
        - {{ include "tiergate.container" $proxy | indent 10 | trim }}
          restartPolicy: Always
      volumes: {{- include "tiergate.volumes" $proxy | trim | nindent 8 }}
{{- end }}
{{- end }}
