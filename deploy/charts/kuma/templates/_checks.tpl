{{/* Values that contradict each other. Included once, by the control plane. */}}
{{- define "kuma.checks" -}}
{{- $cp := .Values.controlPlane }}
{{- if not (has $cp.environment (list "kubernetes" "universal")) }}
{{- fail (printf "controlPlane.environment: expected kubernetes or universal, got %q" $cp.environment) }}
{{- end }}
{{- range $role := list "ingress" "egress" }}
{{- if index (index $.Values $role | default dict) "enabled" }}
{{- fail (printf "%s.enabled was removed in Kuma 3.0: use meshes[].%s.enabled" $role $role) }}
{{- end }}
{{- end }}
{{- if eq $cp.mode "standalone" }}
{{- fail "controlPlane.mode: standalone was removed in Kuma 3.0: use zone" }}
{{- end }}
{{- if not (has $cp.mode (list "zone" "global")) }}
{{- fail (printf "controlPlane.mode: expected zone or global, got %q" $cp.mode) }}
{{- end }}
{{- if and (eq $cp.mode "global") (ne $cp.environment "universal") }}
{{- fail "controlPlane.mode: a global control plane keeps its resources in a Raft group or in PostgreSQL: set controlPlane.environment to universal" }}
{{- end }}
{{- if and $cp.kdsGlobalAddress (not (or (hasPrefix "grpcs://" $cp.kdsGlobalAddress) (hasPrefix "grpc://" $cp.kdsGlobalAddress))) }}
{{- fail (printf "controlPlane.kdsGlobalAddress: expected grpcs://HOST:PORT, got %q" $cp.kdsGlobalAddress) }}
{{- end }}
{{- if and $cp.kdsGlobalAddress (not $cp.zone) }}
{{- fail "controlPlane.zone: the global control plane knows a zone by its name, set one" }}
{{- end }}
{{- if not (has ($cp.protocolFromPortName | default "" | quote) (list (quote "") (quote "true") (quote "false"))) }}
{{- fail (printf "controlPlane.protocolFromPortName: expected true or false, got %v" $cp.protocolFromPortName) }}
{{- end }}
{{- if not (kindIs "slice" ((.Values.gateways).namespaces | default list)) }}
{{- fail "gateways.namespaces: expected a list, such as --set 'gateways.namespaces={edge}'" }}
{{- end }}
{{- $tls := $cp.tls.general }}
{{- if include "kuma.usesPostgres" . }}
{{- if $cp.raft.secretName }}
{{- fail "controlPlane.raft.secretName: a PostgreSQL host is set too, remove one of the two stores" }}
{{- end }}
{{- if and $tls.certManager.enabled (not $tls.secretName) }}
{{- fail "controlPlane.tls.general.certManager: with the environment universal, name a Secret in secretName instead" }}
{{- end }}
{{- if and (has .Values.postgres.tls.mode (list "verifyCa" "verifyFull")) (not .Values.postgres.tls.caSecretName) }}
{{- fail "postgres.tls.caSecretName: this postgres.tls.mode needs a Secret with the CA of the server in ca.crt" }}
{{- end }}
{{- else if include "kuma.usesRaft" . }}
{{- if $cp.autoscaling.enabled }}
{{- fail "controlPlane.autoscaling.enabled: the voters of a Raft group are not scaled automatically, set controlPlane.replicas instead" }}
{{- end }}
{{- if not $tls.secretName }}
{{- fail "controlPlane.tls.general.secretName: replicas of a Raft group need one certificate, name a Secret with tls.crt and tls.key" }}
{{- end }}
{{- if not $cp.raft.secretName }}
{{- fail "controlPlane.raft.secretName: replicas find each other with a shared secret, name a Secret with the key `secret`" }}
{{- end }}
{{- else }}
{{- if and $tls.certManager.enabled (or $tls.secretName $tls.caBundle) }}
{{- fail "controlPlane.tls.general: certManager.enabled excludes secretName and caBundle" }}
{{- end }}
{{- if and (or $tls.secretName $tls.caBundle) (not (and $tls.secretName $tls.caBundle)) }}
{{- fail "controlPlane.tls.general: secretName and caBundle belong together" }}
{{- end }}
{{- end }}
{{- end }}
