{{/* Variables of the control plane. What users set wins, and each name is there once. */}}
{{- define "kuma.controlPlane.env" -}}
{{- $own := .Values.controlPlane.envVars -}}
{{- $defaults := include "kuma.controlPlane.defaultEnv" . | fromYaml -}}
{{- /* First, because others refer to it. */ -}}
- name: KUMA_INTER_CP_CATALOG_INSTANCE_ADDRESS
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- range $name, $value := mergeOverwrite $defaults $own }}
- name: {{ $name }}
  value: {{ $value | quote }}
{{- end }}
{{- if .Values.controlPlane.joinToken.secretName }}
- name: KUMA_MULTIZONE_ZONE_JOIN_TOKEN
  valueFrom: {secretKeyRef: {name: {{ .Values.controlPlane.joinToken.secretName }}, key: {{ .Values.controlPlane.joinToken.key }}}}
{{- end }}
{{- range .Values.controlPlane.secrets }}
- name: {{ .Env }}
  valueFrom: {secretKeyRef: {name: {{ .Secret }}, key: {{ .Key }}}}
{{- end }}
{{- with .Values.controlPlane.envVarEntries }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "kuma.controlPlane.defaultEnv" -}}
{{- $cp := .Values.controlPlane -}}
KUMA_ENVIRONMENT: {{ $cp.environment | quote }}
KUMA_MODE: {{ $cp.mode | quote }}
KUMA_GENERAL_WORK_DIR: /var/lib/kuma
KUMA_API_SERVER_AUTHN_LOCALHOST_IS_ADMIN: "false"
{{- if and $cp.ingress.enabled (eq (quote $cp.ingress.servicePort) (quote 5681)) }}
KUMA_API_SERVER_HTTP_INTERFACE: "0.0.0.0"
{{- end }}
KUMA_DEFAULTS_SKIP_MESH_CREATION: {{ $cp.defaults.skipMeshCreation | quote }}
{{- if include "kuma.tls.isMounted" . }}
KUMA_GENERAL_TLS_CERT_FILE: /var/run/secrets/kuma.io/tls-cert/tls.crt
KUMA_GENERAL_TLS_KEY_FILE: /var/run/secrets/kuma.io/tls-cert/tls.key
{{- end }}
{{- if $cp.tls.apiServer.secretName }}
KUMA_API_SERVER_HTTPS_TLS_CERT_FILE: /var/run/secrets/kuma.io/api-server-tls-cert/tls.crt
KUMA_API_SERVER_HTTPS_TLS_KEY_FILE: /var/run/secrets/kuma.io/api-server-tls-cert/tls.key
{{- end }}
{{- with $cp.zone }}
KUMA_MULTIZONE_ZONE_NAME: {{ . | quote }}
{{- end }}
{{- with $cp.kdsGlobalAddress }}
KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS: {{ . | quote }}
{{- end }}
{{- if include "kuma.kds.secret" . }}
KUMA_MULTIZONE_ZONE_KDS_ROOT_CA_FILE: /var/run/secrets/kuma.io/kds-client-tls-cert/ca.crt
{{- end }}
{{- if $cp.zoneToken.secretName }}
KUMA_MULTIZONE_ZONE_KDS_AUTH_TOKEN_PATH: /var/run/secrets/kuma.io/zone-token/{{ $cp.zoneToken.key }}
{{- end }}
{{- if $cp.tls.kdsZoneClient.skipVerify }}
KUMA_MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY: "true"
{{- end }}
{{- if include "kuma.usesPostgres" . }}
{{ include "kuma.controlPlane.postgresEnv" . }}
{{- else if include "kuma.usesRaft" . }}
{{ include "kuma.controlPlane.raftEnv" . }}
{{- else }}
{{ include "kuma.controlPlane.kubernetesEnv" . }}
{{- end }}
{{- end }}

{{- define "kuma.controlPlane.postgresEnv" -}}
KUMA_STORE_TYPE: postgres
{{- $store := index (.Values.controlPlane.config | default "{}" | fromYaml | default dict) "store" | default dict }}
{{- $configured := index (index $store "postgres" | default dict) "tls" | default dict }}
{{- with .Values.postgres }}
KUMA_STORE_POSTGRES_PORT: {{ .port | quote }}
{{- /* A default, also that of Kuma's chart, must not weaken the mode in controlPlane.config. */}}
{{- if not (and (has .tls.mode (list "prefer" "disable")) (index $configured "mode")) }}
KUMA_STORE_POSTGRES_TLS_MODE: {{ .tls.mode | quote }}
{{- end }}
{{- if .tls.disableSSLSNI }}
KUMA_STORE_POSTGRES_TLS_DISABLE_SSLSNI: "true"
{{- end }}
{{- if .tls.caSecretName }}
KUMA_STORE_POSTGRES_TLS_CA_PATH: /var/run/secrets/kuma.io/postgres-ca/ca.crt
{{- end }}
{{- if .tls.secretName }}
KUMA_STORE_POSTGRES_TLS_CERT_PATH: /var/run/secrets/kuma.io/postgres-tls-cert/tls.crt
KUMA_STORE_POSTGRES_TLS_KEY_PATH: /var/run/secrets/kuma.io/postgres-tls-cert/tls.key
{{- end }}
{{- end }}
{{- end }}

{{- define "kuma.controlPlane.raftEnv" -}}
{{- $name := include "kuma.controlPlane.name" . -}}
KUMA_STORE_TYPE: raft
KUMA_STORE_RAFT_LISTEN: $(KUMA_INTER_CP_CATALOG_INSTANCE_ADDRESS):5684
KUMA_STORE_RAFT_SECRET_FILE: /var/run/secrets/kuma.io/group/secret
KUMA_STORE_RAFT_PEERS: {{ range $i := until (int .Values.controlPlane.replicas) }}{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $name }}-replicas:5684{{ end }}
{{- end }}

{{- define "kuma.controlPlane.kubernetesEnv" -}}
{{- $cp := .Values.controlPlane -}}
KUMA_STORE_TYPE: kubernetes
KUMA_STORE_KUBERNETES_SYSTEM_NAMESPACE: {{ .Release.Namespace | quote }}
KUMA_API_SERVER_READ_ONLY: "true"
KUMA_MONITORING_ASSIGNMENT_SERVER_ENABLED: "false"
KUMA_BOOTSTRAP_SERVER_PARAMS_ENVOY_ADMIN_UNIX_SOCKET: "true"
KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT: {{ $cp.admissionServerPort | quote }}
KUMA_RUNTIME_KUBERNETES_ALLOWED_USERS: {{ include "kuma.controlPlane.user" . | quote }}
{{- with .Values.namespaceAllowList }}
KUMA_RUNTIME_KUBERNETES_NAMESPACE_ALLOW_LIST: "{{ range $i, $name := . }}{{ if $i }},{{ end }}{{ $name }}{{ end }}"
{{- end }}
KUMA_RUNTIME_KUBERNETES_CONTROL_PLANE_SERVICE_NAME: {{ include "kuma.controlPlane.service" . | quote }}
{{- if has (quote $cp.protocolFromPortName) (list (quote "true") (quote "false")) }}
KUMA_RUNTIME_KUBERNETES_PROTOCOL_FROM_PORT_NAME: {{ $cp.protocolFromPortName | quote }}
{{- end }}
{{- if include "kuma.tls.isMounted" . }}
KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERT_DIR: /var/run/secrets/kuma.io/tls-cert
KUMA_RUNTIME_KUBERNETES_INJECTOR_CA_CERT_FILE: /var/run/secrets/kuma.io/tls-cert/ca.crt
{{- else }}
KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_SECRET: {{ include "kuma.tls.secret" . | quote }}
KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_WEBHOOKS: {{ include "kuma.webhooks.mutating" . }},{{ include "kuma.webhooks.validating" . }}
# Also without the injector: its first Pods would otherwise mount a certificate that lacks their name, for about a minute.
KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_HOSTS: {{ include "kuma.injector.service" . }}.{{ .Release.Namespace }}.svc
{{- end }}
{{- if and .Values.cni.enabled .Values.cni.taintController.enabled }}
KUMA_RUNTIME_KUBERNETES_NODE_TAINT_CONTROLLER_ENABLED: "true"
KUMA_RUNTIME_KUBERNETES_NODE_TAINT_CONTROLLER_CNI_APP: {{ include "kuma.name" . }}-cni
KUMA_RUNTIME_KUBERNETES_NODE_TAINT_CONTROLLER_CNI_NAMESPACE: {{ .Values.cni.namespace | quote }}
{{- end }}
{{ include "kuma.injector.env" . }}
{{- end }}

{{/* Settings of sidecars, for the control plane and for the injector as Pods of its own. */}}
{{- define "kuma.injector.env" -}}
KUMA_RUNTIME_KUBERNETES_INJECTOR_CNI_ENABLED: {{ .Values.cni.enabled | quote }}
KUMA_RUNTIME_KUBERNETES_INJECTOR_TRANSPARENT_PROXY_CONFIGMAP_NAME: {{ .Values.transparentProxy.configMap.name | quote }}
KUMA_RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_IMAGE: {{ include "kuma.image" (dict "root" . "image" .Values.dataPlane.image) | quote }}
KUMA_INJECTOR_INIT_CONTAINER_IMAGE: {{ include "kuma.image" (dict "root" . "image" .Values.dataPlane.initImage) | quote }}
{{- range $container, $of := dict "SIDECAR" .Values.dataPlane.sidecarContainer "INIT" .Values.dataPlane.initContainer "VALIDATION" .Values.dataPlane.validationContainer }}
KUMA_INJECTOR_{{ $container }}_CONTAINER_RESOURCES_REQUESTS_CPU: {{ $of.resources.requests.cpu | quote }}
KUMA_INJECTOR_{{ $container }}_CONTAINER_RESOURCES_REQUESTS_MEMORY: {{ $of.resources.requests.memory | quote }}
KUMA_INJECTOR_{{ $container }}_CONTAINER_RESOURCES_LIMITS_CPU: {{ $of.resources.limits.cpu | quote }}
KUMA_INJECTOR_{{ $container }}_CONTAINER_RESOURCES_LIMITS_MEMORY: {{ $of.resources.limits.memory | quote }}
{{- end }}
{{- end }}

{{/* Variables of the separate injector. It gets those of the user too, but of the Secrets only what configures injection. */}}
{{- define "kuma.injector.standaloneEnv" -}}
{{- $cp := .Values.controlPlane }}
{{- $env := mergeOverwrite (include "kuma.injector.defaultEnv" . | fromYaml) $cp.envVars }}
{{- range $name, $value := mergeOverwrite $env (include "kuma.injector.fixedEnv" . | fromYaml) }}
- name: {{ $name }}
  value: {{ $value | quote }}
{{- end }}
{{- range $cp.secrets }}
{{- if contains "INJECTOR" .Env }}
- name: {{ .Env }}
  valueFrom: {secretKeyRef: {name: {{ .Secret }}, key: {{ .Key }}}}
{{- end }}
{{- end }}
{{- range $cp.envVarEntries }}
{{- if or (contains "INJECTOR" .name) (not (.valueFrom).secretKeyRef) }}
- {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kuma.injector.defaultEnv" -}}
KUMA_STORE_KUBERNETES_SYSTEM_NAMESPACE: {{ .Release.Namespace | quote }}
KUMA_RUNTIME_KUBERNETES_CONTROL_PLANE_SERVICE_NAME: {{ include "kuma.controlPlane.service" . | quote }}
{{ include "kuma.injector.env" . }}
{{- end }}

{{/* Variables that must match the volumes and ports of the separate injector. */}}
{{- define "kuma.injector.fixedEnv" -}}
KUMA_DIAGNOSTICS_SERVER_PORT: "5680"
KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT: "5443"
KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERT_DIR: /var/run/secrets/kuma.io/tls-cert
KUMA_RUNTIME_KUBERNETES_INJECTOR_CA_CERT_FILE: /var/run/secrets/kuma.io/tls-cert/ca.crt
{{- end }}
