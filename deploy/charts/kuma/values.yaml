# Values of the chart. `kumactl install control-plane` takes the same ones with --set and --values.

# Prefix of the names of all objects. Default: kuma.
nameOverride: ""

global:
  image:
    # Where the images are, such as registry.example.com/mesh. Empty: nodes find them by their bare names.
    registry: ""
    # Tag of all images. Default: the version of the chart.
    tag: ""
  # Secrets for that registry: [{name: ...}].
  imagePullSecrets: []

# The only namespaces whose Pods and Services can be in a mesh, beside that of the control plane. Empty: all.
namespaceAllowList: []
# Whether roles and their bindings are made by somebody else.
skipRBAC: false
gateways:
  # Whether the control plane runs Gateways of the Gateway API. Routes of Services work without it.
  enabled: true
  # The namespaces of Gateways and of their certificates, beside that of the control plane. They must exist. There it may get Secrets
  # by name, and write Deployments, Services and ServiceAccounts. ["*"]: all of namespaceAllowList.
  namespaces: []
# For clusters that deny traffic by default.
networkPolicies:
  # Allows the traffic of the Pods of this chart.
  enabled: false
  # Allows the traffic between the control plane and the sidecars of these namespaces. List only namespaces that have a default-deny
  # policy: in others, Kubernetes would start to deny all other traffic.
  namespaces: []
  # The directions that these namespaces deny by default.
  policyTypes: [Ingress, Egress]
# Whether a change of the configuration restarts the control plane.
restartOnSecretChange: true
# Turns the Job off that updates the CustomResourceDefinitions before an upgrade.
noHelmHooks: false
installCrdsOnUpgrade:
  enabled: true

controlPlane:
  # kubernetes: resources are objects of this cluster. universal: they are kept in Raft or PostgreSQL, written with kumactl.
  environment: kubernetes
  # zone, or global with the environment universal.
  mode: zone
  # Name of the zone. Default: default.
  zone: ""
  # Address of the global control plane: grpcs://HOST:PORT.
  kdsGlobalAddress: ""
  # The Secret with the output of `kumactl generate join-token --zone`, and its key there.
  # It replaces kdsGlobalAddress, zoneToken and tls.kdsZoneClient.
  joinToken:
    secretName: ""
    key: token
  # The Secret with the token that authenticates this zone to the global control plane, and its key there.
  zoneToken:
    secretName: ""
    key: token

  image:
    repository: kuma-cp
    tag: ""
    pullPolicy: IfNotPresent
  logLevel: info
  logOutputPath: ""
  # Settings of the control plane as YAML text.
  config: ""
  # Variables of its environment: names and values.
  envVars: {}
  # More of them, as a container lists them.
  envVarEntries: []
  # Variables from Secrets: {any: {Env: NAME, Secret: NAME, Key: KEY}}.
  secrets: {}
  # Mounted ConfigMaps: [{name, mountPath, readOnly, values}]. With `values` the chart makes the ConfigMap.
  extraConfigMaps: []
  # Mounted Secrets: {any: {name, mountPath, readOnly}}.
  extraSecrets: {}

  # Replicas on Kubernetes serve together, one of them leads. In a Raft group use 1, 3 or 5.
  replicas: 1
  minReadySeconds: 0
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 5
    metrics:
      - type: Resource
        resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}
    behavior: {}
  podDisruptionBudget:
    enabled: true
    maxUnavailable: 1
  # Rendered as templates. Default: replicas on different nodes and zones where possible.
  affinity: {}
  topologySpreadConstraints: []
  nodeSelector:
    kubernetes.io/os: linux
  tolerations: []
  priorityClassName: ""
  hostNetwork: false
  dns:
    policy: ""
    config: {}
  lifecycle: {}
  terminationGracePeriodSeconds: 30
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    # Kuma has 256Mi. The memory pools for clients are sized for 1Gi. Each connected proxy comes on top.
    limits: {memory: 1Gi}
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  containerSecurityContext:
    readOnlyRootFilesystem: true
    allowPrivilegeEscalation: false
    capabilities: {drop: [ALL]}
  extraLabels: {}
  deploymentAnnotations: {}
  podAnnotations: {}
  serviceAccountAnnotations: {}
  skipClusterRoleCreation: false

  service:
    enabled: true
    # Default: kuma-control-plane.
    name: ""
    type: ClusterIP
    annotations:
      prometheus.io/scrape: "true"
      prometheus.io/port: "5680"
    # Ports on the nodes, with the type NodePort.
    apiServer:
      http: {nodePort: 30681}
      https: {nodePort: 30682}
  # A Service with only the port 5678, through which machines join this zone.
  machineService:
    enabled: false
    # LoadBalancer or NodePort.
    type: LoadBalancer
    # Such as those that make the load balancer an internal one.
    annotations: {}
    nodePort: 30678
    # Further fields, such as loadBalancerSourceRanges.
    spec: {}
  ingress:
    enabled: false
    ingressClassName: ""
    hostname: ""
    annotations: {}
    path: /
    pathType: ImplementationSpecific
    # 5682 with TLS, or 5681, which opens plain HTTP to the network of the cluster.
    servicePort: 5681
  serviceMonitor:
    # Needs the definitions of the Prometheus operator.
    enabled: false
    annotations: {}

  # Whether a port without appProtocol gets the protocol of its name, such as http-web. Default: true, but not after an upgrade.
  protocolFromPortName: ""

  defaults:
    skipMeshCreation: false

  # What happens to Pods that should get a sidecar while no control plane answers: Fail refuses them, Ignore starts them
  # without one. Other Pods always start.
  injectorFailurePolicy: Fail
  admissionServerPort: 5443
  webhooks:
    # More rules, as YAML text.
    validator: {additionalRules: ""}
    ownerReference: {additionalRules: ""}

  tls:
    # Certificate of all servers. By default the control plane makes it, renews it, and tells Kubernetes its authority.
    general:
      # A Secret with tls.crt, tls.key and ca.crt. Then caBundle is needed as well.
      secretName: ""
      # Another Secret for ca.crt.
      caSecretName: ""
      # The authority in PEM, in base64.
      caBundle: ""
      # A certificate of cert-manager instead.
      certManager:
        enabled: false
        # Default: an issuer that signs with its own key.
        issuerRef: {name: "", kind: Issuer}
    # A Secret with tls.crt and tls.key for the REST API.
    apiServer:
      secretName: ""
    # The authority (ca.crt) of the global control plane.
    kdsZoneClient:
      secretName: ""
      # Whether the chart makes the Secret, from `cert`.
      create: false
      cert: ""
      skipVerify: false

  # For the environment universal.
  raft:
    # A Secret whose key `secret` all replicas share when they found their group.
    secretName: ""
    storage:
      size: 10Gi
      # Default: the one of the cluster.
      className: ""

# The environment universal uses PostgreSQL instead of Raft if controlPlane.envVars has KUMA_STORE_POSTGRES_HOST.
# Put KUMA_STORE_POSTGRES_PASSWORD into controlPlane.secrets.
postgres:
  port: "5432"
  tls:
    # prefer (TLS if the server offers it), disable, verifyNone, verifyCa or verifyFull.
    mode: prefer
    disableSSLSNI: false
    # A Secret with the CA of the server in ca.crt.
    caSecretName: ""
    # A Secret with a client certificate in tls.crt and tls.key.
    secretName: ""

# The sidecar injector as Pods of its own. By default the control plane is the injector.
injector:
  enabled: false
  replicas: 2
  image:
    repository: kuma-injector
    tag: ""
    pullPolicy: IfNotPresent
  resources:
    requests: {cpu: 50m, memory: 32Mi}
    # Everybody in the cluster can send it reviews. Its limits for them are sized for 1Gi.
    limits: {memory: 1Gi}

dataPlane:
  image:
    repository: kuma-dp
    tag: ""
  initImage:
    repository: kuma-init
    tag: ""
  # A limit of "0" processors is none.
  sidecarContainer:
    resources:
      # The memory is enough for a mesh of 1,000 services, of which a Pod calls up to 100.
      requests: {cpu: 50m, memory: 64Mi}
      limits: {cpu: "0", memory: 512Mi}
  initContainer:
    resources:
      requests: {cpu: 20m, memory: 20M}
      limits: {cpu: "0", memory: 50M}
  validationContainer:
    resources:
      requests: {cpu: 20m, memory: 20M}
      limits: {cpu: "0", memory: 50M}

# Which traffic of Pods goes through their sidecar.
transparentProxy:
  configMap:
    name: kuma-transparent-proxy-config
    config:
      kumaDPUser: "5678"
      ipFamilyMode: dualstack
      redirect:
        dns: {enabled: true, captureAll: true, port: 15053}
        inbound: {enabled: true, port: 15006, excludePorts: [], excludePortsForIPs: []}
        outbound: {enabled: true, port: 15001, excludePorts: [], excludePortsForIPs: []}

# Proxies through which traffic enters and leaves the zone, for each mesh: {name, ingress, egress}. What is not set for a
# mesh is taken from meshZoneProxyDefaults.
meshes:
  - name: default
    ingress: {enabled: false}
    egress: {enabled: false}

meshZoneProxyDefaults:
  ingress:
    replicas: 1
    terminationGracePeriodSeconds: 40
    serviceAccountAnnotations: {}
    service: {name: "", type: LoadBalancer, port: 10001, targetPort: 10001, spec: {}, annotations: {}, labels: {}}
    deployment: {annotations: {}, labels: {}, podSpec: {}}
    hpa: {enabled: false, minReplicas: 2, maxReplicas: 5, targetCPUUtilizationPercentage: 80}
    pdb: {enabled: true, maxUnavailable: 1}
  egress:
    replicas: 1
    terminationGracePeriodSeconds: 40
    serviceAccountAnnotations: {}
    service: {name: "", type: ClusterIP, port: 10002, targetPort: 10002, spec: {}, annotations: {}, labels: {}}
    deployment: {annotations: {}, labels: {}, podSpec: {}}
    hpa: {enabled: false, minReplicas: 2, maxReplicas: 5, targetCPUUtilizationPercentage: 80}
    pdb: {enabled: true, maxUnavailable: 1}

# The idle container beside the sidecar of a zone proxy. Empty: kumactl. If any of registry, repository and tag is set, the
# others are those of registry.k8s.io/pause:3.10.
zoneProxyImage: {}

# For that container, and for the Job that updates the CustomResourceDefinitions.
kumactl:
  image: {repository: kumactl, tag: ""}
hooks:
  nodeSelector:
    kubernetes.io/os: linux
  tolerations: []
  annotations: {}
  ttlSecondsAfterFinished: 0

# Redirects traffic with a plugin on each node, so that Pods with sidecars need no rights for it.
cni:
  enabled: false
  # true, for most clusters: the plugin is added to the cluster's network. false, for OpenShift: Multus calls it.
  chained: false
  # The CNI configuration directory of the nodes. Default: /etc/cni/net.d if chained, otherwise /etc/cni/multus/net.d.
  netDir: ""
  # Their CNI plugin directory. Default: /opt/cni/bin if chained, otherwise /var/lib/cni/bin.
  binDir: ""
  # The configuration file. Default: the one that the node uses if chained, otherwise kuma-cni.conf.
  confName: ""
  logLevel: info
  namespace: kube-system
  nodeSelector:
    kubernetes.io/os: linux
  tolerations: []
  affinity: {}
  podAnnotations: {}
  # Keeps Pods away from nodes while the plugin is not there.
  taintController:
    enabled: true
  image:
    repository: kuma-cni
    tag: ""
    imagePullPolicy: IfNotPresent
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 100Mi}
  podSecurityContext: {}
  # Only root may write the directories of a node.
  containerSecurityContext:
    runAsUser: 0
    runAsGroup: 0
    readOnlyRootFilesystem: true
    allowPrivilegeEscalation: false
    capabilities: {drop: [ALL]}
