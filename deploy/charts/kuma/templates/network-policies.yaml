{{- if (.Values.networkPolicies).enabled }}
{{- $cp := .Values.controlPlane }}
{{- $system := printf "{matchLabels: {kubernetes.io/metadata.name: %s}}" .Release.Namespace }}
{{- $controlPlane := printf "{matchLabels: {app: %s}}" (include "kuma.controlPlane.name" .) }}
# The addresses of the API server, of machines and of other zones are unknown, so most ports are open to all.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kuma.controlPlane.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
spec:
  podSelector: {{ $controlPlane }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: 5676}
        - {port: 5678}
        - {port: 5680}
        - {port: 5681}
        - {port: 5682}
        - {port: 5685}
        - {port: {{ $cp.admissionServerPort }}}
    - from: [{podSelector: {{ $controlPlane }}}]
      ports: [{port: 5683}, {port: 5684}]
  egress: [{}]
---
# The separate injector, and the Job that updates the CustomResourceDefinitions.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kuma.injector.service" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ include "kuma.name" . }}, app.kubernetes.io/instance: {{ .Release.Name }}}
    matchExpressions:
      - {key: app, operator: NotIn, values: [{{ include "kuma.controlPlane.name" . }}]}
      - {key: k8s.kuma.io/zone-proxy-type, operator: DoesNotExist}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 5443}, {port: 5680}]
  egress: [{}]
---
# Zone proxies accept only mTLS from proxies, on ports that the values choose.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kuma.name" . }}-zone-proxies
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
spec:
  podSelector:
    matchExpressions: [{key: k8s.kuma.io/zone-proxy-type, operator: Exists}]
  policyTypes: [Ingress, Egress]
  ingress: [{}]
  egress: [{}]
{{- range .Values.networkPolicies.namespaces }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kuma.name" $ }}-sidecars
  namespace: {{ . | quote }}
  labels:
    {{- include "kuma.labels" $ | nindent 4 }}
spec:
  podSelector: {}
  policyTypes: {{ toJson $.Values.networkPolicies.policyTypes }}
  # For `kumactl inspect`.
  ingress:
    - from: [{namespaceSelector: {{ $system }}, podSelector: {{ $controlPlane }}}]
      ports: [{port: 9901}]
  egress:
    - to: [{namespaceSelector: {{ $system }}, podSelector: {{ $controlPlane }}}]
      ports: [{port: 5678}]
    - to:
        - namespaceSelector: {{ $system }}
          podSelector:
            matchExpressions: [{key: k8s.kuma.io/zone-proxy-type, operator: Exists}]
    # Sidecars look up the name of the control plane.
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
{{- end }}
{{- end }}
