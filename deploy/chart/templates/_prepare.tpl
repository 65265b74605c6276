{{- /* SPDX-FileCopyrightText: the tiergate authors */ -}}
{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* Parts of the policy that adds `tiergate prepare` to the brokers' pods. */ -}}

{{- /* A policy belongs to no namespace, so its name has that of the release. */ -}}
{{- define "tiergate.prepare.name" -}}
tiergate-prepare.{{ .Release.Namespace }}.{{ .Release.Name }}
{{- end }}

{{- /*
What follows from prepare.kind, as a map:
  source    the arguments that tell tiergate where the broker's settings are
  user      the user of the broker's image, and group its group
  selector  the labels that the pods of the cluster prepare.cluster have
  servers   a CEL expression for the default of prepare.bootstrapServers
  writable  the prefix of the mounts that can hold log directories
  secrets   CEL expressions for the names of Secrets that the broker reads through the API server
*/ -}}
{{- define "tiergate.prepare.kind" -}}
{{- $prepare := .Values.prepare }}
{{- if eq $prepare.kind "strimzi" }}
source: [/opt/kafka/custom-config/server.config, --secrets-dir=/tiergate/secrets]
user: 1001
selector:
  matchLabels: {strimzi.io/cluster: {{ quote $prepare.cluster }}, strimzi.io/broker-role: "true"}
servers: {{ printf "%s-kafka-bootstrap:9091" $prepare.cluster | toJson | toJson }}
writable: /var/lib/kafka/
# The CA is in the second Secret up to Strimzi 0.50, and in the third one since 0.51.
secrets:
  - object.metadata.name
  - {{ printf "%s-cluster-ca-cert" $prepare.cluster | toJson | toJson }}
  - {{ printf "%s-trustbundle" $prepare.cluster | toJson | toJson }}
{{- else if eq $prepare.kind "bitnami" }}
source: [--image=bitnami]
user: 1001
{{- with $prepare.cluster }}
selector:
  matchLabels: {app.kubernetes.io/instance: {{ quote . }}, app.kubernetes.io/part-of: kafka}
  matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [broker, controller-eligible]}]
# The subdomain is the headless Service of the pod's StatefulSet. The chart has one StatefulSet "broker" and one
# "controller", and the pods of both can be brokers. The brokers' certificate has only the names below these Services,
# so the first three pods of each are named as they advertise themselves. Without TLS, a Service finds the others.
servers: >-
  [string(object.spec.subdomain), string(object.spec.subdomain).endsWith("-broker-headless")
  ? string(object.spec.subdomain).replace("-broker-headless", "-controller-headless")
  : string(object.spec.subdomain).replace("-controller-headless", "-broker-headless")]
  .map(service, (["0", "1", "2"].map(index, service.find("^.*-") + index + "." + service
  + ".{{ $.Release.Namespace }}.svc.cluster.local") + [service])
  .map(host, host + ":" + string(variables.broker.ports.filter(p, p.?name.orValue("") == "interbroker")[0].containerPort))
  .join(","))
  .join(",")
{{- end }}
{{- else if eq $prepare.kind "file" }}
source: [{{ toJson $prepare.file }}]
{{- else }}
source: [--image={{ $prepare.kind }}]
user: 1000
group: 1000
{{- end }}
{{- end }}

{{- /* The keys of matchConstraints that choose the pods. */ -}}
{{- define "tiergate.prepare.pods" -}}
{{- $kind := include "tiergate.prepare.kind" . | fromYaml -}}
namespaceSelector:
  matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
objectSelector: {{- merge ($kind.selector | default dict) (dict "matchLabels" (.Values.prepare.selector | default dict)) | toYaml | nindent 2 }}
{{- end }}

{{- /* The API version of the mutating policy, or nothing if the cluster has none that suits prepare.engine. */ -}}
{{- define "tiergate.prepare.apiVersion" -}}
{{- $group := "admissionregistration.k8s.io" }}
{{- $kind := "MutatingAdmissionPolicy" }}
{{- if eq (toString .Values.prepare.engine) "kyverno" }}
  {{- $group = "policies.kyverno.io" }}
  {{- $kind = "MutatingPolicy" }}
{{- end }}
{{- $newest := "" }}
{{- range list "v1alpha1" "v1beta1" "v1" }}
  {{- if $.Capabilities.APIVersions.Has (printf "%s/%s/%s" $group . $kind) }}{{ $newest = printf "%s/%s" $group . }}{{ end }}
{{- end }}
{{- $newest }}
{{- end }}

{{- /* Refuses values of prepare that cannot work. It renders nothing. */ -}}
{{- define "tiergate.prepare.validate" -}}
{{- $prepare := .Values.prepare }}
{{- $kind := include "tiergate.prepare.kind" . | fromYaml }}
{{- if and (eq $prepare.kind "strimzi") (not $prepare.cluster) }}
  {{- fail "prepare.cluster is missing: want the name of Strimzi's Kafka resource" }}
{{- end }}
{{- if and $prepare.cluster (not $kind.selector) }}
  {{- fail (printf "prepare.cluster has no effect with the kind %s: give the labels of the brokers' pods in prepare.selector" $prepare.kind) }}
{{- end }}
{{- if not (or $kind.selector $prepare.selector) }}
  {{- fail "prepare.selector is missing: want the labels of the brokers' pods. For Bitnami's chart, name its release in prepare.cluster instead" }}
{{- end }}
{{- if not (or $kind.servers $prepare.bootstrapServers) }}
  {{- fail "prepare.bootstrapServers is missing: want the brokers' Service and their inter-broker port, as in [kafka:9094]" }}
{{- end }}
{{- if ne (eq $prepare.kind "file") (not (empty $prepare.file)) }}
  {{- fail "prepare.file: want the path of server.properties in the broker's container with the kind file, and no path with other kinds" }}
{{- end }}
{{- if and (not $kind.user) (kindIs "invalid" $prepare.imageUser) }}
  {{- fail "prepare.imageUser is missing: want the numeric user of the broker's image, who must own what tiergate writes" }}
{{- end }}
{{- range $prepare.extraArgs }}
  {{- if regexMatch "^--(dry-run|plan|help)(=|$)" . }}
    {{- fail (printf "prepare.extraArgs: with %s, the broker would start without being prepared" .) }}
  {{- end }}
{{- end }}
{{- if not (include "tiergate.prepare.apiVersion" .) }}
  {{- if eq (toString $prepare.engine) "kyverno" }}
    {{- fail "prepare.engine: the cluster has no MutatingPolicy: want Kyverno 1.15 or later. For `helm template`, add --api-versions policies.kyverno.io/v1/MutatingPolicy" }}
  {{- end }}
  {{- fail "prepare: the cluster has no MutatingAdmissionPolicy, which is on by default since Kubernetes 1.36: see \"Clusters without MutatingAdmissionPolicy\" in docs/kubernetes.md. For `helm template`, add --api-versions admissionregistration.k8s.io/v1/MutatingAdmissionPolicy" }}
{{- end }}
{{- end }}

{{- /*
The spec of the mutating policy, which is the same for Kubernetes and Kyverno.

If an expression fails, the pod is created as it is. But if the result is an invalid pod, the broker
gets no pod at all. So the container takes from the broker only what is valid in any container.
CEL wants the values of a map to have one type, which dyn() gives them.
*/ -}}
{{- define "tiergate.prepare.policy" -}}
{{- $prepare := .Values.prepare }}
{{- $kind := include "tiergate.prepare.kind" . | fromYaml }}
{{- $imageUser := kindIs "invalid" $prepare.imageUser | ternary $kind.user $prepare.imageUser | int }}
{{- $arguments := concat (list "prepare") $kind.source (list "--protect" "--termination-log=/dev/termination-log") }}
{{- $arguments = append $arguments (printf "--timeout=%s" ($prepare.timeout | default "1m")) }}
{{- if not (kindIs "invalid" $prepare.firstNodeId) }}
  {{- $arguments = concat $arguments (list "--node-id=$(TIERGATE_POD_INDEX)" (printf "--node-id-offset=%d" (int $prepare.firstNodeId))) }}
{{- end }}
{{- $arguments = concat $arguments ($prepare.extraArgs | default list) }}
{{- $pullSecrets := list }}
{{- range .Values.imagePullSecrets }}{{ $pullSecrets = append $pullSecrets .name }}{{ end -}}
failurePolicy: Ignore
# If a webhook adds init containers or mounts afterwards, the policy runs again and replaces its container.
reinvocationPolicy: IfNeeded
matchConstraints:
  {{- include "tiergate.prepare.pods" . | nindent 2 }}
  resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
# A container that the manifest has is left alone. Only that of the policy has this variable.
matchConditions:
  - name: the-manifest-has-no-such-container
    expression: >-
      !object.spec.?initContainers.orValue([]).exists(c,
        c.name == "tiergate-prepare" && !c.?env.orValue([]).exists(e, e.name == "TIERGATE_POD_INDEX"))
variables:
  - name: broker
    {{- with $prepare.container }}
    expression: object.spec.containers.filter(c, c.name == {{ toJson . }})[0]
    {{- else }}
    expression: (object.spec.containers.filter(c, c.name == "kafka") + object.spec.containers)[0]
    {{- end }}
  - name: user
    expression: >-
      variables.broker.?securityContext.?runAsUser.or(object.spec.?securityContext.?runAsUser).orValue({{ $imageUser }})
  # A user that the image does not know gets the group 0.
  - name: group
    expression: >-
      variables.broker.?securityContext.?runAsGroup.or(object.spec.?securityContext.?runAsGroup)
        .orValue(variables.user == {{ $imageUser }} ? {{ $kind.group | default 0 }} : 0)
  - name: servers
    expression: >-
      {{ with $prepare.bootstrapServers }}{{ join "," . | toJson }}{{ else }}{{ $kind.servers }}{{ end }}
  - name: secrets
    expression: >-
      dyn([{{ range $i, $name := $kind.secrets }}{{ if $i }},{{ end }}
        {"volume": "tiergate-prepare-{{ $i }}", "name": string({{ $name }})}{{ end }}])
  # tiergate needs no token of the API server, and a mount must not hide the program.
  - name: mounts
    expression: >-
      variables.broker.?volumeMounts.orValue([])
        .filter(m, !m.mountPath.startsWith("/var/run/secrets/kubernetes.io/") && !m.mountPath.matches("^/usr(/bin)?/?$"))
        .map(m, {
          "name": dyn(m.name),
          "mountPath": dyn(m.mountPath),
          "subPath": dyn(m.?subPath.orValue("")),
          "subPathExpr": dyn(m.?subPathExpr.orValue("")),
          "readOnly": dyn(m.?readOnly.orValue(false){{ with $kind.writable }} || !m.mountPath.startsWith({{ toJson . }}){{ end }})
        })
      + variables.secrets.map(s, {"name": dyn(s.volume), "mountPath": dyn("/tiergate/secrets/" + s.name), "readOnly": dyn(true)})
  # Kubernetes reads the annotations again each time that it retries the container. One that is absent gives an empty variable.
  - name: fields
    expression: >-
      [
        ["TIERGATE_POD", "metadata.name"],
        ["TIERGATE_NAMESPACE", "metadata.namespace"],
        ["TIERGATE_POD_INDEX", "metadata.labels['apps.kubernetes.io/pod-index']"],
        ["TIERGATE_RESTORE", "metadata.annotations['tiergate/restore']"],
        ["TIERGATE_DISCARD_LOCAL", "metadata.annotations['tiergate/discard-local']"],
        ["TIERGATE_ACCEPT_LOSS", "metadata.annotations['tiergate/accept-loss']"],
        ["TIERGATE_CHECKED", "metadata.annotations['tiergate/checked']"],
        ["TIERGATE_ELECT", "metadata.annotations['tiergate/elect']"]
      ]
  - name: env
    expression: >-
      dyn(variables.broker.?env.orValue([]).filter(e, !variables.fields.exists(f, f[0] == e.name)))
      + variables.fields.map(f, {"name": dyn(f[0]), "valueFrom": dyn({"fieldRef": {"fieldPath": f[1]}})})
  # With the broker's own resources, the pod keeps its requests, its quota and its QoS class.
  - name: container
    expression: >-
      {
        "name": dyn("tiergate-prepare"),
        "image": dyn({{ toJson .Values.image }}),
        "imagePullPolicy": dyn({{ .Values.imagePullPolicy | default "IfNotPresent" | toJson }}),
        "args": dyn({{ toJson $arguments }} + ["--bootstrap-servers=" + variables.servers]),
        "env": dyn(variables.env),
        "envFrom": dyn(variables.broker.?envFrom.orValue([])),
        "volumeMounts": dyn(variables.mounts),
        "resources": dyn(variables.broker.resources),
        "terminationMessagePolicy": dyn("FallbackToLogsOnError"),
        "securityContext": dyn({
          "runAsUser": dyn(variables.user),
          "runAsGroup": dyn(variables.group),
          "runAsNonRoot": dyn(variables.user != 0),
          ?"seLinuxOptions": variables.broker.?securityContext.?seLinuxOptions.optMap(o, dyn(o)),
          "readOnlyRootFilesystem": dyn(true),
          "allowPrivilegeEscalation": dyn(false),
          "capabilities": dyn({"drop": ["ALL"]}),
          "seccompProfile": dyn({"type": "RuntimeDefault"})
        })
      }
  - name: otherInitContainers
    expression: object.spec.?initContainers.orValue([]).filter(c, c.name != "tiergate-prepare")
  # A Secret that does not exist must not keep the pod from starting.
  - name: newVolumes
    expression: >-
      variables.secrets.filter(s, !object.spec.?volumes.orValue([]).exists(v, v.name == s.volume))
        .map(s, {"name": dyn(s.volume), "secret": dyn({"secretName": dyn(s.name), "optional": dyn(true)})})
  - name: newPullSecrets
    expression: >-
      dyn({{ toJson $pullSecrets }}).filter(name, !object.spec.?imagePullSecrets.orValue([]).exists(s, s.name == name))
        .map(name, {"name": name})
mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        [
          JSONPatch{op: "add", path: "/spec/initContainers", value: dyn(variables.otherInitContainers) + [variables.container]},
          JSONPatch{op: "add", path: "/spec/volumes", value: dyn(object.spec.?volumes.orValue([])) + variables.newVolumes},
          JSONPatch{op: "add", path: "/spec/imagePullSecrets", value: dyn(object.spec.?imagePullSecrets.orValue([])) + variables.newPullSecrets}
        ]
{{- end }}
