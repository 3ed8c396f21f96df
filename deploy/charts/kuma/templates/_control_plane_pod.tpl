{{/* What the Pods of a Deployment and of a StatefulSet have in common. */}}
{{- define "kuma.controlPlane.podTemplate" -}}
{{- $cp := .Values.controlPlane }}
metadata:
  annotations:
    {{- if .Values.restartOnSecretChange }}
    checksum/config: {{ $cp.config | sha256sum }}
    {{- end }}
    {{- with $cp.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
spec:
  serviceAccountName: {{ include "kuma.controlPlane.name" . }}
  automountServiceAccountToken: {{ if include "kuma.isUniversal" . }}false{{ else }}true{{ end }}
  securityContext:
    {{- toYaml $cp.podSecurityContext | nindent 4 }}
  nodeSelector:
    {{- toYaml $cp.nodeSelector | nindent 4 }}
  tolerations:
    # Only the control plane removes this taint from nodes, once they have the CNI plugin.
    - {key: NodeReadiness, operator: Exists, effect: NoSchedule}
    {{- with $cp.tolerations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  affinity:
    {{- if $cp.affinity }}
    {{- tpl (toYaml $cp.affinity) . | nindent 4 }}
    {{- else }}
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                {{- include "kuma.controlPlane.selector" . | nindent 16 }}
    {{- end }}
  topologySpreadConstraints:
    {{- if $cp.topologySpreadConstraints }}
    {{- tpl (toYaml $cp.topologySpreadConstraints) . | nindent 4 }}
    {{- else }}
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "kuma.controlPlane.selector" . | nindent 10 }}
    {{- end }}
  {{- with $cp.priorityClassName }}
  priorityClassName: {{ . }}
  {{- end }}
  {{- if $cp.hostNetwork }}
  hostNetwork: true
  {{- end }}
  {{- with $cp.dns.policy | default (ternary "ClusterFirstWithHostNet" "" $cp.hostNetwork) }}
  dnsPolicy: {{ . }}
  {{- end }}
  {{- with $cp.dns.config }}
  dnsConfig:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  terminationGracePeriodSeconds: {{ $cp.terminationGracePeriodSeconds }}
  {{- if include "kuma.usesPostgres" . }}
  initContainers:
    - name: migration
      image: {{ include "kuma.image" (dict "root" . "image" $cp.image) }}
      imagePullPolicy: {{ $cp.image.pullPolicy }}
      args: [migrate, up, --config-file=/etc/kuma.io/kuma-control-plane/config.yaml]
      env:
        {{- include "kuma.controlPlane.env" . | nindent 8 }}
      securityContext:
        {{- toYaml $cp.containerSecurityContext | nindent 8 }}
      resources:
        {{- toYaml $cp.resources | nindent 8 }}
      volumeMounts:
        {{- include "kuma.controlPlane.mounts" . | nindent 8 }}
  {{- end }}
  containers:
    - name: control-plane
      image: {{ include "kuma.image" (dict "root" . "image" $cp.image) }}
      imagePullPolicy: {{ $cp.image.pullPolicy }}
      args:
        - run
        - --log-level={{ $cp.logLevel }}
        - --log-output-path={{ $cp.logOutputPath }}
        - --config-file=/etc/kuma.io/kuma-control-plane/config.yaml
      env:
        {{- include "kuma.controlPlane.env" . | nindent 8 }}
      ports:
        - {name: diagnostics, containerPort: 5680}
        - {name: http-api, containerPort: 5681}
        - {name: https-api, containerPort: 5682}
        - {name: dp-server, containerPort: 5678}
        {{- if include "kuma.usesRaft" . }}
        - {name: replicas, containerPort: 5684}
        {{- else }}
        - {name: inter-cp, containerPort: 5683}
        {{- end }}
        {{- if eq $cp.mode "global" }}
        - {name: kds, containerPort: 5685}
        {{- end }}
        {{- if not (include "kuma.isUniversal" .) }}
        - {name: admission, containerPort: {{ $cp.admissionServerPort }}}
        {{- end }}
      livenessProbe:
        httpGet: {path: /healthy, port: 5680}
        timeoutSeconds: 10
      readinessProbe:
        httpGet: {path: /ready, port: 5680}
        timeoutSeconds: 10
        periodSeconds: 2
      securityContext:
        {{- toYaml $cp.containerSecurityContext | nindent 8 }}
      resources:
        {{- toYaml $cp.resources | nindent 8 }}
      {{- with $cp.lifecycle }}
      lifecycle:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      volumeMounts:
        {{- include "kuma.controlPlane.mounts" . | nindent 8 }}
  volumes:
    {{- include "kuma.controlPlane.volumes" . | nindent 4 }}
{{- end }}

{{/* Directories, not single files, are mounted: so a new certificate is seen without a restart. */}}
{{- define "kuma.controlPlane.mounts" -}}
{{- $cp := .Values.controlPlane -}}
- {name: config, mountPath: /etc/kuma.io/kuma-control-plane, readOnly: true}
- {name: data, mountPath: /var/lib/kuma}
- {name: tmp, mountPath: /tmp}
{{- if include "kuma.tls.isMounted" . }}
- {name: tls-cert, mountPath: /var/run/secrets/kuma.io/tls-cert, readOnly: true}
{{- end }}
{{- if $cp.tls.apiServer.secretName }}
- {name: api-server-tls-cert, mountPath: /var/run/secrets/kuma.io/api-server-tls-cert, readOnly: true}
{{- end }}
{{- if $cp.zoneToken.secretName }}
- {name: zone-token, mountPath: /var/run/secrets/kuma.io/zone-token, readOnly: true}
{{- end }}
{{- if include "kuma.kds.secret" . }}
- {name: kds-client-tls-cert, mountPath: /var/run/secrets/kuma.io/kds-client-tls-cert, readOnly: true}
{{- end }}
{{- if include "kuma.usesPostgres" . }}
{{- if .Values.postgres.tls.caSecretName }}
- {name: postgres-ca, mountPath: /var/run/secrets/kuma.io/postgres-ca, readOnly: true}
{{- end }}
{{- if .Values.postgres.tls.secretName }}
- {name: postgres-tls-cert, mountPath: /var/run/secrets/kuma.io/postgres-tls-cert, readOnly: true}
{{- end }}
{{- else if include "kuma.usesRaft" . }}
- {name: group, mountPath: /var/run/secrets/kuma.io/group, readOnly: true}
{{- end }}
{{- range $cp.extraConfigMaps }}
- {name: {{ .name }}, mountPath: {{ .mountPath }}, readOnly: {{ .readOnly | default false }}}
{{- end }}
{{- range $cp.extraSecrets }}
- {name: {{ .name }}, mountPath: {{ .mountPath }}, readOnly: {{ .readOnly | default false }}}
{{- end }}
{{- end }}

{{- define "kuma.controlPlane.volumes" -}}
{{- $cp := .Values.controlPlane -}}
- name: config
  configMap: {name: {{ include "kuma.controlPlane.name" . }}-config}
- name: tmp
  emptyDir: {}
{{- if not (include "kuma.usesRaft" .) }}
- name: data
  emptyDir: {medium: Memory, sizeLimit: 64Mi}
{{- end }}
{{- if include "kuma.tls.isMounted" . }}
- name: tls-cert
  projected:
    sources:
      - secret: {name: {{ include "kuma.tls.secret" . }}}
      {{- with $cp.tls.general.caSecretName }}
      - secret: {name: {{ . }}, items: [{key: ca.crt, path: ca.crt}]}
      {{- end }}
{{- end }}
{{- with $cp.tls.apiServer.secretName }}
- name: api-server-tls-cert
  secret: {secretName: {{ . }}}
{{- end }}
{{- with $cp.zoneToken.secretName }}
- name: zone-token
  secret: {secretName: {{ . }}}
{{- end }}
{{- with include "kuma.kds.secret" . }}
- name: kds-client-tls-cert
  secret: {secretName: {{ . }}}
{{- end }}
{{- if include "kuma.usesPostgres" . }}
{{- with .Values.postgres.tls.caSecretName }}
- name: postgres-ca
  secret: {secretName: {{ . }}, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- with .Values.postgres.tls.secretName }}
- name: postgres-tls-cert
  secret: {secretName: {{ . }}}
{{- end }}
{{- else if include "kuma.usesRaft" . }}
- name: group
  secret: {secretName: {{ $cp.raft.secretName }}}
{{- end }}
{{- range $cp.extraConfigMaps }}
- name: {{ .name }}
  configMap: {name: {{ .name }}}
{{- end }}
{{- range $cp.extraSecrets }}
- name: {{ .name }}
  secret: {secretName: {{ .name }}}
{{- end }}
{{- end }}

{{/* Whether the certificate comes from a Secret that is there before the control plane. */}}
{{- define "kuma.tls.isMounted" -}}
{{ if or .Values.controlPlane.tls.general.secretName .Values.controlPlane.tls.general.certManager.enabled }}true{{ end }}
{{- end }}

{{/* The Secret with the authority of the global control plane. */}}
{{- define "kuma.kds.secret" -}}
{{- $tls := .Values.controlPlane.tls.kdsZoneClient -}}
{{ $tls.secretName | default (ternary (printf "%s-kds-ca" (include "kuma.name" .)) "" $tls.create) }}
{{- end }}
