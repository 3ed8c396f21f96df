{{/* Warnings about values without effect, as YAML comments. Shown in the notes, in the manifests, and by kumactl. */}}
{{- define "kuma.warnings" -}}
{{- include "kuma.values.check" (dict "table" (include "kuma.values.table" . | fromYaml) "section" "values" "path" "" "value" .Values) }}
{{- with .Values.cni }}
{{- if and .enabled (not .chained) (not .netDir) }}
# Warning: with cni.chained=false only Multus calls the CNI plugin, as on OpenShift; on other clusters set cni.chained=true
{{- end }}
{{- end }}
{{- if has .Values.global.image.registry (list "docker.io/kumahq" "kumahq") }}
# Warning: global.image.registry names Kuma's images, not the images of this chart
{{- end }}
{{- end }}

{{/* Checks the keys of `value`, which is at `path` and is described by `section` of `table`. */}}
{{- define "kuma.values.check" -}}
{{- $section := index .table.aliases .section | default .section }}
{{- $known := index .table.sections $section }}
{{- if kindIs "slice" .value }}
  {{- range $i, $item := .value }}
    {{- include "kuma.values.check" (dict "table" $.table "section" $section "path" (printf "%s[%d]." (trimSuffix "." $.path) $i) "value" $item) }}
  {{- end }}
{{- else if kindIs "map" .value }}
  {{- range $key, $value := .value }}
    {{- $path := printf "%s%s" $.path $key }}
    {{- if and $known (not (has $key $known)) (not (kindIs "invalid" $value)) }}
      {{- $hint := "" }}
      {{- range $length := list 3 6 9 12 40 }}
        {{- range $name := $known }}
          {{- if hasPrefix (lower $key | trunc $length) (lower $name) }}{{ $hint = printf " (did you mean %s?)" $name }}{{ end }}
        {{- end }}
      {{- end }}
      {{- with index $.table.successors $path }}{{ $hint = printf " (%s)" . }}{{ end }}
# Warning: unknown value {{ $path }} has no effect{{ $hint }}
    {{- else if or (kindIs "map" $value) (kindIs "slice" $value) }}
      {{- include "kuma.values.check" (dict "table" $.table "section" (printf "%s.%s" $section $key) "path" (printf "%s." $path) "value" $value) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Templates cannot read values.yaml, so its keys are listed here. A section that is not listed accepts any key. */}}
{{- define "kuma.values.table" -}}
sections:
  container: [resources]
  container.resources: [requests, limits]
  container.resources.limits: [cpu, memory]
  container.resources.requests: [cpu, memory]
  direction: [enabled, port, excludePorts, excludePortsForIPs, includePorts, excludePortsForUIDs,
    insertRedirectInsteadOfAppend]
  values: [nameOverride, global, namespaceAllowList, skipRBAC, restartOnSecretChange, noHelmHooks, installCrdsOnUpgrade,
    controlPlane, injector, dataPlane, transparentProxy, meshes, meshZoneProxyDefaults, zoneProxyImage, kumactl,
    hooks, cni, postgres, gateways, networkPolicies, enabled]
  values.gateways: [enabled, namespaces]
  values.networkPolicies: [enabled, namespaces, policyTypes]
  values.postgres: [port, tls]
  values.postgres.tls: [mode, disableSSLSNI, caSecretName, secretName]
  values.cni: [enabled, chained, netDir, binDir, confName, logLevel, namespace, nodeSelector, tolerations, affinity,
    podAnnotations, taintController, image, resources, podSecurityContext, containerSecurityContext]
  values.cni.image: [registry, repository, tag, imagePullPolicy]
  values.cni.taintController: [enabled]
  values.controlPlane: [joinToken, zoneToken, environment, mode, zone, kdsGlobalAddress, image, logLevel, logOutputPath, config, envVars,
    envVarEntries, secrets, extraConfigMaps, extraSecrets, replicas, minReadySeconds, autoscaling, podDisruptionBudget,
    affinity, topologySpreadConstraints, nodeSelector, tolerations, priorityClassName, hostNetwork, dns, lifecycle,
    terminationGracePeriodSeconds, resources, podSecurityContext, containerSecurityContext, extraLabels,
    deploymentAnnotations, podAnnotations, serviceAccountAnnotations, skipClusterRoleCreation, service, ingress,
    serviceMonitor, defaults, injectorFailurePolicy, admissionServerPort, webhooks, tls, raft, machineService,
    protocolFromPortName]
  values.controlPlane.autoscaling: [enabled, minReplicas, maxReplicas, metrics, behavior]
  values.controlPlane.defaults: [skipMeshCreation]
  values.controlPlane.dns: [policy, config]
  values.controlPlane.extraConfigMaps: [name, mountPath, readOnly, values]
  values.controlPlane.image: [registry, repository, tag, pullPolicy]
  values.controlPlane.ingress: [enabled, ingressClassName, hostname, annotations, path, pathType, servicePort]
  values.controlPlane.machineService: [enabled, type, annotations, nodePort, spec]
  values.controlPlane.podDisruptionBudget: [enabled, maxUnavailable]
  values.controlPlane.raft: [secretName, storage]
  values.controlPlane.raft.storage: [size, className]
  values.controlPlane.service: [enabled, name, type, annotations, apiServer]
  values.controlPlane.service.apiServer: [http, https]
  values.controlPlane.service.apiServer.http: [nodePort]
  values.controlPlane.service.apiServer.https: [nodePort]
  values.controlPlane.serviceMonitor: [enabled, annotations]
  values.controlPlane.tls: [general, apiServer, kdsZoneClient]
  values.controlPlane.tls.apiServer: [secretName]
  values.controlPlane.tls.general: [secretName, caSecretName, caBundle, certManager]
  values.controlPlane.tls.general.certManager: [enabled, issuerRef]
  values.controlPlane.tls.kdsZoneClient: [secretName, create, cert, skipVerify]
  values.controlPlane.webhooks: [validator, ownerReference]
  values.controlPlane.webhooks.ownerReference: [additionalRules]
  values.controlPlane.webhooks.validator: [additionalRules]
  values.controlPlane.joinToken: [secretName, key]
  values.controlPlane.zoneToken: [secretName, key]
  values.dataPlane: [image, initImage, sidecarContainer, initContainer, validationContainer]
  values.dataPlane.image: [registry, repository, tag]
  values.dataPlane.initImage: [registry, repository, tag]
  values.global.image: [registry, tag]
  values.hooks: [nodeSelector, tolerations, annotations, ttlSecondsAfterFinished]
  values.injector: [enabled, replicas, image, resources]
  values.injector.image: [registry, repository, tag, pullPolicy]
  values.installCrdsOnUpgrade: [enabled]
  values.kumactl: [image]
  values.kumactl.image: [registry, repository, tag]
  values.meshZoneProxyDefaults: [ingress, egress]
  values.meshes: [name, ingress, egress]
  values.transparentProxy: [configMap]
  values.transparentProxy.configMap: [name, config]
  values.transparentProxy.configMap.config: [kumaDPUser, ipFamilyMode, redirect, acceptRoutedTraffic, trustConntrack,
    dropInvalidPackets, log, wait, waitInterval, retry, storeFirewalld, iptablesExecutables, comments, verbose, dryRun,
    cniMode, preserveSourceAddress]
  values.transparentProxy.configMap.config.comments: [disabled]
  values.transparentProxy.configMap.config.log: [enabled, level]
  values.transparentProxy.configMap.config.redirect: [dns, inbound, outbound, vnet]
  values.transparentProxy.configMap.config.redirect.dns: [enabled, captureAll, port, skipConntrackZoneSplit,
    resolvConfigPath]
  values.transparentProxy.configMap.config.redirect.vnet: [networks]
  values.transparentProxy.configMap.config.retry: [maxRetries, sleepBetweenRetries]
  values.zoneProxyImage: [registry, repository, tag]
  zoneProxy: [replicas, terminationGracePeriodSeconds, serviceAccountAnnotations, service, deployment, hpa, pdb,
    enabled, image, imagePullPolicy]
  zoneProxy.deployment: [annotations, labels, podSpec, replicas]
  zoneProxy.deployment.podSpec: [nodeSelector, tolerations, affinity, priorityClassName, topologySpreadConstraints,
    securityContext, containerResources]
  zoneProxy.hpa: [enabled, minReplicas, maxReplicas, targetCPUUtilizationPercentage]
  zoneProxy.image: [registry, repository, tag]
  zoneProxy.pdb: [enabled, maxUnavailable]
  zoneProxy.service: [name, type, port, targetPort, spec, annotations, labels]
aliases:
  values.meshZoneProxyDefaults.ingress: zoneProxy
  values.meshZoneProxyDefaults.egress: zoneProxy
  values.meshes.ingress: zoneProxy
  values.meshes.egress: zoneProxy
  values.dataPlane.sidecarContainer: container
  values.dataPlane.initContainer: container
  values.dataPlane.validationContainer: container
  values.transparentProxy.configMap.config.redirect.inbound: direction
  values.transparentProxy.configMap.config.redirect.outbound: direction
# Values of Kuma's charts.
successors:
  ingress: use meshes[].ingress
  egress: use meshes[].egress
  postgres.host: set KUMA_STORE_POSTGRES_HOST in controlPlane.envVars
  kubectl: the chart needs no kubectl image
  plugins: all kinds are always enabled
  experimental: delta xDS and native sidecars need no setting, and eBPF was removed
  legacy: traffic is redirected as set in transparentProxy
  patchSystemNamespace: the namespace needs no label
  installCrdsOnUpgrade.imagePullSecrets: use global.imagePullSecrets
  controlPlane.autoscaling.targetCPUUtilizationPercentage: use controlPlane.autoscaling.metrics
  controlPlane.globalZoneSyncService: use controlPlane.service
  controlPlane.madsServer: set KUMA_MONITORING_ASSIGNMENT_SERVER_ENABLED in controlPlane.envVars
  controlPlane.runtime: the control plane has no Go runtime
  controlPlane.supportGatewaySecretsInAllNamespaces: use gateways.namespaces
  controlPlane.tls.apiServer.clientCertsSecretName: use user tokens
  controlPlane.tls.kdsGlobalServer: use controlPlane.tls.general
  dataPlane.dnsLogging: kuma-dp has its own DNS server instead of CoreDNS
  dataPlane.features: unified resource naming is always on
  cni.experimental: traffic is redirected with iptables
  hooks.ebpfCleanup: traffic is redirected with iptables
  transparentProxy.configMap.config.ebpf: traffic is redirected with iptables
  transparentProxy.configMap.enabled: the ConfigMap is always used
{{- end }}
