{{- if and .Values.cni.enabled (not (include "kuma.isUniversal" .)) }}
{{- $cni := .Values.cni }}
{{- $isChained := eq (print $cni.chained) "true" }}
{{- $netDir := $cni.netDir | default (ternary "/etc/cni/net.d" "/etc/cni/multus/net.d" $isChained) }}
{{- $binDir := $cni.binDir | default (ternary "/opt/cni/bin" "/var/lib/cni/bin" $isChained) }}
{{- $confName := $cni.confName | default (ternary "" "kuma-cni.conf" $isChained) }}
{{- $name := printf "%s-cni" (include "kuma.name" .) }}
{{- $selector := dict "app" $name "app.kubernetes.io/name" $name "app.kubernetes.io/instance" .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $cni.namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
{{- with .Values.global.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-config
  namespace: {{ $cni.namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
data:
  cni_network_config: |-
    {
      "cniVersion": "0.3.1",
      "name": "kuma-cni",
      "type": "kuma-cni",
      "log_level": {{ $cni.logLevel | quote }},
      "kubernetes": {
        "kubeconfig": "__KUBECONFIG_FILEPATH__",
        "exclude_namespaces": ["kube-system"]
      }
    }
{{- if not .Values.skipRBAC }}
---
# The plugin asks for each new Pod of a node whether it has a sidecar, in all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ $cni.namespace }}}]
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-node
  namespace: {{ $cni.namespace }}
  labels:
    {{- include "kuma.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 1}
  template:
    metadata:
      labels:
        {{- toYaml $selector | nindent 8 }}
      annotations:
        checksum/config: {{ toJson $cni | sha256sum }}
        {{- with $cni.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      priorityClassName: system-node-critical
      # It must start without the plugin, to repair it or to replace its expired token.
      hostNetwork: true
      # On every node, before all other Pods.
      tolerations:
        - {operator: Exists, effect: NoSchedule}
        - {operator: Exists, effect: NoExecute}
        {{- with $cni.tolerations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      nodeSelector:
        {{- toYaml $cni.nodeSelector | nindent 8 }}
      {{- with $cni.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      terminationGracePeriodSeconds: 5
      {{- with $cni.podSecurityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: install-cni
          image: {{ include "kuma.image" (dict "root" . "image" $cni.image) }}
          imagePullPolicy: {{ $cni.image.imagePullPolicy }}
          command: [/install-cni]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: CNI_CONF_NAME, value: {{ $confName | quote }}}
            - {name: CNI_NET_DIR, value: {{ $netDir | quote }}}
            - {name: CHAINED_CNI_PLUGIN, value: {{ $cni.chained | quote }}}
            - {name: CNI_LOG_LEVEL, value: {{ $cni.logLevel | quote }}}
            - name: CNI_NETWORK_CONFIG
              valueFrom: {configMapKeyRef: {name: {{ $name }}-config, key: cni_network_config}}
          readinessProbe:
            exec: {command: [/install-cni, --is-ready]}
            periodSeconds: 5
          securityContext:
            {{- toYaml $cni.containerSecurityContext | nindent 12 }}
          resources:
            {{- toYaml $cni.resources | nindent 12 }}
          volumeMounts:
            - {name: cni-bin-dir, mountPath: /host/opt/cni/bin}
            - {name: cni-net-dir, mountPath: /host/etc/cni/net.d}
            - {name: tmp, mountPath: /tmp}
      volumes:
        # If the runtime looked for the plugin in another directory, no Pod could start: so a missing one is not created.
        - {name: cni-bin-dir, hostPath: {path: {{ $binDir }}, type: Directory}}
        - {name: cni-net-dir, hostPath: {path: {{ $netDir }}}}
        - {name: tmp, emptyDir: {}}
{{- end }}
