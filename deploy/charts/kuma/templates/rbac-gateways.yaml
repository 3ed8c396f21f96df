{{- $cp := .Values.controlPlane }}
{{- $hasRoles := not (or .Values.skipRBAC $cp.skipClusterRoleCreation (include "kuma.isUniversal" .)) }}
{{- if and $hasRoles (.Values.gateways).enabled (ne $cp.mode "global") }}
{{- $name := printf "%s-gateways" (include "kuma.controlPlane.name" .) }}
{{- $subject := printf "{kind: ServiceAccount, name: %s, namespace: %s}" (include "kuma.controlPlane.name" .) .Release.Namespace }}
{{- $listed := .Values.gateways.namespaces | default list }}
# What it needs in the namespaces of Gateways and their certificates.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [configmaps, secrets]
    verbs: [get]
  - apiGroups: [""]
    resources: [serviceaccounts, services]
    verbs: [create, patch, delete]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [create, patch, delete]
  # It replaces a Pod that was created without the injector.
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
{{- if and (has "*" $listed) (not .Values.namespaceAllowList) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: [{{ $subject }}]
{{- else }}
{{- /* For each namespace, why it has the role: `listed` or `inherited`. */}}
{{- $bound := include "kuma.gateways.inherited" . | fromYaml | default dict }}
{{- range append (ternary .Values.namespaceAllowList $listed (has "*" $listed)) .Release.Namespace }}
{{- $bound = mergeOverwrite $bound (dict . "listed") }}
{{- end }}
{{- range $namespace, $reason := $bound }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | quote }}
  labels:
    {{- include "kuma.controlPlane.labels" $ | nindent 4 }}
  annotations:
    gateways.kuma.io/granted: {{ $reason }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: [{{ $subject }}]
{{- end }}
{{- end }}
{{- end }}
