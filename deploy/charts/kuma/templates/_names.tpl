{{/* Prefix of all names. */}}
{{- define "kuma.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- define "kuma.controlPlane.name" -}}
{{ include "kuma.name" . }}-control-plane
{{- end }}

{{- define "kuma.controlPlane.service" -}}
{{ .Values.controlPlane.service.name | default (include "kuma.controlPlane.name" .) }}
{{- end }}

{{/* The user that the API server knows the control plane by. */}}
{{- define "kuma.controlPlane.user" -}}
system:serviceaccount:{{ .Release.Namespace }}:{{ include "kuma.controlPlane.name" . }}
{{- end }}

{{/* The Secret with the certificate of all servers: given, of cert-manager, or kept by the control plane. */}}
{{- define "kuma.tls.secret" -}}
{{ .Values.controlPlane.tls.general.secretName | default (printf "%s-tls-cert" (include "kuma.name" .)) }}
{{- end }}

{{/* Labels of all objects. */}}
{{- define "kuma.labels" -}}
app.kubernetes.io/name: {{ include "kuma.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* Labels by which the Pods of the control plane are found. */}}
{{- define "kuma.controlPlane.selector" -}}
app: {{ include "kuma.controlPlane.name" . }}
app.kubernetes.io/name: {{ include "kuma.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "kuma.controlPlane.labels" -}}
app: {{ include "kuma.controlPlane.name" . }}
{{ include "kuma.labels" . }}
{{- with .Values.controlPlane.extraLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* An image: takes `root` and `image`. */}}
{{- define "kuma.image" -}}
{{- with .image.registry | default .root.Values.global.image.registry }}{{ . }}/{{ end -}}
{{ .image.repository }}:{{ .image.tag | default .root.Values.global.image.tag | default .root.Chart.AppVersion }}
{{- end }}

{{- define "kuma.isUniversal" -}}
{{ if eq .Values.controlPlane.environment "universal" }}true{{ end }}
{{- end }}

{{/* As with Kuma's chart, the host of the database is a variable or a setting of the control plane. */}}
{{- define "kuma.usesPostgres" -}}
{{- $cp := .Values.controlPlane }}
{{- $isVariable := list $cp.envVars $cp.envVarEntries $cp.secrets | toYaml | contains "KUMA_STORE_POSTGRES_HOST" }}
{{- $store := index ($cp.config | default "{}" | fromYaml | default dict) "store" | default dict }}
{{- if and (include "kuma.isUniversal" .) (or $isVariable (index $store "postgres")) }}true{{ end }}
{{- end }}

{{- define "kuma.usesRaft" -}}
{{ if and (include "kuma.isUniversal" .) (not (include "kuma.usesPostgres" .)) }}true{{ end }}
{{- end }}

{{/* All resources of kuma.io. */}}
{{- define "kuma.resources" -}}
- accessrolebindings
- accessroles
- containerpatches
- dataplaneinsights
- dataplanes
- hostnamegenerators
- meshaccesslogs
- meshcircuitbreakers
- meshdrains
- meshes
- meshexternalauthorizations
- meshexternalservices
- meshfaultinjections
- meshgateways
- meshhealthchecks
- meshhttproutes
- meshidentities
- meshinsights
- meshloadbalancingstrategies
- meshmetrics
- meshmultizoneservices
- meshopentelemetrybackends
- meshpassthroughs
- meshproxypatches
- meshratelimits
- meshrequestauthentications
- meshretries
- meshrollouts
- meshscopes
- meshservices
- meshsuspensions
- meshtcproutes
- meshtimeouts
- meshtlses
- meshtraces
- meshtrafficpermissions
- meshtrusts
- meshzoneaddresses
- workloads
- zoneinsights
- zones
{{- end }}
