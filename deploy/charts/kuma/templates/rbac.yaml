{{- $isUniversal := include "kuma.isUniversal" . }}
{{- if not (or .Values.skipRBAC $isUniversal) }}
{{- $name := include "kuma.controlPlane.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $hasGateways := and (.Values.gateways).enabled (ne .Values.controlPlane.mode "global") }}
{{- $subject := printf "{kind: ServiceAccount, name: %s, namespace: %s}" $name $namespace }}
{{- if not .Values.controlPlane.skipClusterRoleCreation }}
# What it reads everywhere, and its own resources.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [namespaces, nodes, pods, services]
    verbs: [get, list, watch]
  # The resources of sidecars must fit them.
  - apiGroups: [""]
    resources: [limitranges, resourcequotas]
    verbs: [list]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [grpcroutes, httproutes, referencegrants]
    verbs: [get, list, watch]
  {{- if $hasGateways }}
  - apiGroups: [gateway.networking.k8s.io]
    resources: [backendtlspolicies, gateways, listenersets, tcproutes, tlsroutes]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses]
    verbs: [list, watch, create]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses/status]
    verbs: [patch]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [get, list, watch]
  {{- end }}
  - apiGroups: [kuma.io]
    resources:
      {{- include "kuma.resources" . | nindent 6 }}
    verbs: [get, list, watch, create, update, patch, delete]
  # The condition Ready of policies, and the progress of rollouts.
  - apiGroups: [kuma.io]
    resources:
      - meshaccesslogs/status
      - meshcircuitbreakers/status
      - meshdrains/status
      - meshexternalauthorizations/status
      - meshfaultinjections/status
      - meshhealthchecks/status
      - meshhttproutes/status
      - meshloadbalancingstrategies/status
      - meshmetrics/status
      - meshpassthroughs/status
      - meshproxypatches/status
      - meshratelimits/status
      - meshrequestauthentications/status
      - meshretries/status
      - meshrollouts/status
      - meshscopes/status
      - meshtcproutes/status
      - meshtimeouts/status
      - meshtlses/status
      - meshtraces/status
      - meshtrafficpermissions/status
    verbs: [patch]
  # It warns when mTLS refuses the calls that these ask for.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    verbs: [list, watch]
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [list, watch]
  - apiGroups: [apiregistration.k8s.io]
    resources: [apiservices]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, watch]
  # Owners whose deletion waits for what they own.
  - apiGroups: [kuma.io]
    resources: [dataplanes/finalizers, meshes/finalizers]
    verbs: [update]
  # Whether the author of a MeshRollout may write its policies, and that of a MeshIdentity may use Vault.
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
  # Whether a proxy is who it says.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  {{- if .Values.cni.enabled }}
  # Multus calls the CNI plugin in the namespaces where it finds these.
  - apiGroups: [k8s.cni.cncf.io]
    resources: [network-attachment-definitions]
    verbs: [get, list, watch, create, delete]
  {{- if .Values.cni.taintController.enabled }}
  # Nodes without the CNI plugin take no Pods.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [patch]
  {{- end }}
  {{- end }}
  {{- if not (include "kuma.tls.isMounted" .) }}
  # It renews the certificate of its webhooks.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    resourceNames:
      - {{ include "kuma.webhooks.mutating" . }}
      - {{ include "kuma.webhooks.validating" . }}
    verbs: [get, list, watch, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: [{{ $subject }}]
---
# What it writes beside its own resources, in the namespaces of the mesh.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-workloads
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
rules:
  - apiGroups: ["", events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  - apiGroups: [""]
    resources: [services]
    verbs: [update, patch]
  - apiGroups: [""]
    resources: [pods/finalizers, services/finalizers]
    verbs: [update]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [grpcroutes/status, httproutes/status]
    verbs: [update, patch]
  {{- if $hasGateways }}
  - apiGroups: [gateway.networking.k8s.io]
    resources: [backendtlspolicies/status, gateways/status, listenersets/status, tcproutes/status, tlsroutes/status]
    verbs: [patch]
  # The CAs and parameters that BackendTLSPolicies and Gateways name.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]
  {{- end }}
{{- if .Values.namespaceAllowList }}
{{- range .Values.namespaceAllowList }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-workloads
  namespace: {{ . }}
  labels:
    {{- include "kuma.controlPlane.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-workloads}
subjects: [{{ $subject }}]
{{- end }}
{{- else }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-workloads
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-workloads}
subjects: [{{ $subject }}]
{{- end }}
---
{{- end }}
# What it keeps in its own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [""]
    resources: [configmaps, secrets]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: ["", events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "kuma.controlPlane.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{{ $subject }}]
{{- end }}
