//! Settings of the environment where proxies run: Kubernetes or Universal.

use std::time::Duration;

use crate::setting::{StringMap, Strings};

settings! {
    /// IP address of the admission webhooks. If empty, all addresses.
    ADMISSION_ADDRESS: str = "", "runtime.kubernetes.admissionServer.address", "RUNTIME_KUBERNETES_ADMISSION_SERVER_ADDRESS";
    /// Port of the admission webhooks.
    ADMISSION_PORT: u16 = 5443, "runtime.kubernetes.admissionServer.port", "RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT";
    /// Directory with `tls.crt` and `tls.key` for the webhooks. If empty, a certificate is generated.
    ADMISSION_CERT_DIR: str = "", "runtime.kubernetes.admissionServer.certDir", "RUNTIME_KUBERNETES_ADMISSION_SERVER_CERT_DIR";
    /// The Secret that stores the generated certificate.
    ADMISSION_CERTIFICATE_SECRET: str = "kuma-tls-cert", "runtime.kubernetes.admissionServer.certificate.secret", "RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_SECRET";
    /// Additional names in the generated certificate.
    ADMISSION_CERTIFICATE_HOSTS: Strings = &[], "runtime.kubernetes.admissionServer.certificate.hosts", "RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_HOSTS";
    /// The webhook configurations that get its CA.
    ADMISSION_CERTIFICATE_WEBHOOKS: Strings = &["kuma-admission-mutating-webhook-configuration", "kuma-validating-webhook-configuration"], "runtime.kubernetes.admissionServer.certificate.webhooks", "RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_WEBHOOKS";
    /// The Service at which sidecars reach the control plane.
    KUBERNETES_CONTROL_PLANE_SERVICE_NAME: str = "kuma-control-plane", "runtime.kubernetes.controlPlaneServiceName", "RUNTIME_KUBERNETES_CONTROL_PLANE_SERVICE_NAME";
    /// Kubernetes users that may change resources that belong to the control plane or to other zones.
    KUBERNETES_ALLOWED_USERS: Strings = &[], "runtime.kubernetes.allowedUsers", "RUNTIME_KUBERNETES_ALLOWED_USERS";
    /// Only Pods and Services in these namespaces can be in a mesh. If empty, all can.
    KUBERNETES_NAMESPACE_ALLOW_LIST: Strings = &[], "runtime.kubernetes.namespaceAllowList", "RUNTIME_KUBERNETES_NAMESPACE_ALLOW_LIST";
    /// A port without a declared protocol gets that of its name, such as `http-web` or `grpc`. If this is not set, it is on only in installations that had no Pods or Services in a mesh before release 0.3.
    KUBERNETES_PROTOCOL_FROM_PORT_NAME: bool = true, "runtime.kubernetes.protocolFromPortName", "RUNTIME_KUBERNETES_PROTOCOL_FROM_PORT_NAME";
    /// Less secure: users of a namespace may choose the addresses and identities of Dataplanes and services.
    KUBERNETES_ALLOW_USER_ADDRESSES: bool = false, "runtime.kubernetes.allowUserAddresses", "RUNTIME_KUBERNETES_ALLOW_USER_ADDRESSES";
    KUBERNETES_MARSHALING_CACHE_EXPIRATION_TIME: Duration = "5m", "runtime.kubernetes.marshalingCacheExpirationTime", "RUNTIME_KUBERNETES_MARSHALING_CACHE_EXPIRATION_TIME";
    /// Number of objects that the controllers process at the same time.
    KUBERNETES_CONTROLLERS_CONCURRENCY_POD_CONTROLLER: usize = 10, "runtime.kubernetes.controllersConcurrency.podController", "RUNTIME_KUBERNETES_CONTROLLERS_CONCURRENCY_POD_CONTROLLER";
    KUBERNETES_CLIENT_CONFIG_QPS: u32 = 100, "runtime.kubernetes.clientConfig.qps", "RUNTIME_KUBERNETES_CLIENT_CONFIG_QPS";
    KUBERNETES_CLIENT_CONFIG_BURST_QPS: u32 = 100, "runtime.kubernetes.clientConfig.burstQps", "RUNTIME_KUBERNETES_CLIENT_CONFIG_BURST_QPS";
    /// How long the other replicas wait for a leader that is gone.
    KUBERNETES_LEASE_DURATION: Duration = "15s", "runtime.kubernetes.leaderElection.leaseDuration", "RUNTIME_KUBERNETES_LEADER_ELECTION_LEASE_DURATION";
    /// Time after which a leader that cannot renew its Lease steps down. It must be shorter than `leaseDuration`.
    KUBERNETES_RENEW_DEADLINE: Duration = "10s", "runtime.kubernetes.leaderElection.renewDeadline", "RUNTIME_KUBERNETES_LEADER_ELECTION_RENEW_DEADLINE";
    /// Does not make a Mesh the owner of its resources, so Kubernetes does not delete them with it.
    KUBERNETES_SKIP_MESH_OWNER_REFERENCE: bool = false, "runtime.kubernetes.skipMeshOwnerReference", "RUNTIME_KUBERNETES_SKIP_MESH_OWNER_REFERENCE";
    /// Labels of a Pod that name its workload, in order of preference. Without one, the service account does.
    KUBERNETES_WORKLOAD_LABELS: Strings = &[], "runtime.kubernetes.workloadLabels", "RUNTIME_KUBERNETES_WORKLOAD_LABELS";
    /// Refuses a Pod if its namespace has Dataplanes of another mesh.
    KUBERNETES_DISALLOW_MULTIPLE_MESHES_PER_NAMESPACE: bool = false, "runtime.kubernetes.disallowMultipleMeshesPerNamespace", "RUNTIME_KUBERNETES_DISALLOW_MULTIPLE_MESHES_PER_NAMESPACE";
    /// Taints each node until the CNI plugin is ready on it.
    NODE_TAINT_ENABLED: bool = false, "runtime.kubernetes.nodeTaintController.enabled", "RUNTIME_KUBERNETES_NODE_TAINT_CONTROLLER_ENABLED";
    /// The label `app` of the Pods that install the CNI plugin.
    NODE_TAINT_CNI_APP: str = "", "runtime.kubernetes.nodeTaintController.cniApp", "RUNTIME_KUBERNETES_NODE_TAINT_CONTROLLER_CNI_APP";
    /// The namespace of these Pods.
    NODE_TAINT_CNI_NAMESPACE: str = "kube-system", "runtime.kubernetes.nodeTaintController.cniNamespace", "RUNTIME_KUBERNETES_NODE_TAINT_CONTROLLER_CNI_NAMESPACE";
    /// The CNI plugin redirects the traffic of Pods, instead of an init container.
    INJECTOR_CNI_ENABLED: bool = false, "runtime.kubernetes.injector.cniEnabled", "RUNTIME_KUBERNETES_INJECTOR_CNI_ENABLED";
    /// PEM file with the CA by which sidecars verify the control plane.
    INJECTOR_CA_CERT_FILE: str = "", "runtime.kubernetes.injector.caCertFile", "RUNTIME_KUBERNETES_INJECTOR_CA_CERT_FILE";
    /// Port on which the sidecar forwards the probes of the application. 0 disables this.
    INJECTOR_APPLICATION_PROBE_PROXY_PORT: u16 = 9001, "runtime.kubernetes.injector.applicationProbeProxyPort", "RUNTIME_KUBERNETES_APPLICATION_PROBE_PROXY_PORT";
    /// The ContainerPatches for Pods without the annotation `kuma.io/container-patches`.
    INJECTOR_CONTAINER_PATCHES: Strings = &[], "runtime.kubernetes.injector.containerPatches", "RUNTIME_KUBERNETES_INJECTOR_CONTAINER_PATCHES";
    /// Pods with one of these labels get no sidecar. `*` matches any value.
    INJECTOR_EXCEPTIONS_LABELS: StringMap = &[("openshift.io/build.name", "*"), ("openshift.io/deployer-pod-for.name", "*")], "runtime.kubernetes.injector.exceptions.labels", "RUNTIME_KUBERNETES_EXCEPTIONS_LABELS";
    /// Labels in the selector of a Service that are ignored when the inbounds of a Pod are generated.
    INJECTOR_IGNORED_SERVICE_SELECTOR_LABELS: Strings = &[], "runtime.kubernetes.injector.ignoredServiceSelectorLabels", "RUNTIME_KUBERNETES_INJECTOR_IGNORED_SERVICE_SELECTOR_LABELS";
    /// Labels of a node that are copied to its Dataplanes, for locality-aware load balancing.
    INJECTOR_NODE_LABELS_TO_COPY: Strings = &["topology.kubernetes.io/zone", "topology.kubernetes.io/region", "kubernetes.io/hostname"], "runtime.kubernetes.injector.nodeLabelsToCopy", "RUNTIME_KUBERNETES_INJECTOR_NODE_LABELS_TO_COPY";
    /// The ConfigMap with the settings of transparent proxying.
    INJECTOR_TRANSPARENT_PROXY_CONFIG_MAP: str = "kuma-transparent-proxy-config", "runtime.kubernetes.injector.transparentProxyConfigMap", "RUNTIME_KUBERNETES_INJECTOR_TRANSPARENT_PROXY_CONFIGMAP_NAME";
    /// Mounts the socket of the SPIRE agent into sidecars.
    INJECTOR_SPIRE_ENABLED: bool = false, "runtime.kubernetes.injector.spire.enabled", "RUNTIME_KUBERNETES_INJECTOR_SPIRE_ENABLED";
    /// Directory in which that socket is mounted.
    INJECTOR_SPIRE_MOUNT_PATH: str = "/run/spire/sockets", "runtime.kubernetes.injector.spire.mountPath", "RUNTIME_KUBERNETES_INJECTOR_SPIRE_MOUNT_PATH";
    /// File name of that socket.
    INJECTOR_SPIRE_SOCKET_FILE_NAME: str = "socket", "runtime.kubernetes.injector.spire.socketFileName", "RUNTIME_KUBERNETES_INJECTOR_SPIRE_SOCKET_FILE_NAME";
    /// Redirects DNS queries to the sidecar, which resolves the names of the mesh.
    INJECTOR_BUILTIN_DNS_ENABLED: bool = true, "runtime.kubernetes.injector.builtinDNS.enabled", "RUNTIME_KUBERNETES_INJECTOR_BUILTIN_DNS_ENABLED";
    /// Port of the sidecar's DNS server.
    INJECTOR_BUILTIN_DNS_PORT: u16 = 15053, "runtime.kubernetes.injector.builtinDNS.port", "RUNTIME_KUBERNETES_INJECTOR_BUILTIN_DNS_PORT";
    /// Ports of Pods whose incoming traffic bypasses the sidecar.
    INJECTOR_SIDECAR_TRAFFIC_EXCLUDE_INBOUND_PORTS: Strings = &[], "runtime.kubernetes.injector.sidecarTraffic.excludeInboundPorts", "RUNTIME_KUBERNETES_SIDECAR_TRAFFIC_EXCLUDE_INBOUND_PORTS";
    /// Destination ports that bypass the sidecar.
    INJECTOR_SIDECAR_TRAFFIC_EXCLUDE_OUTBOUND_PORTS: Strings = &[], "runtime.kubernetes.injector.sidecarTraffic.excludeOutboundPorts", "RUNTIME_KUBERNETES_SIDECAR_TRAFFIC_EXCLUDE_OUTBOUND_PORTS";
    /// Source addresses or ranges that bypass the sidecar.
    INJECTOR_SIDECAR_TRAFFIC_EXCLUDE_INBOUND_IPS: Strings = &[], "runtime.kubernetes.injector.sidecarTraffic.excludeInboundIPs", "RUNTIME_KUBERNETES_SIDECAR_TRAFFIC_EXCLUDE_INBOUND_IPS";
    /// Destination addresses or ranges that bypass the sidecar.
    INJECTOR_SIDECAR_TRAFFIC_EXCLUDE_OUTBOUND_IPS: Strings = &[], "runtime.kubernetes.injector.sidecarTraffic.excludeOutboundIPs", "RUNTIME_KUBERNETES_SIDECAR_TRAFFIC_EXCLUDE_OUTBOUND_IPS";
    /// Image of the sidecar. The Helm chart sets it.
    SIDECAR_IMAGE: str = "kuma/kuma-dp:latest", "runtime.kubernetes.injector.sidecarContainer.image", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_IMAGE";
    /// User ID of the sidecar. Traffic of this user is not redirected.
    SIDECAR_UID: u32 = 5678, "runtime.kubernetes.injector.sidecarContainer.uid", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_UID";
    /// Group ID of the sidecar.
    SIDECAR_GID: u32 = 5678, "runtime.kubernetes.injector.sidecarContainer.gid", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_GUI";
    /// Port to which incoming traffic is redirected.
    SIDECAR_REDIRECT_PORT_INBOUND: u16 = 15006, "runtime.kubernetes.injector.sidecarContainer.redirectPortInbound", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_REDIRECT_PORT_INBOUND";
    /// Port to which outgoing traffic is redirected.
    SIDECAR_REDIRECT_PORT_OUTBOUND: u16 = 15001, "runtime.kubernetes.injector.sidecarContainer.redirectPortOutbound", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_REDIRECT_PORT_OUTBOUND";
    /// Address families whose traffic is redirected: `dualstack` or `ipv4`.
    SIDECAR_IP_FAMILY_MODE: str = "dualstack", "runtime.kubernetes.injector.sidecarContainer.ipFamilyMode", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_IP_FAMILY_MODE";
    /// How long a sidecar drains connections at shutdown.
    SIDECAR_DRAIN_TIME: Duration = "30s", "runtime.kubernetes.injector.sidecarContainer.drainTime", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_DRAIN_TIME";
    /// Additional environment variables of the sidecar.
    SIDECAR_ENV_VARS: StringMap = &[], "runtime.kubernetes.injector.sidecarContainer.envVars", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_ENV_VARS";
    /// Starts the application only after the sidecar is ready.
    SIDECAR_WAIT_FOR_DATAPLANE_READY: bool = false, "runtime.kubernetes.injector.sidecarContainer.waitForDataplaneReady", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_WAIT_FOR_DATAPLANE_READY";
    /// Image of the init container that redirects traffic. The Helm chart sets it.
    INJECTOR_INIT_CONTAINER_IMAGE: str = "kuma/kuma-init:latest", "runtime.kubernetes.injector.initContainer.image", "INJECTOR_INIT_CONTAINER_IMAGE";
    /// Deletes a Dataplane whose proxy was offline for this long.
    UNIVERSAL_DATAPLANE_CLEANUP_AGE: Duration = "72h", "runtime.universal.dataplaneCleanupAge", "RUNTIME_UNIVERSAL_DATAPLANE_CLEANUP_AGE";
    /// Socket of the SPIRE agent, for proxies that do not name one.
    UNIVERSAL_SPIRE_SOCKET_PATH: str = "/tmp/spire-agent/public/api.sock", "runtime.universal.spire.socketPath", "RUNTIME_UNIVERSAL_SPIRE_SOCKET_PATH";
    UNIVERSAL_WORKLOAD_GENERATION_INTERVAL: Duration = "2s", "runtime.universal.workload.generationInterval", "RUNTIME_UNIVERSAL_WORKLOAD_GENERATION_INTERVAL";
    /// Delay before the first readiness probe of the sidecar.
    SIDECAR_READINESS_PROBE_INITIAL_DELAY_SECONDS: u32 = 0, "runtime.kubernetes.injector.sidecarContainer.readinessProbe.initialDelaySeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_INITIAL_DELAY_SECONDS";
    /// Timeout of the readiness probe of the sidecar.
    SIDECAR_READINESS_PROBE_TIMEOUT_SECONDS: u32 = 3, "runtime.kubernetes.injector.sidecarContainer.readinessProbe.timeoutSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_TIMEOUT_SECONDS";
    /// Interval of the readiness probe of the sidecar.
    SIDECAR_READINESS_PROBE_PERIOD_SECONDS: u32 = 5, "runtime.kubernetes.injector.sidecarContainer.readinessProbe.periodSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_PERIOD_SECONDS";
    /// Number of consecutive failures after which the readiness probe of the sidecar has failed.
    SIDECAR_READINESS_PROBE_FAILURE_THRESHOLD: u32 = 12, "runtime.kubernetes.injector.sidecarContainer.readinessProbe.failureThreshold", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_FAILURE_THRESHOLD";
    /// Number of consecutive successes after which the readiness probe of the sidecar has passed.
    SIDECAR_READINESS_PROBE_SUCCESS_THRESHOLD: u32 = 1, "runtime.kubernetes.injector.sidecarContainer.readinessProbe.successThreshold", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_READINESS_PROBE_SUCCESS_THRESHOLD";
    /// Delay before the first liveness probe of the sidecar.
    SIDECAR_LIVENESS_PROBE_INITIAL_DELAY_SECONDS: u32 = 60, "runtime.kubernetes.injector.sidecarContainer.livenessProbe.initialDelaySeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_LIVENESS_PROBE_INITIAL_DELAY_SECONDS";
    /// Timeout of the liveness probe of the sidecar.
    SIDECAR_LIVENESS_PROBE_TIMEOUT_SECONDS: u32 = 3, "runtime.kubernetes.injector.sidecarContainer.livenessProbe.timeoutSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_LIVENESS_PROBE_TIMEOUT_SECONDS";
    /// Interval of the liveness probe of the sidecar.
    SIDECAR_LIVENESS_PROBE_PERIOD_SECONDS: u32 = 5, "runtime.kubernetes.injector.sidecarContainer.livenessProbe.periodSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_LIVENESS_PROBE_PERIOD_SECONDS";
    /// Number of consecutive failures after which the liveness probe of the sidecar has failed.
    SIDECAR_LIVENESS_PROBE_FAILURE_THRESHOLD: u32 = 12, "runtime.kubernetes.injector.sidecarContainer.livenessProbe.failureThreshold", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_LIVENESS_PROBE_FAILURE_THRESHOLD";
    /// Delay before the first startup probe of the sidecar.
    SIDECAR_STARTUP_PROBE_INITIAL_DELAY_SECONDS: u32 = 0, "runtime.kubernetes.injector.sidecarContainer.startupProbe.initialDelaySeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_STARTUP_PROBE_INITIAL_DELAY_SECONDS";
    /// Timeout of the startup probe of the sidecar.
    SIDECAR_STARTUP_PROBE_TIMEOUT_SECONDS: u32 = 3, "runtime.kubernetes.injector.sidecarContainer.startupProbe.timeoutSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_STARTUP_PROBE_TIMEOUT_SECONDS";
    /// Interval of the startup probe of the sidecar.
    SIDECAR_STARTUP_PROBE_PERIOD_SECONDS: u32 = 1, "runtime.kubernetes.injector.sidecarContainer.startupProbe.periodSeconds", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_STARTUP_PROBE_PERIOD_SECONDS";
    /// Number of consecutive failures after which the startup probe of the sidecar has failed.
    SIDECAR_STARTUP_PROBE_FAILURE_THRESHOLD: u32 = 1800, "runtime.kubernetes.injector.sidecarContainer.startupProbe.failureThreshold", "RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_STARTUP_PROBE_FAILURE_THRESHOLD";
    /// CPU request of the sidecar.
    SIDECAR_RESOURCES_REQUESTS_CPU: str = "50m", "runtime.kubernetes.injector.sidecarContainer.resources.requests.cpu", "INJECTOR_SIDECAR_CONTAINER_RESOURCES_REQUESTS_CPU";
    /// Memory request of the sidecar.
    SIDECAR_RESOURCES_REQUESTS_MEMORY: str = "64Mi", "runtime.kubernetes.injector.sidecarContainer.resources.requests.memory", "INJECTOR_SIDECAR_CONTAINER_RESOURCES_REQUESTS_MEMORY";
    /// CPU limit of the sidecar. `0` means no limit.
    SIDECAR_RESOURCES_LIMITS_CPU: str = "0", "runtime.kubernetes.injector.sidecarContainer.resources.limits.cpu", "INJECTOR_SIDECAR_CONTAINER_RESOURCES_LIMITS_CPU";
    /// Memory limit of the sidecar.
    SIDECAR_RESOURCES_LIMITS_MEMORY: str = "512Mi", "runtime.kubernetes.injector.sidecarContainer.resources.limits.memory", "INJECTOR_SIDECAR_CONTAINER_RESOURCES_LIMITS_MEMORY";
    /// CPU request of the init container.
    INJECTOR_INIT_CONTAINER_RESOURCES_REQUESTS_CPU: str = "20m", "runtime.kubernetes.injector.initContainer.resources.requests.cpu", "INJECTOR_INIT_CONTAINER_RESOURCES_REQUESTS_CPU";
    /// Memory request of the init container.
    INJECTOR_INIT_CONTAINER_RESOURCES_REQUESTS_MEMORY: str = "20M", "runtime.kubernetes.injector.initContainer.resources.requests.memory", "INJECTOR_INIT_CONTAINER_RESOURCES_REQUESTS_MEMORY";
    /// CPU limit of the init container. `0` means no limit.
    INJECTOR_INIT_CONTAINER_RESOURCES_LIMITS_CPU: str = "0", "runtime.kubernetes.injector.initContainer.resources.limits.cpu", "INJECTOR_INIT_CONTAINER_RESOURCES_LIMITS_CPU";
    /// Memory limit of the init container.
    INJECTOR_INIT_CONTAINER_RESOURCES_LIMITS_MEMORY: str = "50M", "runtime.kubernetes.injector.initContainer.resources.limits.memory", "INJECTOR_INIT_CONTAINER_RESOURCES_LIMITS_MEMORY";
    /// CPU request of the container that checks the redirection by the CNI plugin.
    INJECTOR_VALIDATION_CONTAINER_RESOURCES_REQUESTS_CPU: str = "20m", "runtime.kubernetes.injector.validationContainer.resources.requests.cpu", "INJECTOR_VALIDATION_CONTAINER_RESOURCES_REQUESTS_CPU";
    /// Memory request of the container that checks the redirection by the CNI plugin.
    INJECTOR_VALIDATION_CONTAINER_RESOURCES_REQUESTS_MEMORY: str = "20M", "runtime.kubernetes.injector.validationContainer.resources.requests.memory", "INJECTOR_VALIDATION_CONTAINER_RESOURCES_REQUESTS_MEMORY";
    /// CPU limit of the container that checks the redirection by the CNI plugin. `0` means no limit.
    INJECTOR_VALIDATION_CONTAINER_RESOURCES_LIMITS_CPU: str = "0", "runtime.kubernetes.injector.validationContainer.resources.limits.cpu", "INJECTOR_VALIDATION_CONTAINER_RESOURCES_LIMITS_CPU";
    /// Memory limit of the container that checks the redirection by the CNI plugin.
    INJECTOR_VALIDATION_CONTAINER_RESOURCES_LIMITS_MEMORY: str = "50M", "runtime.kubernetes.injector.validationContainer.resources.limits.memory", "INJECTOR_VALIDATION_CONTAINER_RESOURCES_LIMITS_MEMORY";
}
