{{- $cp := .Values.controlPlane }}
{{- $isNodePort := eq $cp.service.type "NodePort" }}
{{- if $cp.service.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kuma.controlPlane.service" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
  {{- with $cp.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $cp.service.type }}
  selector:
    {{- include "kuma.controlPlane.selector" . | nindent 4 }}
  ports:
    - {name: diagnostics, port: 5680, appProtocol: http}
    # By default it listens on loopback, so only `kubectl port-forward` reaches it.
    - name: http-api-server
      port: 5681
      appProtocol: http
      {{- if $isNodePort }}
      nodePort: {{ $cp.service.apiServer.http.nodePort }}
      {{- end }}
    - name: https-api-server
      port: 5682
      appProtocol: https
      {{- if $isNodePort }}
      nodePort: {{ $cp.service.apiServer.https.nodePort }}
      {{- end }}
    - {name: dp-server, port: 5678, appProtocol: https}
    {{- if not (include "kuma.isUniversal" .) }}
    - {name: https-admission-server, port: 443, targetPort: {{ $cp.admissionServerPort }}, appProtocol: https}
    {{- else if eq $cp.mode "global" }}
    - {name: global-zone-sync, port: 5685, appProtocol: grpc}
    {{- end }}
{{- end }}
{{- if include "kuma.usesRaft" . }}
---
# A name for each replica, also before it is ready: they find each other by these to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kuma.controlPlane.name" . }}-replicas
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "kuma.controlPlane.selector" . | nindent 4 }}
  ports:
    - {name: replicas, port: 5684}
{{- end }}
{{- if $cp.ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "kuma.controlPlane.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
  {{- with $cp.ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $cp.ingress.ingressClassName }}
  ingressClassName: {{ . }}
  {{- end }}
  rules:
    - http:
        paths:
          - path: {{ $cp.ingress.path }}
            pathType: {{ $cp.ingress.pathType }}
            backend:
              service:
                name: {{ include "kuma.controlPlane.service" . }}
                port: {number: {{ $cp.ingress.servicePort }}}
      {{- with $cp.ingress.hostname }}
      host: {{ . }}
      {{- end }}
{{- end }}
{{- if $cp.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "kuma.controlPlane.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
  {{- with $cp.serviceMonitor.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "kuma.controlPlane.selector" . | nindent 6 }}
  endpoints:
    - {port: diagnostics, scheme: http, path: /metrics}
{{- end }}
{{- if and ($cp.machineService).enabled (ne $cp.mode "global") }}
---
# Only the port for proxies. The control plane puts the address of this Service into join tokens.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kuma.controlPlane.service" . }}-machines
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
  {{- with $cp.machineService.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $cp.machineService.type }}
  {{- with $cp.machineService.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    {{- include "kuma.controlPlane.selector" . | nindent 4 }}
  ports:
    - name: dp-server
      port: 5678
      {{- if eq $cp.machineService.type "NodePort" }}
      nodePort: {{ $cp.machineService.nodePort }}
      {{- end }}
{{- end }}
