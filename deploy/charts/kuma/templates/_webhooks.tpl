{{- define "kuma.webhooks.mutating" -}}
{{ include "kuma.name" . }}-admission-mutating-webhook-configuration
{{- end }}

{{- define "kuma.webhooks.validating" -}}
{{ include "kuma.name" . }}-validating-webhook-configuration
{{- end }}

{{- define "kuma.webhooks.annotations" -}}
{{- if .Values.controlPlane.tls.general.certManager.enabled }}
annotations:
  cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/{{ include "kuma.tls.secret" . }}
{{- end }}
{{- end }}

{{/* What all webhooks share: takes `root`, `path` and, for another service than the control plane's, `service`. */}}
{{- define "kuma.webhooks.common" -}}
admissionReviewVersions: [v1]
sideEffects: None
clientConfig:
  service:
    name: {{ .service | default (include "kuma.controlPlane.service" .root) }}
    namespace: {{ .root.Release.Namespace }}
    path: {{ .path }}
  {{- with .root.Values.controlPlane.tls.general.caBundle }}
  caBundle: {{ . }}
  {{- end }}
{{- end }}

{{/* What the control plane writes, it has checked. So it can start while nobody answers its own webhooks.
     What users write is checked in all namespaces, also with namespaceAllowList: the control plane reads them all. */}}
{{- define "kuma.webhooks.ofUsers" -}}
matchConditions:
  - name: not-by-the-control-plane
    expression: request.userInfo.username != {{ include "kuma.controlPlane.user" . | quote }}
{{- end }}

{{/* Namespaces in which Pods may have sidecars. */}}
{{- define "kuma.webhooks.ofWorkloads" -}}
- {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, {{ .Release.Namespace }}]}
{{- with .Values.namespaceAllowList }}
- {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
{{- end }}
{{- end }}

{{/* The name of the objects of the separate injector. */}}
{{- define "kuma.injector.service" -}}
{{ include "kuma.name" . }}-injector
{{- end }}

{{/* The webhooks for one group of Pods: takes `root`, `name`, `failurePolicy`, and the `selectors` as YAML.
     The separate injector is asked first. If it does not answer, as while it is being enabled, the control plane injects. */}}
{{- define "kuma.webhooks.injection" -}}
{{- $rules := `[{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]` }}
{{- $isSeparate := .root.Values.injector.enabled }}
{{- if $isSeparate }}
- name: separate-{{ .name }}-kuma-injector.kuma.io
  {{- include "kuma.webhooks.common" (dict "root" .root "path" "/inject-sidecar" "service" (include "kuma.injector.service" .root)) | nindent 2 }}
  failurePolicy: Ignore
  timeoutSeconds: 5
  rules: {{ $rules }}
  {{- .selectors | nindent 2 }}
{{- end }}
- name: {{ .name }}-kuma-injector.kuma.io
  {{- include "kuma.webhooks.common" (dict "root" .root "path" "/inject-sidecar") | nindent 2 }}
  failurePolicy: {{ .failurePolicy }}
  rules: {{ $rules }}
  {{- .selectors | nindent 2 }}
  {{- if $isSeparate }}
  matchConditions:
    - name: not-injected-yet
      expression: "!has(object.spec.volumes) || !object.spec.volumes.exists(volume, volume.name == 'kuma-sidecar-tmp')"
  {{- end }}
{{- end }}

{{/* All Pods of a namespace that asks for sidecars, but for those that want none. */}}
{{- define "kuma.webhooks.selectors.namespace" -}}
namespaceSelector:
  matchExpressions:
    - {key: kuma.io/sidecar-injection, operator: In, values: [enabled, "true", "yes"]}
    {{- include "kuma.webhooks.ofWorkloads" . | nindent 4 }}
objectSelector:
  matchExpressions:
    - {key: kuma.io/sidecar-injection, operator: NotIn, values: [disabled, "false", "no"]}
{{- end }}

{{/* Pods that ask for a sidecar where others get none. */}}
{{- define "kuma.webhooks.selectors.pods" -}}
namespaceSelector:
  matchExpressions:
    - {key: kuma.io/sidecar-injection, operator: Exists}
    - {key: kuma.io/sidecar-injection, operator: NotIn, values: [enabled, "true", "yes"]}
    {{- include "kuma.webhooks.ofWorkloads" . | nindent 4 }}
objectSelector:
  matchExpressions:
    - {key: kuma.io/sidecar-injection, operator: In, values: [enabled, "true", "yes"]}
{{- end }}

{{/* Zone proxies live beside the control plane. */}}
{{- define "kuma.webhooks.selectors.mesh-zoneproxy" -}}
namespaceSelector:
  matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: In, values: [{{ .Release.Namespace }}]}
objectSelector:
  matchExpressions:
    - {key: kuma.io/sidecar-injection, operator: In, values: [enabled]}
    - {key: kuma.io/mesh, operator: Exists}
    - {key: k8s.kuma.io/zone-proxy-type, operator: Exists}
{{- end }}

{{/* The namespace of a gateway needs no label. */}}
{{- define "kuma.webhooks.selectors.gateway" -}}
objectSelector:
  matchExpressions:
    - {key: gateways.kuma.io/name, operator: Exists}
{{- with .Values.namespaceAllowList }}
namespaceSelector:
  matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
{{- end }}
{{- end }}
