//! Settings of resources: which kinds there are, what is created by default, and what controllers do with them.

use std::time::Duration;

use crate::setting::Strings;

settings! {
    /// A proxy reaches no service without a MeshScope or `reachableBackends`, and no outside address without a MeshPassthrough. New meshes get policies that allow both.
    DEFAULTS_RESTRICT_OUTBOUND: bool = true, "defaults.restrictOutbound", "DEFAULTS_RESTRICT_OUTBOUND";
    /// Less secure: a Mesh that is created without a `mode`, such as `default`, gets `Plaintext` instead of `Encrypted`.
    DEFAULTS_PLAINTEXT_MESHES: bool = false, "defaults.plaintextMeshes", "DEFAULTS_PLAINTEXT_MESHES";
    /// Does not create the mesh `default`.
    DEFAULTS_SKIP_MESH_CREATION: bool = false, "defaults.skipMeshCreation", "DEFAULTS_SKIP_MESH_CREATION";
    /// Creates no default resources at startup, not even signing keys.
    DEFAULTS_SKIP_TENANT_RESOURCES: bool = false, "defaults.skipTenantResources", "DEFAULTS_SKIP_TENANT_RESOURCES";
    /// Does not create the default HostnameGenerators, which give services their DNS names.
    DEFAULTS_SKIP_HOSTNAME_GENERATORS: bool = false, "defaults.skipHostnameGenerators", "DEFAULTS_SKIP_HOSTNAME_GENERATORS";
    /// Less secure: the owner of a service may set every policy field for its callers in the same zone.
    POLICIES_TRUST_PRODUCERS: bool = false, "policies.trustProducers", "POLICIES_TRUST_PRODUCERS";
    /// Less secure: endpoints may have loopback, link-local or virtual addresses for callers on other machines.
    POLICIES_ALLOW_LOCAL_ENDPOINTS: bool = false, "policies.allowLocalEndpoints", "POLICIES_ALLOW_LOCAL_ENDPOINTS";
    /// Less secure: proxies resume TLS 1.2 sessions, which saves handshakes.
    POLICIES_RESUME_TLS12_SESSIONS: bool = false, "policies.resumeTls12Sessions", "POLICIES_RESUME_TLS12_SESSIONS";
    /// Less secure: references by label match services of any namespace and zone.
    POLICIES_RESOLVE_BACKENDS_ANYWHERE: bool = false, "policies.resolveBackendsAnywhere", "POLICIES_RESOLVE_BACKENDS_ANYWHERE";
    POLICIES_PLUGIN_POLICIES_ENABLED: Strings = &["meshaccesslogs", "meshcircuitbreakers", "meshfaultinjections", "meshhealthchecks", "meshhttproutes", "meshloadbalancingstrategies", "meshmetrics", "meshpassthroughs", "meshproxypatches", "meshratelimits", "meshretries", "meshtcproutes", "meshtimeouts", "meshtlses", "meshtraces", "meshtrafficpermissions"], "policies.pluginPoliciesEnabled", "PLUGIN_POLICIES_ENABLED";
    CORE_RESOURCES_ENABLED: Strings = &["hostnamegenerators", "meshexternalservices", "meshidentities", "meshmultizoneservices", "meshopentelemetrybackends", "meshservices", "meshtrusts", "meshzoneaddresses", "workloads"], "coreResources.enabled", "CORE_RESOURCES_ENABLED";
    CORE_RESOURCES_STATUS_MESH_SERVICE_INTERVAL: Duration = "5s", "coreResources.status.meshServiceInterval", "CORE_RESOURCES_STATUS_MESH_SERVICE_INTERVAL";
    CORE_RESOURCES_STATUS_MESH_MULTI_ZONE_SERVICE_INTERVAL: Duration = "5s", "coreResources.status.meshMultiZoneServiceInterval", "CORE_RESOURCES_STATUS_MESH_MULTI_ZONE_SERVICE_INTERVAL";
    CORE_RESOURCES_STATUS_MESH_IDENTITY_INTERVAL: Duration = "5s", "coreResources.status.meshIdentityInterval", "CORE_RESOURCES_STATUS_MESH_IDENTITY_INTERVAL";
    CORE_RESOURCES_STATUS_WORKLOAD_INTERVAL: Duration = "5s", "coreResources.status.workloadInterval", "CORE_RESOURCES_STATUS_WORKLOAD_INTERVAL";
    CORE_RESOURCES_STATUS_MESH_OPEN_TELEMETRY_BACKEND_INTERVAL: Duration = "5s", "coreResources.status.meshOpenTelemetryBackendInterval", "CORE_RESOURCES_STATUS_MESH_OPEN_TELEMETRY_BACKEND_INTERVAL";
    /// Range of the virtual IP addresses of MeshServices, IPv4 or IPv6. In an IPv6 Kubernetes cluster the default is `fd6b:756d:6100:1::/64`.
    IPAM_MESH_SERVICE_CIDR: str = "241.0.0.0/8", "ipam.meshService.cidr", "IPAM_MESH_SERVICE_CIDR";
    /// Range of the virtual IP addresses of MeshExternalServices, IPv4 or IPv6. In an IPv6 Kubernetes cluster the default is `fd6b:756d:6100:2::/64`.
    IPAM_MESH_EXTERNAL_SERVICE_CIDR: str = "242.0.0.0/8", "ipam.meshExternalService.cidr", "IPAM_MESH_EXTERNAL_SERVICE_CIDR";
    /// Range of the virtual IP addresses of MeshMultiZoneServices, IPv4 or IPv6. In an IPv6 Kubernetes cluster the default is `fd6b:756d:6100:3::/64`.
    IPAM_MESH_MULTI_ZONE_SERVICE_CIDR: str = "243.0.0.0/8", "ipam.meshMultiZoneService.cidr", "IPAM_MESH_MULTI_ZONE_SERVICE_CIDR";
    IPAM_ALLOCATION_INTERVAL: Duration = "5s", "ipam.allocationInterval", "IPAM_ALLOCATION_INTERVAL";
    /// Addresses that Envoy treats as internal. Used only with `ipam.trustForwardedFor`.
    IPAM_KNOWN_INTERNAL_CIDRS: Strings = &["10.0.0.0/8", "192.168.0.0/16", "172.16.0.0/12", "fc00::/7", "fd00::/8", "127.0.0.1/32", "::1/128"], "ipam.knownInternalCIDRs", "IPAM_KNOWN_INTERNAL_CIDRS";
    /// Less secure: callers that claim an internal address can control Envoy with `x-envoy-*` headers.
    IPAM_TRUST_FORWARDED_FOR: bool = false, "ipam.trustForwardedFor", "IPAM_TRUST_FORWARDED_FOR";
    MESH_SERVICE_GENERATION_INTERVAL: Duration = "2s", "meshService.generationInterval", "MESH_SERVICE_GENERATION_INTERVAL";
    /// How long a generated MeshService is kept after its last Dataplane is gone.
    MESH_SERVICE_DELETION_GRACE_PERIOD: Duration = "1h", "meshService.deletionGracePeriod", "MESH_SERVICE_DELETION_GRACE_PERIOD";
    /// Copies labels of Dataplanes to the MeshServices that are generated from them.
    LABEL_PROPAGATION_ENABLED: bool = false, "meshService.labelPropagation.enabled", "MESH_SERVICE_LABEL_PROPAGATION_ENABLED";
    /// The labels to copy. If empty, all that are not reserved.
    LABEL_PROPAGATION_ALLOWED_LABEL_KEYS: Strings = &[], "meshService.labelPropagation.allowedLabelKeys", "MESH_SERVICE_LABEL_PROPAGATION_ALLOWED_LABEL_KEYS";
    /// Maximum number of resources in each namespace, or on machines in each mesh. 0 means no limit.
    QUOTAS_NAMESPACE_OBJECTS: usize = 0, "quotas.namespace.objects", "QUOTAS_NAMESPACE_OBJECTS";
    /// Maximum number of ports and inbounds in each namespace, or on machines in each mesh. 0 means no limit.
    QUOTAS_NAMESPACE_PORTS: usize = 0, "quotas.namespace.ports", "QUOTAS_NAMESPACE_PORTS";
    /// Maximum number of MeshHTTPRoute matches in each namespace, or on machines in each mesh. 0 means no limit.
    QUOTAS_NAMESPACE_ROUTE_MATCHES: usize = 0, "quotas.namespace.routeMatches", "QUOTAS_NAMESPACE_ROUTE_MATCHES";
    /// Maximum total size of the resources in each namespace, or on machines in each mesh. 0 means no limit.
    QUOTAS_NAMESPACE_BYTES: usize = 0, "quotas.namespace.bytes", "QUOTAS_NAMESPACE_BYTES";
    /// Maximum number of resources registered with each dataplane token. 0 means no limit.
    QUOTAS_TOKEN_OBJECTS: usize = 0, "quotas.token.objects", "QUOTAS_TOKEN_OBJECTS";
    /// Maximum number of ports and inbounds registered with each dataplane token. 0 means no limit.
    QUOTAS_TOKEN_PORTS: usize = 0, "quotas.token.ports", "QUOTAS_TOKEN_PORTS";
    /// Maximum total size of the resources registered with each dataplane token. 0 means no limit.
    QUOTAS_TOKEN_BYTES: usize = 0, "quotas.token.bytes", "QUOTAS_TOKEN_BYTES";
    /// Maximum number of resources that the global control plane accepts from each zone. 0 means no limit.
    QUOTAS_ZONE_OBJECTS: usize = 1000000, "quotas.zone.objects", "QUOTAS_ZONE_OBJECTS";
    /// Maximum number of ports and inbounds that the global control plane accepts from each zone. 0 means no limit.
    QUOTAS_ZONE_PORTS: usize = 1000000, "quotas.zone.ports", "QUOTAS_ZONE_PORTS";
    /// Maximum number of MeshHTTPRoute matches that the global control plane accepts from each zone. 0 means no limit.
    QUOTAS_ZONE_ROUTE_MATCHES: usize = 1000000, "quotas.zone.routeMatches", "QUOTAS_ZONE_ROUTE_MATCHES";
    /// Maximum total size of the resources that the global control plane accepts from each zone. 0 means no limit.
    QUOTAS_ZONE_BYTES: usize = 1073741824, "quotas.zone.bytes", "QUOTAS_ZONE_BYTES";
}
