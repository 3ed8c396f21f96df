{{- /* Helm installs the definitions of crds/ once and never changes them: this Job does. */ -}}
{{- if and .Values.installCrdsOnUpgrade.enabled (not .Values.noHelmHooks) }}
{{- $name := printf "%s-install-crds" (include "kuma.name" .) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "kuma.crds.metadata" (dict "root" . "weight" "0") | nindent 2 }}
{{- with .Values.global.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- include "kuma.crds.metadata" (dict "root" . "weight" "0") | nindent 2 }}
rules:
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [create]
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames:
      {{- range include "kuma.resources" . | fromYamlArray }}
      - {{ . }}.kuma.io
      {{- end }}
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  {{- include "kuma.crds.metadata" (dict "root" . "weight" "0") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "kuma.crds.metadata" (dict "root" . "weight" "1") | nindent 2 }}
spec:
  ttlSecondsAfterFinished: {{ .Values.hooks.ttlSecondsAfterFinished }}
  template:
    metadata:
      labels:
        {{- include "kuma.labels" . | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      restartPolicy: OnFailure
      securityContext:
        {{- toYaml .Values.controlPlane.podSecurityContext | nindent 8 }}
      nodeSelector:
        {{- toYaml .Values.hooks.nodeSelector | nindent 8 }}
      {{- with .Values.hooks.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: apply
          image: {{ include "kuma.image" (dict "root" . "image" .Values.kumactl.image) }}
          args: [install, crds, --apply]
          securityContext:
            {{- toYaml .Values.controlPlane.containerSecurityContext | nindent 12 }}
{{- end }}
