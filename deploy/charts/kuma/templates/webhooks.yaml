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
  # All Pods of a namespace that asks for sidecars, but for those that want none.
  - name: namespace-kuma-injector.kuma.io
    {{- include "kuma.webhooks.common" (dict "root" . "path" "/inject-sidecar" "service" (include "kuma.injector.service" .)) | nindent 4 }}
    failurePolicy: {{ $cp.injectorFailurePolicy }}
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
    namespaceSelector:
      matchExpressions:
        - {key: kuma.io/sidecar-injection, operator: In, values: [enabled, "true", "yes"]}
        {{- include "kuma.webhooks.ofWorkloads" . | nindent 8 }}
    objectSelector:
      matchExpressions:
        - {key: kuma.io/sidecar-injection, operator: NotIn, values: [disabled, "false", "no"]}
  # Pods that ask for a sidecar where others get none.
  - name: pods-kuma-injector.kuma.io
    {{- include "kuma.webhooks.common" (dict "root" . "path" "/inject-sidecar" "service" (include "kuma.injector.service" .)) | nindent 4 }}
    failurePolicy: {{ $cp.injectorFailurePolicy }}
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
    namespaceSelector:
      matchExpressions:
        - {key: kuma.io/sidecar-injection, operator: Exists}
        - {key: kuma.io/sidecar-injection, operator: NotIn, values: [enabled, "true", "yes"]}
        {{- include "kuma.webhooks.ofWorkloads" . | nindent 8 }}
    objectSelector:
      matchExpressions:
        - {key: kuma.io/sidecar-injection, operator: In, values: [enabled, "true", "yes"]}
  # Zone proxies live beside the control plane.
  - name: mesh-zoneproxy-kuma-injector.kuma.io
    {{- include "kuma.webhooks.common" (dict "root" . "path" "/inject-sidecar" "service" (include "kuma.injector.service" .)) | nindent 4 }}
    failurePolicy: {{ $cp.injectorFailurePolicy }}
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: [{{ .Release.Namespace }}]}
    objectSelector:
      matchExpressions:
        - {key: kuma.io/sidecar-injection, operator: In, values: [enabled]}
        - {key: kuma.io/mesh, operator: Exists}
        - {key: k8s.kuma.io/zone-proxy-type, operator: Exists}
  # The Pod of a gateway is nothing without its proxy, and its namespace needs no label.
  - name: gateway-kuma-injector.kuma.io
    {{- include "kuma.webhooks.common" (dict "root" . "path" "/inject-sidecar" "service" (include "kuma.injector.service" .)) | nindent 4 }}
    failurePolicy: Fail
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
    {{- with .Values.namespaceAllowList }}
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
    {{- end }}
    objectSelector:
      matchExpressions:
        - {key: gateways.kuma.io/name, operator: Exists}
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
