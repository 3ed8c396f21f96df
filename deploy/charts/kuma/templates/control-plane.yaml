{{- include "kuma.checks" . }}
{{- include "kuma.warnings" . }}
{{- $cp := .Values.controlPlane }}
{{- $name := include "kuma.controlPlane.name" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
  {{- with $cp.serviceAccountAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- with .Values.global.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-config
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
data:
  config.yaml: {{ $cp.config | default "# Settings of the control plane." | quote }}
{{- range $cp.extraConfigMaps }}
{{- if .values }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" $ | nindent 4 }}
data:
  {{- toYaml .values | nindent 2 }}
{{- end }}
{{- end }}
{{- if $cp.tls.kdsZoneClient.create }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kuma.kds.secret" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
stringData:
  ca.crt: {{ $cp.tls.kdsZoneClient.cert | quote }}
{{- end }}
{{- if $cp.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ $cp.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "kuma.controlPlane.selector" . | nindent 6 }}
{{- end }}
---
apiVersion: apps/v1
kind: {{ if include "kuma.usesRaft" . }}StatefulSet{{ else }}Deployment{{ end }}
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
  {{- with $cp.deploymentAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if include "kuma.usesRaft" . }}
  replicas: {{ $cp.replicas }}
  serviceName: {{ $name }}-replicas
  # All must be there before the first founds the group.
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $cp.raft.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ $cp.raft.storage.size }}}
  {{- else }}
  {{- if not $cp.autoscaling.enabled }}
  replicas: {{ $cp.replicas }}
  {{- end }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  {{- end }}
  minReadySeconds: {{ $cp.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "kuma.controlPlane.selector" . | nindent 6 }}
  template:
    {{- include "kuma.controlPlane.podTemplate" . | nindent 4 }}
{{- if and $cp.autoscaling.enabled (not (include "kuma.usesRaft" .)) }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ $cp.autoscaling.minReplicas }}
  maxReplicas: {{ $cp.autoscaling.maxReplicas }}
  metrics:
    {{- toYaml $cp.autoscaling.metrics | nindent 4 }}
  {{- with $cp.autoscaling.behavior }}
  behavior:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
