{{/* The namespaces that keep the rights for Gateways without being listed, as a YAML map. Earlier charts granted them everywhere.
     The upgrade from such a chart finds the namespaces that use them, and later upgrades keep the bindings that still exist. */}}
{{- define "kuma.gateways.inherited" -}}
{{- $name := include "kuma.controlPlane.name" . }}
{{- $rbac := "rbac.authorization.k8s.io/v1" }}
{{- $found := list }}
{{- range (lookup $rbac "RoleBinding" "" "").items }}
  {{- $reason := index (.metadata.annotations | default dict) "gateways.kuma.io/granted" | default "" }}
  {{- if and (eq .metadata.name (printf "%s-gateways" $name)) (eq $reason "inherited") }}
    {{- $found = append $found .metadata.namespace }}
  {{- end }}
{{- end }}
{{- if (lookup $rbac "ClusterRole" "" (printf "%s-workloads" $name)).rules | toJson | contains `"secrets"` }}
  {{- range (lookup "kuma.io/v1alpha1" "MeshGateway" .Release.Namespace "").items }}
    {{- with .spec.instanceNamespace }}{{ $found = append $found . }}{{ end }}
  {{- end }}
  {{- range $kind, $version := dict "BackendTLSPolicy" "v1" "ListenerSet" "v1" "ReferenceGrant" "v1beta1" }}
    {{- $api := printf "gateway.networking.k8s.io/%s" $version }}
    {{- if and $found ($.Capabilities.APIVersions.Has (printf "%s/%s" $api $kind)) }}
      {{- range (lookup $api $kind "" "").items }}
        {{- if toJson .spec | contains `"kind":"Secret"` }}{{ $found = append $found .metadata.namespace }}{{ end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $inherited := dict }}
{{- range $found }}
  {{- if or (not $.Values.namespaceAllowList) (has . $.Values.namespaceAllowList) }}
    {{- $inherited = mergeOverwrite $inherited (dict . "inherited") }}
  {{- end }}
{{- end }}
{{- toYaml $inherited }}
{{- end }}
