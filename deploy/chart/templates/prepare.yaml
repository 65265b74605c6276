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
  validations:
    - expression: >-
        !("tiergate/restore" in variables.changed) || object.metadata.annotations["tiergate/restore"] in ["true", "false"]
      message: "invalid annotation tiergate/restore: want true or false"
    {{- range list "tiergate/discard-local" "tiergate/accept-loss" }}
    - expression: >-
        !("{{ . }}" in variables.changed) || object.metadata.annotations["{{ . }}"].matches("^[-\\w.:*?]+(,[-\\w.:*?]+)*$")
      message: "invalid annotation {{ . }}: want topics or partitions with commas between them, as in orders:0,logs*"
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{- $metadata | nindent 2 }}
spec:
  policyName: {{ quote $name }}
  validationActions: [Deny]
{{- end }}
