{{- $proxy := (include "tiergate.workloads" . | fromJson).proxy }}
{{- if and $proxy (not .Values.sidecarOf) }}
{{- $_ := set $proxy "root" . }}
{{- $service := .Values.service }}
{{- /* Until all nodes know that the pod stops. With Local, load balancers must find out by health checks. */}}
{{- $_ := set $proxy "stopDelay" (eq (toString $service.externalTrafficPolicy) "Local" | ternary 30 5) }}
{{ include "tiergate.deployment" $proxy }}
---
apiVersion: v1
kind: Service
metadata: {{- include "tiergate.metadata" (dict "root" . "name" $proxy.name "labels" $service.labels "annotations" $service.annotations) | nindent 2 }}
spec:
  {{- with omit $service "annotations" "labels" "nodePorts" "ports" "selector" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    {{ include "tiergate.podLabel" $proxy }}
  ports:
    {{- range include "tiergate.ports" . | fromJsonArray }}
    - {name: tcp-{{ .target }}, port: {{ .port }}
      {{- if ne .port .target }}, targetPort: {{ .target }}{{ end }}
      {{- with include "tiergate.nodePort" (set . "root" $) }}, nodePort: {{ . }}{{ end }}}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "tiergate.metadata" $proxy | nindent 2 }}
spec:
  maxUnavailable: 1
  # While all brokers are down no pod is ready, and nodes can be drained all the same.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{ include "tiergate.podLabel" $proxy }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "tiergate.metadata" $proxy | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ .Release.Name | quote }}}
  minReplicas: {{ .Values.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
    {{- if include "tiergate.withoutCPU" . | fromJsonArray }}
    # The share of the whole pod is unknown, since a container requests no CPU.
    - type: ContainerResource
      containerResource:
        container: tiergate
    {{- else }}
    - type: Resource
      resource:
    {{- end }}
        name: cpu
        target: {type: Utilization, averageUtilization: {{ .Values.autoscaling.cpuUtilization }}}
  behavior:
    # A pod that stops closes its connections: remove one in ten minutes at most.
    scaleDown:
      stabilizationWindowSeconds: 1800
      policies:
        - {type: Pods, value: 1, periodSeconds: 600}
{{- end }}
