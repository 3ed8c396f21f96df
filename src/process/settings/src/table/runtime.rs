//! Settings of the environment where proxies run: Kubernetes or Universal.

use super::{Entry, flag, list, map, number, text, time};

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    text("runtime.kubernetes.admissionServer.address", "RUNTIME_KUBERNETES_ADMISSION_SERVER_ADDRESS", "")
        .about("IP address of the admission webhooks. If empty, all addresses."),
    number("runtime.kubernetes.admissionServer.port", "RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT", 5443)
        .about("Port of the admission webhooks."),
    text("runtime.kubernetes.admissionServer.certDir", "RUNTIME_KUBERNETES_ADMISSION_SERVER_CERT_DIR", "")
        .about("Directory with `tls.crt` and `tls.key` for the webhooks. If empty, a certificate is generated."),
    text("runtime.kubernetes.admissionServer.certificate.secret", "RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_SECRET", "kuma-tls-cert")
        .about("The Secret that stores the generated certificate."),
    list("runtime.kubernetes.admissionServer.certificate.hosts", "RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_HOSTS", &[])
        .about("Additional names in the generated certificate."),
    list("runtime.kubernetes.admissionServer.certificate.webhooks", "RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_WEBHOOKS", &["kuma-admission-mutating-webhook-configuration", "kuma-validating-webhook-configuration"])
        .about("The webhook configurations that get its CA."),
    text("runtime.kubernetes.controlPlaneServiceName", "RUNTIME_KUBERNETES_CONTROL_PLANE_SERVICE_NAME", "kuma-control-plane")
        .about("The Service at which sidecars reach the control plane."),
    list("runtime.kubernetes.allowedUsers", "RUNTIME_KUBERNETES_ALLOWED_USERS", &[])
        .about("Kubernetes users that may change resources that belong to the control plane or to other zones."),
    list("runtime.kubernetes.namespaceAllowList", "RUNTIME_KUBERNETES_NAMESPACE_ALLOW_LIST", &[])
        .about("Only Pods and Services in these namespaces can be in a mesh. If empty, all can."),
    flag("runtime.kubernetes.allowUserAddresses", "RUNTIME_KUBERNETES_ALLOW_USER_ADDRESSES", false)
        .about("Less secure: users of a namespace may choose the addresses and identities of Dataplanes and services."),
    time("runtime.kubernetes.marshalingCacheExpirationTime", "RUNTIME_KUBERNETES_MARSHALING_CACHE_EXPIRATION_TIME", "5m"),
    number("runtime.kubernetes.controllersConcurrency.podController", "RUNTIME_KUBERNETES_CONTROLLERS_CONCURRENCY_POD_CONTROLLER", 10)
        .about("Number of objects that the controllers process at the same time."),
    number("runtime.kubernetes.clientConfig.qps", "RUNTIME_KUBERNETES_CLIENT_CONFIG_QPS", 100),
    number("runtime.kubernetes.clientConfig.burstQps", "RUNTIME_KUBERNETES_CLIENT_CONFIG_BURST_QPS", 100),
    time("runtime.kubernetes.leaderElection.leaseDuration", "RUNTIME_KUBERNETES_LEADER_ELECTION_LEASE_DURATION", "15s")
        .about("How long the other replicas wait for a leader that is gone."),
    time("runtime.kubernetes.leaderElection.renewDeadline", "RUNTIME_KUBERNETES_LEADER_ELECTION_RENEW_DEADLINE", "10s")
        .about("Time after which a leader that cannot renew its Lease steps down. It must be shorter than `leaseDuration`."),
    flag("runtime.kubernetes.skipMeshOwnerReference", "RUNTIME_KUBERNETES_SKIP_MESH_OWNER_REFERENCE", false)
        .about("Does not make a Mesh the owner of its resources, so Kubernetes does not delete them with it."),
    list("runtime.kubernetes.workloadLabels", "RUNTIME_KUBERNETES_WORKLOAD_LABELS", &[])
        .about("Labels of a Pod that name its workload, in order of preference. Without one, the service account does."),
    flag("runtime.kubernetes.disallowMultipleMeshesPerNamespace", "RUNTIME_KUBERNETES_DISALLOW_MULTIPLE_MESHES_PER_NAMESPACE", false)
        .about("Refuses a Pod if its namespace has Dataplanes of another mesh."),
    flag("runtime.kubernetes.nodeTaintController.enabled", "RUNTIME_KUBERNETES_NODE_TAINT_CONTROLLER_ENABLED", false)
        .about("Taints each node until the CNI plugin is ready on it."),
    text("runtime.kubernetes.nodeTaintController.cniApp", "RUNTIME_KUBERNETES_NODE_TAINT_CONTROLLER_CNI_APP", "")
        .about("The label `app` of the Pods that install the CNI plugin."),
    text("runtime.kubernetes.nodeTaintController.cniNamespace", "RUNTIME_KUBERNETES_NODE_TAINT_CONTROLLER_CNI_NAMESPACE", "kube-system")
        .about("The namespace of these Pods."),
    flag("runtime.kubernetes.injector.cniEnabled", "RUNTIME_KUBERNETES_INJECTOR_CNI_ENABLED", false)
        .about("The CNI plugin redirects the traffic of Pods, instead of an init container."),
    text("runtime.kubernetes.injector.caCertFile", "RUNTIME_KUBERNETES_INJECTOR_CA_CERT_FILE", "")
        .about("PEM file with the CA by which sidecars verify the control plane."),
    number("runtime.kubernetes.injector.applicationProbeProxyPort", "RUNTIME_KUBERNETES_APPLICATION_PROBE_PROXY_PORT", 9001)
        .about("Port on which the sidecar forwards the probes of the application. 0 disables this."),
    list("runtime.kubernetes.injector.containerPatches", "RUNTIME_KUBERNETES_INJECTOR_CONTAINER_PATCHES", &[])
        .about("The ContainerPatches for Pods without the annotation `kuma.io/container-patches`."),
    map("runtime.kubernetes.injector.exceptions.labels", "RUNTIME_KUBERNETES_EXCEPTIONS_LABELS", &[("openshift.io/build.name", "*"), ("openshift.io/deployer-pod-for.name", "*")])
        .about("Pods with one of these labels get no sidecar. `*` matches any value."),
    list("runtime.kubernetes.injector.ignoredServiceSelectorLabels", "RUNTIME_KUBERNETES_INJECTOR_IGNORED_SERVICE_SELECTOR_LABELS", &[])
        .about("Labels in the selector of a Service that are ignored when the inbounds of a Pod are generated."),
    list("runtime.kubernetes.injector.nodeLabelsToCopy", "RUNTIME_KUBERNETES_INJECTOR_NODE_LABELS_TO_COPY", &["topology.kubernetes.io/zone", "topology.kubernetes.io/region", "kubernetes.io/hostname"])
        .about("Labels of a node that are copied to its Dataplanes, for locality-aware load balancing."),
    text("runtime.kubernetes.injector.transparentProxyConfigMap", "RUNTIME_KUBERNETES_INJECTOR_TRANSPARENT_PROXY_CONFIGMAP_NAME", "kuma-transparent-proxy-config")
        .about("The ConfigMap with the settings of transparent proxying."),
    flag("runtime.kubernetes.injector.spire.enabled", "RUNTIME_KUBERNETES_INJECTOR_SPIRE_ENABLED", false)
        .about("Mounts the socket of the SPIRE agent into sidecars."),
    text("runtime.kubernetes.injector.spire.mountPath", "RUNTIME_KUBERNETES_INJECTOR_SPIRE_MOUNT_PATH", "/run/spire/sockets")
        .about("Directory in which that socket is mounted."),
    text("runtime.kubernetes.injector.spire.socketFileName", "RUNTIME_KUBERNETES_INJECTOR_SPIRE_SOCKET_FILE_NAME", "socket")
        .about("File name of that socket."),
    flag("runtime.kubernetes.injector.builtinDNS.enabled", "RUNTIME_KUBERNETES_INJECTOR_BUILTIN_DNS_ENABLED", true)
        .about("Redirects DNS queries to the sidecar, which resolves the names of the mesh."),
    number("runtime.kubernetes.injector.builtinDNS.port", "RUNTIME_KUBERNETES_INJECTOR_BUILTIN_DNS_PORT", 15053)
        .about("Port of the sidecar's DNS server."),
    list("runtime.kubernetes.injector.sidecarTraffic.excludeInboundPorts", "RUNTIME_KUBERNETES_SIDECAR_TRAFFIC_EXCLUDE_INBOUND_PORTS", &[])
        .about("Ports of Pods whose incoming traffic bypasses the sidecar."),
    list("runtime.kubernetes.injector.sidecarTraffic.excludeOutboundPorts", "RUNTIME_KUBERNETES_SIDECAR_TRAFFIC_EXCLUDE_OUTBOUND_PORTS", &[])
        .about("Destination ports that bypass the sidecar."),
    list("runtime.kubernetes.injector.sidecarTraffic.excludeInboundIPs", "RUNTIME_KUBERNETES_SIDECAR_TRAFFIC_EXCLUDE_INBOUND_IPS", &[])
        .about("Source addresses or ranges that bypass the sidecar."),
    list("runtime.kubernetes.injector.sidecarTraffic.excludeOutboundIPs", "RUNTIME_KUBERNETES_SIDECAR_TRAFFIC_EXCLUDE_OUTBOUND_IPS", &[])
        .about("Destination addresses or ranges that bypass the sidecar."),
    text("runtime.kubernetes.injector.sidecarContainer.image", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_IMAGE", "kuma/kuma-dp:latest")
        .about("Image of the sidecar. The Helm chart sets it."),
    number("runtime.kubernetes.injector.sidecarContainer.uid", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_UID", 5678)
        .about("User ID of the sidecar. Traffic of this user is not redirected."),
    number("runtime.kubernetes.injector.sidecarContainer.gid", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_GUI", 5678)
        .about("Group ID of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.redirectPortInbound", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_REDIRECT_PORT_INBOUND", 15006)
        .about("Port to which incoming traffic is redirected."),
    number("runtime.kubernetes.injector.sidecarContainer.redirectPortOutbound", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_REDIRECT_PORT_OUTBOUND", 15001)
        .about("Port to which outgoing traffic is redirected."),
    text("runtime.kubernetes.injector.sidecarContainer.ipFamilyMode", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_IP_FAMILY_MODE", "dualstack")
        .about("Address families whose traffic is redirected: `dualstack` or `ipv4`."),
    time("runtime.kubernetes.injector.sidecarContainer.drainTime", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_DRAIN_TIME", "30s")
        .about("How long a sidecar drains connections at shutdown."),
    map("runtime.kubernetes.injector.sidecarContainer.envVars", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_ENV_VARS", &[])
        .about("Additional environment variables of the sidecar."),
    flag("runtime.kubernetes.injector.sidecarContainer.waitForDataplaneReady", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_WAIT_FOR_DATAPLANE_READY", false)
        .about("Starts the application only after the sidecar is ready."),
    text("runtime.kubernetes.injector.initContainer.image", "INJECTOR_INIT_CONTAINER_IMAGE", "kuma/kuma-init:latest")
        .about("Image of the init container that redirects traffic. The Helm chart sets it."),
    time("runtime.universal.dataplaneCleanupAge", "RUNTIME_UNIVERSAL_DATAPLANE_CLEANUP_AGE", "72h")
        .about("Deletes a Dataplane whose proxy was offline for this long."),
    text("runtime.universal.spire.socketPath", "RUNTIME_UNIVERSAL_SPIRE_SOCKET_PATH", "/tmp/spire-agent/public/api.sock")
        .about("Socket of the SPIRE agent, for proxies that do not name one."),
    time("runtime.universal.workload.generationInterval", "RUNTIME_UNIVERSAL_WORKLOAD_GENERATION_INTERVAL", "2s"),
    number("runtime.kubernetes.injector.sidecarContainer.readinessProbe.initialDelaySeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_INITIAL_DELAY_SECONDS", 1)
        .about("Delay before the first readiness probe of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.readinessProbe.timeoutSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_TIMEOUT_SECONDS", 3)
        .about("Timeout of the readiness probe of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.readinessProbe.periodSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_PERIOD_SECONDS", 5)
        .about("Interval of the readiness probe of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.readinessProbe.failureThreshold", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_FAILURE_THRESHOLD", 12)
        .about("Number of consecutive failures after which the readiness probe of the sidecar has failed."),
    number("runtime.kubernetes.injector.sidecarContainer.readinessProbe.successThreshold", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_SUCCESS_THRESHOLD", 1)
        .about("Number of consecutive successes after which the readiness probe of the sidecar has passed."),
    number("runtime.kubernetes.injector.sidecarContainer.livenessProbe.initialDelaySeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_LIVENESS_PROBE_INITIAL_DELAY_SECONDS", 60)
        .about("Delay before the first liveness probe of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.livenessProbe.timeoutSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_LIVENESS_PROBE_TIMEOUT_SECONDS", 3)
        .about("Timeout of the liveness probe of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.livenessProbe.periodSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_LIVENESS_PROBE_PERIOD_SECONDS", 5)
        .about("Interval of the liveness probe of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.livenessProbe.failureThreshold", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_LIVENESS_PROBE_FAILURE_THRESHOLD", 12)
        .about("Number of consecutive failures after which the liveness probe of the sidecar has failed."),
    number("runtime.kubernetes.injector.sidecarContainer.startupProbe.initialDelaySeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_STARTUP_PROBE_INITIAL_DELAY_SECONDS", 1)
        .about("Delay before the first startup probe of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.startupProbe.timeoutSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_STARTUP_PROBE_TIMEOUT_SECONDS", 3)
        .about("Timeout of the startup probe of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.startupProbe.periodSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_STARTUP_PROBE_PERIOD_SECONDS", 5)
        .about("Interval of the startup probe of the sidecar."),
    number("runtime.kubernetes.injector.sidecarContainer.startupProbe.failureThreshold", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_STARTUP_PROBE_FAILURE_THRESHOLD", 360)
        .about("Number of consecutive failures after which the startup probe of the sidecar has failed."),
    text("runtime.kubernetes.injector.sidecarContainer.resources.requests.cpu", "INJECTOR_SIDECAR_CONTAINER_RESOURCES_REQUESTS_CPU", "50m")
        .about("CPU request of the sidecar."),
    text("runtime.kubernetes.injector.sidecarContainer.resources.requests.memory", "INJECTOR_SIDECAR_CONTAINER_RESOURCES_REQUESTS_MEMORY", "64Mi")
        .about("Memory request of the sidecar."),
    text("runtime.kubernetes.injector.sidecarContainer.resources.limits.cpu", "INJECTOR_SIDECAR_CONTAINER_RESOURCES_LIMITS_CPU", "0")
        .about("CPU limit of the sidecar. `0` means no limit."),
    text("runtime.kubernetes.injector.sidecarContainer.resources.limits.memory", "INJECTOR_SIDECAR_CONTAINER_RESOURCES_LIMITS_MEMORY", "512Mi")
        .about("Memory limit of the sidecar."),
    text("runtime.kubernetes.injector.initContainer.resources.requests.cpu", "INJECTOR_INIT_CONTAINER_RESOURCES_REQUESTS_CPU", "20m")
        .about("CPU request of the init container."),
    text("runtime.kubernetes.injector.initContainer.resources.requests.memory", "INJECTOR_INIT_CONTAINER_RESOURCES_REQUESTS_MEMORY", "20M")
        .about("Memory request of the init container."),
    text("runtime.kubernetes.injector.initContainer.resources.limits.cpu", "INJECTOR_INIT_CONTAINER_RESOURCES_LIMITS_CPU", "0")
        .about("CPU limit of the init container. `0` means no limit."),
    text("runtime.kubernetes.injector.initContainer.resources.limits.memory", "INJECTOR_INIT_CONTAINER_RESOURCES_LIMITS_MEMORY", "50M")
        .about("Memory limit of the init container."),
    text("runtime.kubernetes.injector.validationContainer.resources.requests.cpu", "INJECTOR_VALIDATION_CONTAINER_RESOURCES_REQUESTS_CPU", "20m")
        .about("CPU request of the container that checks the redirection by the CNI plugin."),
    text("runtime.kubernetes.injector.validationContainer.resources.requests.memory", "INJECTOR_VALIDATION_CONTAINER_RESOURCES_REQUESTS_MEMORY", "20M")
        .about("Memory request of the container that checks the redirection by the CNI plugin."),
    text("runtime.kubernetes.injector.validationContainer.resources.limits.cpu", "INJECTOR_VALIDATION_CONTAINER_RESOURCES_LIMITS_CPU", "0")
        .about("CPU limit of the container that checks the redirection by the CNI plugin. `0` means no limit."),
    text("runtime.kubernetes.injector.validationContainer.resources.limits.memory", "INJECTOR_VALIDATION_CONTAINER_RESOURCES_LIMITS_MEMORY", "50M")
        .about("Memory limit of the container that checks the redirection by the CNI plugin."),
];
