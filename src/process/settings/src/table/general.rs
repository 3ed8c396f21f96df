//! Settings of the process, its metrics and traces, and of the DNS names of the mesh.

use super::{Entry, flag, list, number, structs, text, time};

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    number("metrics.dataplane.subscriptionLimit", "METRICS_DATAPLANE_SUBSCRIPTION_LIMIT", 2),
    time("metrics.dataplane.idleTimeout", "METRICS_DATAPLANE_IDLE_TIMEOUT", "5m")
        .about("Time after which the proxies of a lost replica count as disconnected. On machines it is 30 seconds unless you set it."),
    number("metrics.zone.subscriptionLimit", "METRICS_ZONE_SUBSCRIPTION_LIMIT", 10)
        .about("Number of connections that a ZoneInsight remembers."),
    time("metrics.zone.idleTimeout", "METRICS_ZONE_IDLE_TIMEOUT", "5m")
        .about("Time after which the zones of a lost global replica count as disconnected."),
    flag("metrics.zone.compactFinishedSubscriptions", "METRICS_ZONE_COMPACT_FINISHED_SUBSCRIPTIONS", false),
    time("metrics.mesh.minResyncInterval", "METRICS_MESH_MIN_RESYNC_INTERVAL", "1s"),
    time("metrics.mesh.fullResyncInterval", "METRICS_MESH_FULL_RESYNC_INTERVAL", "20s"),
    number("metrics.mesh.bufferSize", "METRICS_MESH_BUFFER_SIZE", 1000),
    number("metrics.mesh.eventProcessors", "METRICS_MESH_EVENT_PROCESSORS", 1),
    flag("metrics.controlPlane.reportResourcesCount", "METRICS_CONTROL_PLANE_REPORT_RESOURCES_COUNT", true),
    flag("metrics.openTelemetry.enabled", "METRICS_OPENTELEMETRY_ENABLED", true),
    text("general.workDir", "GENERAL_WORK_DIR", "")
        .about("Directory of the store and of generated certificates. If empty, `~/.kuma`."),
    text("general.dataSourceDirectory", "GENERAL_DATA_SOURCE_DIRECTORY", "")
        .about("Directory whose files resources may refer to, such as the CA of a MeshIdentity. If empty, none can be read."),
    text("general.tlsCertFile", "GENERAL_TLS_CERT_FILE", "")
        .about("PEM certificate of all servers that have none of their own. If empty, one is generated."),
    text("general.tlsKeyFile", "GENERAL_TLS_KEY_FILE", "")
        .about("PEM file with the private key of `tlsCertFile`."),
    text("general.tlsMinVersion", "GENERAL_TLS_MIN_VERSION", "TLSv1_2")
        .about("Lowest TLS version of all servers: `TLSv1_2` or `TLSv1_3`."),
    text("general.tlsMaxVersion", "GENERAL_TLS_MAX_VERSION", "")
        .about("Highest TLS version of servers that set none. If empty, TLS 1.3."),
    list("general.tlsCipherSuites", "GENERAL_TLS_CIPHER_SUITES", &[])
        .about("Cipher suites of TLS 1.2, by their IANA names. If set, it replaces the list of each server."),
    time("general.dnsCacheTTL", "GENERAL_DNS_CACHE_TTL", "10s")
        .about("How long the control plane caches the IP address of a DNS name in a resource."),
    time("general.resilientComponentBaseBackoff", "GENERAL_RESILIENT_COMPONENT_BASE_BACKOFF", "5s")
        .about("Maximum pause before a zone reconnects to the global control plane."),
    time("general.resilientComponentMaxBackoff", "GENERAL_RESILIENT_COMPONENT_MAX_BACKOFF", "1m"),
    time("general.certGenerationBaseBackoff", "GENERAL_CERT_GENERATION_BASE_BACKOFF", "5s")
        .about("Pause after the first failure to issue a workload certificate. It doubles with each failure."),
    time("general.certGenerationMaxBackoff", "GENERAL_CERT_GENERATION_MAX_BACKOFF", "5m")
        .about("Maximum pause after failures to issue a workload certificate."),
    number("general.certGenerationCircuitBreakerMinProxies", "GENERAL_CERT_GENERATION_CIRCUIT_BREAKER_MIN_PROXIES", 10),
    text("dnsServer.domain", "DNS_SERVER_DOMAIN", "mesh"),
    number("dnsServer.serviceVipPort", "DNS_SERVER_SERVICE_VIP_PORT", 80),
    flag("reports.enabled", "REPORTS_ENABLED", false),
    structs("experimental", "{}")
        .about("Accepts the experimental settings of Kuma with a warning. None has an effect."),
    flag("tracing.openTelemetry.enabled", "TRACING_OPENTELEMETRY_ENABLED", false),
    text("tracing.openTelemetry.endpoint", "TRACING_OPENTELEMETRY_ENDPOINT", ""),
    number("eventBus.bufferSize", "EVENT_BUS_BUFFER_SIZE", 100),
];
