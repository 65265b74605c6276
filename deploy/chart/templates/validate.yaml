{{- /* Refuses values that cannot work, where values.schema.json cannot tell. It renders nothing. */}}
{{- $values := .Values }}
{{- $ports := include "tiergate.ports" . | fromJsonArray }}
{{- $workloads := include "tiergate.workloads" . | fromJson }}
{{- /* The probes and mounts of a container of the value pod are not checked. */}}
{{- $own := include "tiergate.replaced" (dict "root" . "key" "containers") }}

{{- with $values.prepare }}
  {{- if and (not .kind) (or .cluster .selector .bootstrapServers .file) }}
    {{- fail "prepare.kind is missing: want strimzi, apache, confluent, bitnami or file" }}
  {{- end }}
{{- end }}

{{- if not (or $ports $workloads.monitor (and ($values.prepare).kind (not $values.sidecarOf))) }}
  {{- fail "config: no listeners: want at least one, or without sidecarOf a monitor or prepare.kind; see the chart's examples" }}
{{- end }}

{{- /* Probes. */}}
{{- if and (not $own) (include "tiergate.loopback" (include "tiergate.adminAddress" .)) }}
  {{- fail (printf "config.admin.address: Kubernetes' probes cannot reach %s, so pods would be killed: want 0.0.0.0:%s" (include "tiergate.adminAddress" .) (include "tiergate.adminPort" .)) }}
{{- end }}
{{- with dig "admin" "tls" "" $values.config }}
  {{- if and (not $own) .client_ca_file (ne (toString .client_auth | lower) "request") }}
    {{- fail "config.admin.tls.client_ca_file: Kubernetes' probes have no client certificate, so pods would be killed: add client_auth: request" }}
  {{- end }}
{{- end }}

{{- /* tiergate refuses these too, but only in its pod, where a sidecar would take the broker's port down. */}}
{{- range $cluster := $values.config.clusters | default (list $values.config) }}
  {{- $upstream := $cluster.upstream | default dict }}
  {{- $tls := kindIs "map" $upstream.tls | ternary $upstream.tls dict }}
  {{- $encrypted := or (kindIs "map" $upstream.tls) (eq (toString $upstream.tls) "true") }}
  {{- if and $encrypted $cluster.listeners (not $tls.client_identity) (not $own) }}
    {{- if and $tls.cert_file (not $tls.share_identity) }}
      {{- fail "config: every client would reach the brokers with upstream.tls.cert_file, even a client without a certificate: set upstream.tls.client_identity, so that each client keeps its own identity, or upstream.tls.share_identity: true" }}
    {{- end }}
    {{- range $listener := $cluster.listeners }}
    {{- range include "tiergate.ports" (dict "Values" (dict "config" (dict "listeners" (list $listener)))) | fromJsonArray }}
      {{- if not (or (hasKey $listener "tls") (include "tiergate.loopback" .bind)) }}
        {{- fail (printf "config: the brokers have TLS, but clients would send passwords and records to %s unencrypted: give that listener tls: {cert_file: FILE, key_file: FILE}, or tls: false if this network needs no encryption" .bind) }}
      {{- end }}
    {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Files. */}}
{{- $volumes := list }}
{{- range include "tiergate.volumes" (dict "root" . "name" .Release.Name) | fromYamlArray }}
  {{- if has .name $volumes }}{{ fail (printf "volumes: duplicate name %q; the chart has tiergate and tiergate-secret-N" .name) }}{{ end }}
  {{- $volumes = append $volumes .name }}
{{- end }}
{{- $mounts := list }}
{{- range $values.secrets }}{{ $mounts = append $mounts (printf "/secrets/%s" .) }}{{ end }}
{{- range $values.volumeMounts }}
  {{- /* A sidecar may mount volumes of the broker. */}}
  {{- if not (or $values.sidecarOf (has .name $volumes)) }}{{ fail (printf "volumeMounts: no volume %q: add it to volumes" .name) }}{{ end }}
  {{- $mounts = append $mounts (clean .mountPath) }}
{{- end }}
{{- range regexFindAll "_file\":\"/secrets/[^\"$]+\"" (toJson $values.config) -1 }}
  {{- $file := trimPrefix "_file\":" . | trimAll "\"" }}
  {{- $mounted := false }}
  {{- range $mounts }}{{ $mounted = or $mounted (hasPrefix (printf "%s/" .) (printf "%s/" $file)) }}{{ end }}
  {{- if not (or $mounted $own) }}{{ fail (printf "config: nothing is mounted for %s: add %s to secrets" $file (index (splitList "/" $file) 2)) }}{{ end }}
{{- end }}

{{- if $values.sidecarOf }}
  {{- $unused := include "tiergate.podValues" . | fromJson | keys }}
  {{- range list "podLabels" "podAnnotations" }}{{ if get $values . }}{{ $unused = append $unused . }}{{ end }}{{ end }}
  {{- if ($values.networkPolicy).enabled }}{{ $unused = append $unused "networkPolicy" }}{{ end }}
  {{- with $unused }}
    {{- fail (printf "%s: not with sidecarOf, since the pods are the brokers': set it in their StatefulSet" (sortAlpha . | join ", ")) }}
  {{- end }}
  {{- range $values.volumes }}
    {{- if not (hasPrefix "tiergate-" .name) }}
      {{- fail (printf "volumes: invalid name %q: with sidecarOf, want tiergate-%s, so that no volume of the brokers is replaced" .name .name) }}
    {{- end }}
  {{- end }}

  {{- /* `helm template` finds no StatefulSet. */}}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $values.sidecarOf }}
    {{- if ne (toString $values.sidecarMethod) "patch" }}
      {{- fail "sidecarOf: a release must not own the brokers' StatefulSet: set sidecarMethod: patch" }}
    {{- end }}
    {{- range $container := .spec.template.spec.containers }}
    {{- range $probe := list "startupProbe" "readinessProbe" "livenessProbe" }}
      {{- $port := dig $probe "tcpSocket" "port" "" $container | toString }}
      {{- range $container.ports }}{{ if and .name (eq (toString .name) $port) }}{{ $port = toString .containerPort }}{{ end }}{{ end }}
      {{- range $ports }}
        {{- if eq .target $port }}
          {{- fail (printf "the %s of container %s connects to port %s, where tiergate would accept it while the broker is down: move it to the broker's new port" $probe $container.name $port) }}
        {{- end }}
      {{- end }}
    {{- end }}
    {{- end }}
  {{- end }}

{{- else }}
  {{- if gt (int $values.autoscaling.minReplicas) (int $values.autoscaling.maxReplicas) }}
    {{- fail "autoscaling.minReplicas is above autoscaling.maxReplicas" }}
  {{- end }}
  {{- if and $workloads.monitor $workloads.proxy (include "tiergate.replaced" (dict "root" . "key" "volumes")) }}
    {{- fail "monitorPlacement: a separate pod needs a configuration of its own: remove the volume tiergate from pod.volumes" }}
  {{- end }}
  {{- range $key, $_ := include "tiergate.podValues" . | fromJson }}
    {{- if hasKey ($values.pod | default dict) $key }}{{ fail (printf "pod.%s: duplicate: another value sets it too" $key) }}{{ end }}
  {{- end }}
  {{- if or (hasKey ($values.podLabels | default dict) "tiergate") (hasKey ($values.commonLabels | default dict) "tiergate") }}
    {{- fail "podLabels, commonLabels: the label tiergate is the chart's, and selects its pods" }}
  {{- end }}
  {{- if and ($values.serviceAccount).annotations (not $values.serviceAccount.create) }}
    {{- fail "serviceAccount.annotations: they have no effect without serviceAccount.create" }}
  {{- end }}
  {{- if and ($values.networkPolicy).enabled $values.serviceMonitor.enabled (not $values.networkPolicy.admin) }}
    {{- fail "networkPolicy.admin: it is empty, so Prometheus cannot reach the port of serviceMonitor: add its pods" }}
  {{- end }}

  {{- /* The Service. */}}
  {{- $published := dict }}
  {{- range $ports }}
    {{- if hasKey $published .port }}{{ fail (printf "config: duplicate port %s of the Service" .port) }}{{ end }}
    {{- $_ := set $published .port true }}
  {{- end }}
  {{- range $port, $_ := $values.service.nodePorts }}
    {{- if not (has $values.service.type (list "NodePort" "LoadBalancer")) }}{{ fail "service.nodePorts: want service.type NodePort or LoadBalancer" }}{{ end }}
    {{- if not (hasKey $published $port) }}{{ fail (printf "service.nodePorts: the Service has no port %s" $port) }}{{ end }}
  {{- end }}
{{- end }}
