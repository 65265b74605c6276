{{- if (.Values.prepare).kind }}
{{- include "tiergate.prepare.validate" . }}
{{- $name := include "tiergate.prepare.name" . }}
{{- $metadata := include "tiergate.metadata" (dict "root" . "name" $name) }}
{{- $apiVersion := include "tiergate.prepare.apiVersion" . }}
{{- if eq (toString .Values.prepare.engine) "kyverno" }}
apiVersion: {{ $apiVersion }}
kind: MutatingPolicy
metadata: {{- $metadata | nindent 2 }}
spec:
  {{- include "tiergate.prepare.policy" . | nindent 2 }}
{{- else }}
apiVersion: {{ $apiVersion }}
kind: MutatingAdmissionPolicy
metadata: {{- $metadata | nindent 2 }}
spec:
  {{- include "tiergate.prepare.policy" . | nindent 2 }}
---
apiVersion: {{ $apiVersion }}
kind: MutatingAdmissionPolicyBinding
metadata: {{- $metadata | nindent 2 }}
spec:
  policyName: {{ quote $name }}
{{- end }}
---
# These annotations decide whether a partition is restored or lost. So a typing error is refused.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{- $metadata | nindent 2 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    {{- include "tiergate.prepare.pods" . | nindent 4 }}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods]}
  variables:
    - name: changed
      expression: >-
        object.metadata.?annotations.orValue({})
          .filter(key, oldObject.metadata.?annotations[?key] != optional.of(object.metadata.annotations[key]))
  # A permission counts for one hold. To give the same one again, tiergate prints it with an ending such as @2.
  validations:
    {{- $boolean := list "true|false" "true or false" }}
    {{- $partitions := list `[-\\w.:*?]+(,[-\\w.:*?]+)*` "topics or partitions with commas between them, as in orders:0,logs*" }}
    {{- $nodes := list "[0-9]+(,[0-9]+)*" "node ids with commas between them, as in 1,2" }}
    {{- range $key, $form := dict "restore" $boolean "elect" $boolean "discard-local" $partitions "accept-loss" $partitions "checked" $nodes }}
    - expression: >-
        !("tiergate/{{ $key }}" in variables.changed)
        || object.metadata.annotations["tiergate/{{ $key }}"].matches("^({{ first $form }})(@[0-9]+)?$")
      message: "invalid annotation tiergate/{{ $key }}: want {{ last $form }}"
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{- $metadata | nindent 2 }}
spec:
  policyName: {{ quote $name }}
  validationActions: [Deny]
{{- end }}
