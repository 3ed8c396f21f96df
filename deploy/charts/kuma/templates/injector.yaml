{{- if and .Values.injector.enabled (not (include "kuma.isUniversal" .)) }}
{{- $name := include "kuma.injector.service" . }}
{{- $subject := printf "{kind: ServiceAccount, name: %s, namespace: %s}" $name .Release.Namespace }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
{{- with .Values.global.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if not .Values.skipRBAC }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [limitranges, resourcequotas]
    verbs: [list]
  - apiGroups: [kuma.io]
    resources: [meshes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: [{{ $subject }}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ .Values.transparentProxy.configMap.name }}]
    verbs: [get]
  - apiGroups: [kuma.io]
    resources: [containerpatches]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{{ $subject }}]
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    # The control plane reports when the Service with this label has no ready Pod.
    app.kubernetes.io/component: injector
    {{- include "kuma.labels" . | nindent 4 }}
spec:
  selector: {app: {{ $name }}}
  ports:
    - {name: https-admission-server, port: 443, targetPort: 5443, appProtocol: https}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ $name }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.injector.replicas }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels:
        app: {{ $name }}
        {{- include "kuma.labels" . | nindent 8 }}
      {{- if .Values.restartOnSecretChange }}
      annotations:
        checksum/config: {{ .Values.controlPlane.config | sha256sum }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      securityContext:
        {{- toYaml .Values.controlPlane.podSecurityContext | nindent 8 }}
      nodeSelector:
        {{- toYaml .Values.controlPlane.nodeSelector | nindent 8 }}
      {{- with .Values.controlPlane.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ $name }}}
      containers:
        - name: injector
          image: {{ include "kuma.image" (dict "root" . "image" .Values.injector.image) }}
          imagePullPolicy: {{ .Values.injector.image.pullPolicy }}
          args: [run, --log-level={{ .Values.controlPlane.logLevel }}, --config-file=/etc/kuma.io/kuma-injector/config.yaml]
          env:
            {{- include "kuma.injector.standaloneEnv" . | nindent 12 }}
          ports:
            - {name: admission, containerPort: 5443}
            - {name: diagnostics, containerPort: 5680}
          livenessProbe:
            httpGet: {path: /healthy, port: 5680}
            timeoutSeconds: 10
          readinessProbe:
            httpGet: {path: /ready, port: 5680}
            timeoutSeconds: 10
            periodSeconds: 2
          securityContext:
            {{- toYaml .Values.controlPlane.containerSecurityContext | nindent 12 }}
          resources:
            {{- toYaml .Values.injector.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/kuma.io/kuma-injector, readOnly: true}
            - {name: tls-cert, mountPath: /var/run/secrets/kuma.io/tls-cert, readOnly: true}
      volumes:
        - name: config
          configMap: {name: {{ include "kuma.controlPlane.name" . }}-config}
        # Its Pods wait until the control plane has made the Secret. The keys of its authorities are not for them.
        - name: tls-cert
          secret:
            secretName: {{ include "kuma.tls.secret" . }}
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
{{- end }}
