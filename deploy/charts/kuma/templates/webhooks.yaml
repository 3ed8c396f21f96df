{{- if not (include "kuma.isUniversal" .) }}
{{- $cp := .Values.controlPlane }}
{{- $user := include "kuma.controlPlane.user" . }}
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ include "kuma.webhooks.mutating" . }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
  {{- include "kuma.webhooks.annotations" . | nindent 2 }}
webhooks:
  - name: mesh.defaulter.kuma-admission.kuma.io
    {{- include "kuma.webhooks.common" (dict "root" . "path" "/default-kuma-io-v1alpha1-mesh") | nindent 4 }}
    {{- include "kuma.webhooks.ofUsers" . | nindent 4 }}
    failurePolicy: Fail
    rules:
      - {apiGroups: [kuma.io], apiVersions: [v1alpha1], resources: ["*"], operations: [CREATE, UPDATE]}
  - name: owner-reference.kuma-admission.kuma.io
    {{- include "kuma.webhooks.common" (dict "root" . "path" "/owner-reference-kuma-io-v1alpha1") | nindent 4 }}
    {{- include "kuma.webhooks.ofUsers" . | nindent 4 }}
    failurePolicy: Fail
    rules:
      - {apiGroups: [kuma.io], apiVersions: [v1alpha1], resources: ["*"], operations: [CREATE], scope: Namespaced}
      {{- with $cp.webhooks.ownerReference.additionalRules }}
      {{- . | nindent 6 }}
      {{- end }}
  {{- range $name := list "namespace" "pods" "mesh-zoneproxy" "gateway" }}
  {{- /* The Pod of a gateway cannot work without its proxy. */}}
  {{- $failurePolicy := ternary "Fail" $cp.injectorFailurePolicy (eq $name "gateway") }}
  {{- $selectors := include (printf "kuma.webhooks.selectors.%s" $name) $ }}
  {{- include "kuma.webhooks.injection" (dict "root" $ "name" $name "failurePolicy" $failurePolicy "selectors" $selectors) | nindent 2 }}
  {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ include "kuma.webhooks.validating" . }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
  {{- include "kuma.webhooks.annotations" . | nindent 2 }}
webhooks:
  - name: validator.kuma-admission.kuma.io
    {{- include "kuma.webhooks.common" (dict "root" . "path" "/validate-kuma-io-v1alpha1") | nindent 4 }}
    {{- include "kuma.webhooks.ofUsers" . | nindent 4 }}
    failurePolicy: Fail
    rules:
      - {apiGroups: [kuma.io], apiVersions: [v1alpha1], resources: ["*", meshrollouts/status], operations: [CREATE, UPDATE, DELETE]}
      {{- with $cp.webhooks.validator.additionalRules }}
      {{- . | nindent 6 }}
      {{- end }}
  - name: secret.validator.kuma-admission.kuma.io
    {{- include "kuma.webhooks.common" (dict "root" . "path" "/validate-v1-secret") | nindent 4 }}
    failurePolicy: Ignore
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [secrets], operations: [CREATE, UPDATE]}
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: [{{ .Release.Namespace }}]}
    matchConditions:
      - name: secrets-of-kuma
        expression: >-
          object.type.startsWith("system.kuma.io/") && request.userInfo.username != {{ $user | quote }}
  # Only Pods with a label that users may not set: so others can be changed while no control plane answers.
  - name: pod.validator.kuma-admission.kuma.io
    {{- include "kuma.webhooks.common" (dict "root" . "path" "/validate-v1-pod") | nindent 4 }}
    failurePolicy: Fail
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE, UPDATE]}
    namespaceSelector:
      matchExpressions:
        - {key: kuma.io/sidecar-injection, operator: Exists}
        {{- include "kuma.webhooks.ofWorkloads" . | nindent 8 }}
    objectSelector:
      matchExpressions:
        - {key: kuma.io/workload, operator: Exists}
{{- end }}
