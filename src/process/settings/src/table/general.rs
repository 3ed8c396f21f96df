//! Settings of the process, its metrics and traces, and of the DNS names of the mesh.

use std::time::Duration;

use crate::setting::{Strings, Structs};

settings! {
    METRICS_DATAPLANE_SUBSCRIPTION_LIMIT: u32 = 2, "metrics.dataplane.subscriptionLimit", "METRICS_DATAPLANE_SUBSCRIPTION_LIMIT";
    /// Time after which the proxies of a lost replica count as disconnected. On machines it is 30 seconds unless you set it.
    METRICS_DATAPLANE_IDLE_TIMEOUT: Duration = "5m", "metrics.dataplane.idleTimeout", "METRICS_DATAPLANE_IDLE_TIMEOUT";
    /// Number of connections that a ZoneInsight remembers.
    METRICS_ZONE_SUBSCRIPTION_LIMIT: usize = 10, "metrics.zone.subscriptionLimit", "METRICS_ZONE_SUBSCRIPTION_LIMIT";
    /// Time after which the zones of a lost global replica count as disconnected.
    METRICS_ZONE_IDLE_TIMEOUT: Duration = "5m", "metrics.zone.idleTimeout", "METRICS_ZONE_IDLE_TIMEOUT";
    METRICS_ZONE_COMPACT_FINISHED_SUBSCRIPTIONS: bool = false, "metrics.zone.compactFinishedSubscriptions", "METRICS_ZONE_COMPACT_FINISHED_SUBSCRIPTIONS";
    METRICS_MESH_MIN_RESYNC_INTERVAL: Duration = "1s", "metrics.mesh.minResyncInterval", "METRICS_MESH_MIN_RESYNC_INTERVAL";
    METRICS_MESH_FULL_RESYNC_INTERVAL: Duration = "20s", "metrics.mesh.fullResyncInterval", "METRICS_MESH_FULL_RESYNC_INTERVAL";
    METRICS_MESH_BUFFER_SIZE: u32 = 1000, "metrics.mesh.bufferSize", "METRICS_MESH_BUFFER_SIZE";
    METRICS_MESH_EVENT_PROCESSORS: u32 = 1, "metrics.mesh.eventProcessors", "METRICS_MESH_EVENT_PROCESSORS";
    METRICS_CONTROL_PLANE_REPORT_RESOURCES_COUNT: bool = true, "metrics.controlPlane.reportResourcesCount", "METRICS_CONTROL_PLANE_REPORT_RESOURCES_COUNT";
    METRICS_OPEN_TELEMETRY_ENABLED: bool = true, "metrics.openTelemetry.enabled", "METRICS_OPENTELEMETRY_ENABLED";
    /// Directory of the store and of generated certificates. If empty, `~/.kuma`.
    GENERAL_WORK_DIR: str = "", "general.workDir", "GENERAL_WORK_DIR";
    /// Directory whose files resources may refer to, such as the CA of a MeshIdentity. If empty, none can be read.
    GENERAL_DATA_SOURCE_DIRECTORY: str = "", "general.dataSourceDirectory", "GENERAL_DATA_SOURCE_DIRECTORY";
    /// PEM certificate of all servers that have none of their own. If empty, one is generated.
    GENERAL_TLS_CERT_FILE: str = "", "general.tlsCertFile", "GENERAL_TLS_CERT_FILE";
    /// PEM file with the private key of `tlsCertFile`.
    GENERAL_TLS_KEY_FILE: str = "", "general.tlsKeyFile", "GENERAL_TLS_KEY_FILE";
    /// Lowest TLS version of all servers: `TLSv1_2` or `TLSv1_3`.
    GENERAL_TLS_MIN_VERSION: str = "TLSv1_2", "general.tlsMinVersion", "GENERAL_TLS_MIN_VERSION";
    /// Highest TLS version of servers that set none. If empty, TLS 1.3.
    GENERAL_TLS_MAX_VERSION: str = "", "general.tlsMaxVersion", "GENERAL_TLS_MAX_VERSION";
    /// Cipher suites of TLS 1.2, by their IANA names. If set, it replaces the list of each server.
    GENERAL_TLS_CIPHER_SUITES: Strings = &[], "general.tlsCipherSuites", "GENERAL_TLS_CIPHER_SUITES";
    /// How long the control plane caches the IP address of a DNS name in a resource.
    GENERAL_DNS_CACHE_TTL: Duration = "10s", "general.dnsCacheTTL", "GENERAL_DNS_CACHE_TTL";
    /// Maximum pause before a zone reconnects to the global control plane.
    GENERAL_RESILIENT_COMPONENT_BASE_BACKOFF: Duration = "5s", "general.resilientComponentBaseBackoff", "GENERAL_RESILIENT_COMPONENT_BASE_BACKOFF";
    GENERAL_RESILIENT_COMPONENT_MAX_BACKOFF: Duration = "1m", "general.resilientComponentMaxBackoff", "GENERAL_RESILIENT_COMPONENT_MAX_BACKOFF";
    /// Pause after the first failure to issue a workload certificate. It doubles with each failure.
    GENERAL_CERT_GENERATION_BASE_BACKOFF: Duration = "5s", "general.certGenerationBaseBackoff", "GENERAL_CERT_GENERATION_BASE_BACKOFF";
    /// Maximum pause after failures to issue a workload certificate.
    GENERAL_CERT_GENERATION_MAX_BACKOFF: Duration = "5m", "general.certGenerationMaxBackoff", "GENERAL_CERT_GENERATION_MAX_BACKOFF";
    GENERAL_CERT_GENERATION_CIRCUIT_BREAKER_MIN_PROXIES: u32 = 10, "general.certGenerationCircuitBreakerMinProxies", "GENERAL_CERT_GENERATION_CIRCUIT_BREAKER_MIN_PROXIES";
    /// `kumactl check` takes up to this share of failed calls for background errors. From 0 to 99.
    TRAFFIC_FAILURE_PERCENT: u32 = 5, "traffic.failurePercent", "TRAFFIC_FAILURE_PERCENT";
    /// `kumactl check` reports nothing unless at least this many calls have failed or were slow in five minutes.
    TRAFFIC_MIN_CALLS: u32 = 5, "traffic.minCalls", "TRAFFIC_MIN_CALLS";
    /// A response is slow if it takes this many times as long as usual, and at least `traffic.slowMargin` longer.
    TRAFFIC_SLOW_FACTOR: u32 = 3, "traffic.slowFactor", "TRAFFIC_SLOW_FACTOR";
    /// See `traffic.slowFactor`.
    TRAFFIC_SLOW_MARGIN: Duration = "100ms", "traffic.slowMargin", "TRAFFIC_SLOW_MARGIN";
    /// Services whose failed calls are only a warning in `kumactl check`, and page nobody. Name them as for `kumactl top service`.
    TRAFFIC_TOLERATED_SERVICES: Strings = &[], "traffic.toleratedServices", "TRAFFIC_TOLERATED_SERVICES";
    /// For how many callers and instances of services a replica keeps the calls of the last hour, in about 3 KiB each. Further ones count only in the totals of their services, and answers say so.
    TRAFFIC_MAX_SERIES: usize = 150000, "traffic.maxSeries", "TRAFFIC_MAX_SERIES";
    /// The Alertmanagers that get an alert for each finding, such as `http://alertmanager:9093`. List all members of a cluster. A URL may contain `user:password@`.
    NOTIFICATIONS_ALERTMANAGER_URLS: Strings = &[], "notifications.alertmanagerUrls", "NOTIFICATIONS_ALERTMANAGER_URLS";
    /// The URLs that get a POST with JSON when an incident starts and when it ends.
    NOTIFICATIONS_WEBHOOK_URLS: Strings = &[], "notifications.webhookUrls", "NOTIFICATIONS_WEBHOOK_URLS";
    /// The incoming webhooks of Slack or Mattermost that get a message when an incident starts and when it ends.
    NOTIFICATIONS_SLACK_URLS: Strings = &[], "notifications.slackUrls", "NOTIFICATIONS_SLACK_URLS";
    /// Whether receivers also get warnings. Otherwise they get only errors.
    NOTIFICATIONS_INCLUDE_WARNINGS: bool = false, "notifications.includeWarnings", "NOTIFICATIONS_INCLUDE_WARNINGS";
    /// File with the CAs that sign the certificates of the receivers. If empty, those of the system are trusted.
    NOTIFICATIONS_CA_CERT_FILE: str = "", "notifications.caCertFile", "NOTIFICATIONS_CA_CERT_FILE";
    DNS_SERVER_DOMAIN: str = "mesh", "dnsServer.domain", "DNS_SERVER_DOMAIN";
    DNS_SERVER_SERVICE_VIP_PORT: u16 = 80, "dnsServer.serviceVipPort", "DNS_SERVER_SERVICE_VIP_PORT";
    REPORTS_ENABLED: bool = false, "reports.enabled", "REPORTS_ENABLED";
    /// Accepts the experimental settings of Kuma with a warning. None has an effect.
    EXPERIMENTAL: Structs = "{}", "experimental", "";
    /// Sends the spans of requests and writes to the OpenTelemetry collector that the variable `OTEL_EXPORTER_OTLP_ENDPOINT` names.
    TRACING_OPEN_TELEMETRY_ENABLED: bool = false, "tracing.openTelemetry.enabled", "TRACING_OPENTELEMETRY_ENABLED";
    /// Sends the spans of requests and writes to the OpenTelemetry collector at this `HOST:PORT`, with OTLP over gRPC in plaintext.
    TRACING_OPEN_TELEMETRY_ENDPOINT: str = "", "tracing.openTelemetry.endpoint", "TRACING_OPENTELEMETRY_ENDPOINT";
    EVENT_BUS_BUFFER_SIZE: u32 = 100, "eventBus.bufferSize", "EVENT_BUS_BUFFER_SIZE";
}
