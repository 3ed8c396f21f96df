//! Settings of the process, its metrics and traces, and of the DNS names of the mesh.

use super::{Entry, flag, list, number, structs, text, time};

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    number("metrics.dataplane.subscriptionLimit", "METRICS_DATAPLANE_SUBSCRIPTION_LIMIT", 2),
    time("metrics.dataplane.idleTimeout", "METRICS_DATAPLANE_IDLE_TIMEOUT", "5m"),
    number("metrics.zone.subscriptionLimit", "METRICS_ZONE_SUBSCRIPTION_LIMIT", 10),
    time("metrics.zone.idleTimeout", "METRICS_ZONE_IDLE_TIMEOUT", "5m"),
    flag("metrics.zone.compactFinishedSubscriptions", "METRICS_ZONE_COMPACT_FINISHED_SUBSCRIPTIONS", false),
    time("metrics.mesh.minResyncInterval", "METRICS_MESH_MIN_RESYNC_INTERVAL", "1s"),
    time("metrics.mesh.fullResyncInterval", "METRICS_MESH_FULL_RESYNC_INTERVAL", "20s"),
    number("metrics.mesh.bufferSize", "METRICS_MESH_BUFFER_SIZE", 1000),
    number("metrics.mesh.eventProcessors", "METRICS_MESH_EVENT_PROCESSORS", 1),
    flag("metrics.controlPlane.reportResourcesCount", "METRICS_CONTROL_PLANE_REPORT_RESOURCES_COUNT", true),
    flag("metrics.openTelemetry.enabled", "METRICS_OPENTELEMETRY_ENABLED", true),
    text("general.workDir", "GENERAL_WORK_DIR", ""),
    text("general.dataSourceDirectory", "GENERAL_DATA_SOURCE_DIRECTORY", ""),
    text("general.tlsCertFile", "GENERAL_TLS_CERT_FILE", ""),
    text("general.tlsKeyFile", "GENERAL_TLS_KEY_FILE", ""),
    text("general.tlsMinVersion", "GENERAL_TLS_MIN_VERSION", "TLSv1_2"),
    text("general.tlsMaxVersion", "GENERAL_TLS_MAX_VERSION", ""),
    list("general.tlsCipherSuites", "GENERAL_TLS_CIPHER_SUITES", &[]),
    time("general.dnsCacheTTL", "GENERAL_DNS_CACHE_TTL", "10s"),
    time("general.resilientComponentBaseBackoff", "GENERAL_RESILIENT_COMPONENT_BASE_BACKOFF", "5s"),
    time("general.resilientComponentMaxBackoff", "GENERAL_RESILIENT_COMPONENT_MAX_BACKOFF", "1m"),
    time("general.certGenerationBaseBackoff", "GENERAL_CERT_GENERATION_BASE_BACKOFF", "5s"),
    time("general.certGenerationMaxBackoff", "GENERAL_CERT_GENERATION_MAX_BACKOFF", "5m"),
    number("general.certGenerationCircuitBreakerMinProxies", "GENERAL_CERT_GENERATION_CIRCUIT_BREAKER_MIN_PROXIES", 10),
    text("dnsServer.domain", "DNS_SERVER_DOMAIN", "mesh"),
    number("dnsServer.serviceVipPort", "DNS_SERVER_SERVICE_VIP_PORT", 80),
    flag("reports.enabled", "REPORTS_ENABLED", false),
    structs("experimental", "{}"),
    flag("tracing.openTelemetry.enabled", "TRACING_OPENTELEMETRY_ENABLED", false),
    text("tracing.openTelemetry.endpoint", "TRACING_OPENTELEMETRY_ENDPOINT", ""),
    number("eventBus.bufferSize", "EVENT_BUS_BUFFER_SIZE", 100),
];
