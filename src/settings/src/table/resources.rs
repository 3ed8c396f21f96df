//! Settings of resources: which kinds there are, what is created by default, and what controllers do with them.

use super::{Entry, flag, list, number, text, time};

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    flag("defaults.restrictOutbound", "DEFAULTS_RESTRICT_OUTBOUND", true),
    flag("defaults.skipMeshCreation", "DEFAULTS_SKIP_MESH_CREATION", false),
    flag("defaults.skipTenantResources", "DEFAULTS_SKIP_TENANT_RESOURCES", false),
    flag("defaults.skipHostnameGenerators", "DEFAULTS_SKIP_HOSTNAME_GENERATORS", false),
    flag("policies.trustProducers", "POLICIES_TRUST_PRODUCERS", false),
    flag("policies.allowLocalEndpoints", "POLICIES_ALLOW_LOCAL_ENDPOINTS", false),
    flag("policies.resolveBackendsAnywhere", "POLICIES_RESOLVE_BACKENDS_ANYWHERE", false),
    number("policies.maxPortsPerNamespace", "POLICIES_MAX_PORTS_PER_NAMESPACE", 1024),
    list("policies.pluginPoliciesEnabled", "PLUGIN_POLICIES_ENABLED", &["meshaccesslogs", "meshcircuitbreakers", "meshfaultinjections", "meshhealthchecks", "meshhttproutes", "meshloadbalancingstrategies", "meshmetrics", "meshpassthroughs", "meshproxypatches", "meshratelimits", "meshretries", "meshtcproutes", "meshtimeouts", "meshtlses", "meshtraces", "meshtrafficpermissions"]),
    list("coreResources.enabled", "CORE_RESOURCES_ENABLED", &["hostnamegenerators", "meshexternalservices", "meshidentities", "meshmultizoneservices", "meshopentelemetrybackends", "meshservices", "meshtrusts", "meshzoneaddresses", "workloads"]),
    time("coreResources.status.meshServiceInterval", "CORE_RESOURCES_STATUS_MESH_SERVICE_INTERVAL", "5s"),
    time("coreResources.status.meshMultiZoneServiceInterval", "CORE_RESOURCES_STATUS_MESH_MULTI_ZONE_SERVICE_INTERVAL", "5s"),
    time("coreResources.status.meshIdentityInterval", "CORE_RESOURCES_STATUS_MESH_IDENTITY_INTERVAL", "5s"),
    time("coreResources.status.workloadInterval", "CORE_RESOURCES_STATUS_WORKLOAD_INTERVAL", "5s"),
    time("coreResources.status.meshOpenTelemetryBackendInterval", "CORE_RESOURCES_STATUS_MESH_OPEN_TELEMETRY_BACKEND_INTERVAL", "5s"),
    text("ipam.meshService.cidr", "IPAM_MESH_SERVICE_CIDR", "241.0.0.0/8"),
    text("ipam.meshExternalService.cidr", "IPAM_MESH_EXTERNAL_SERVICE_CIDR", "242.0.0.0/8"),
    text("ipam.meshMultiZoneService.cidr", "IPAM_MESH_MULTI_ZONE_SERVICE_CIDR", "243.0.0.0/8"),
    time("ipam.allocationInterval", "IPAM_ALLOCATION_INTERVAL", "5s"),
    list("ipam.knownInternalCIDRs", "IPAM_KNOWN_INTERNAL_CIDRS", &["10.0.0.0/8", "192.168.0.0/16", "172.16.0.0/12", "fc00::/7", "fd00::/8", "127.0.0.1/32", "::1/128"]),
    flag("ipam.trustForwardedFor", "IPAM_TRUST_FORWARDED_FOR", false),
    time("meshService.generationInterval", "MESH_SERVICE_GENERATION_INTERVAL", "2s"),
    time("meshService.deletionGracePeriod", "MESH_SERVICE_DELETION_GRACE_PERIOD", "1h"),
    flag("meshService.labelPropagation.enabled", "MESH_SERVICE_LABEL_PROPAGATION_ENABLED", false),
    list("meshService.labelPropagation.allowedLabelKeys", "MESH_SERVICE_LABEL_PROPAGATION_ALLOWED_LABEL_KEYS", &[]),
];
