{{- if not (include "kuma.isUniversal" .) }}
{{- range $mesh := .Values.meshes }}
{{- if not $mesh.name }}
{{- fail "meshes: each entry must have a name" }}
{{- end }}
{{- range $role := list "ingress" "egress" }}
{{- $proxy := mergeOverwrite (deepCopy (index $.Values.meshZoneProxyDefaults $role)) (index $mesh $role | default dict) }}
{{- if $proxy.enabled }}
{{- $name := printf "%s-%s-%s" (include "kuma.name" $) $mesh.name $role | trunc 63 | trimSuffix "-" }}
{{- $selector := dict "app" $name "kuma.io/mesh" $mesh.name "k8s.kuma.io/zone-proxy-type" $role }}
{{- $pod := $proxy.deployment.podSpec }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "kuma.labels" $ | nindent 4 }}
  {{- with $proxy.serviceAccountAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- with $.Values.global.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $proxy.service.name | default $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    kuma.io/mesh: {{ $mesh.name }}
    k8s.kuma.io/zone-proxy-type: {{ $role }}
    {{- include "kuma.labels" $ | nindent 4 }}
    {{- with $proxy.service.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with $proxy.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $proxy.service.type }}
  selector:
    {{- toYaml $selector | nindent 4 }}
  ports:
    - {name: zone-{{ $role }}, port: {{ $proxy.service.port }}, targetPort: {{ $proxy.service.targetPort }}}
  {{- with $proxy.service.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
---
# Helm makes lists after all else: the webhooks are there by then, so no zone proxy starts without its sidecar.
apiVersion: v1
kind: List
items:
  - apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: {{ $name }}
      namespace: {{ $.Release.Namespace }}
      labels:
        {{- include "kuma.labels" $ | nindent 8 }}
        {{- with $proxy.deployment.labels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $proxy.deployment.annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- if not $proxy.hpa.enabled }}
      replicas: {{ $proxy.deployment.replicas | default $proxy.replicas }}
      {{- end }}
      strategy:
        rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
      selector:
        matchLabels:
          {{- toYaml $selector | nindent 10 }}
      template:
        metadata:
          labels:
            {{- toYaml $selector | nindent 12 }}
            kuma.io/sidecar-injection: enabled
          annotations:
            # The proxy itself calls nobody.
            kuma.io/reachable-backends: '{"refs": []}'
        spec:
          serviceAccountName: {{ $name }}
          terminationGracePeriodSeconds: {{ $proxy.terminationGracePeriodSeconds }}
          nodeSelector:
            {{- toYaml ($pod.nodeSelector | default $.Values.controlPlane.nodeSelector) | nindent 12 }}
          {{- range $field := list "tolerations" "affinity" "priorityClassName" }}
          {{- with index $pod $field }}
          {{ $field }}:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- end }}
          topologySpreadConstraints:
            {{- if $pod.topologySpreadConstraints }}
            {{- toYaml $pod.topologySpreadConstraints | nindent 12 }}
            {{- else }}
            - maxSkew: 1
              topologyKey: kubernetes.io/hostname
              whenUnsatisfiable: ScheduleAnyway
              labelSelector:
                matchLabels:
                  {{- toYaml $selector | nindent 18 }}
            {{- end }}
          securityContext:
            {{- toYaml ($pod.securityContext | default (dict "seccompProfile" (dict "type" "RuntimeDefault"))) | nindent 12 }}
          containers:
            # The sidecar is the proxy. It is injected; a Pod needs a container of its own all the same.
            - name: pause
              {{- with mergeOverwrite (deepCopy ($.Values.zoneProxyImage | default dict)) ($proxy.image | default dict) }}
              {{- $image := mergeOverwrite (dict "registry" "registry.k8s.io" "repository" "pause" "tag" "3.10") . }}
              image: {{ with $image.registry }}{{ . }}/{{ end }}{{ $image.repository }}:{{ $image.tag }}
              {{- else }}
              image: {{ include "kuma.image" (dict "root" $ "image" $.Values.kumactl.image) }}
              args: [pause]
              {{- end }}
              imagePullPolicy: {{ $proxy.imagePullPolicy | default "IfNotPresent" }}
              securityContext:
                runAsNonRoot: true
                runAsUser: 65535
                runAsGroup: 65535
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
              resources:
                {{- toYaml ($pod.containerResources | default (dict "requests" (dict "cpu" "10m" "memory" "16Mi") "limits" (dict "memory" "64Mi"))) | nindent 16 }}
{{- if $proxy.hpa.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "kuma.labels" $ | nindent 4 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ $proxy.hpa.minReplicas }}
  maxReplicas: {{ $proxy.hpa.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ $proxy.hpa.targetCPUUtilizationPercentage }}}
{{- end }}
{{- if $proxy.pdb.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "kuma.labels" $ | nindent 4 }}
spec:
  maxUnavailable: {{ $proxy.pdb.maxUnavailable }}
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
