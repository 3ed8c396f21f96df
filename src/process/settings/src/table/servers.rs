//! Settings of the servers: API, dataplane server, diagnostics, monitoring, zones, instances.

use super::{Entry, flag, list, number, structs, text, time};

const TLS_ENABLED: &str = "Serves this port with TLS.";
const TLS_CERT: &str = "PEM certificate of this server. If empty, `general.tlsCertFile` applies.";
const TLS_KEY: &str = "PEM file with the private key of `tlsCertFile`.";
const TLS_MIN: &str = "Lowest TLS version: `TLSv1_2` or `TLSv1_3`.";
const TLS_MAX: &str = "Highest TLS version. If empty, `general.tlsMaxVersion` applies.";
const TLS_CIPHERS: &str = "Cipher suites of TLS 1.2, by their IANA names. If empty, all supported ones.";

#[rustfmt::skip]
pub(super) const KEYS: &[Entry] = &[
    text("bootstrapServer.params.adminAddress", "BOOTSTRAP_SERVER_PARAMS_ADMIN_ADDRESS", "127.0.0.1")
        .about("IP address of Envoy's admin API, if it does not use a Unix socket."),
    number("bootstrapServer.params.adminPort", "BOOTSTRAP_SERVER_PARAMS_ADMIN_PORT", 9901)
        .about("Admin port of proxies whose Dataplane sets none."),
    flag("bootstrapServer.params.envoyAdminUnixSocket", "BOOTSTRAP_SERVER_PARAMS_ENVOY_ADMIN_UNIX_SOCKET", true)
        .about("Serves Envoy's local admin API on a Unix socket instead of a TCP port."),
    number("bootstrapServer.params.readinessPort", "BOOTSTRAP_SERVER_PARAMS_READINESS_PORT", 9902)
        .about("Port on which injected sidecars answer their probes."),
    text("bootstrapServer.params.adminAccessLogPath", "BOOTSTRAP_SERVER_PARAMS_ADMIN_ACCESS_LOG_PATH", "/dev/null")
        .about("File to which Envoy logs requests to its admin API."),
    text("bootstrapServer.params.xdsHost", "BOOTSTRAP_SERVER_PARAMS_XDS_HOST", "")
        .about("Host at which Envoy reaches the control plane. If empty, the one that `kuma-dp` used."),
    number("bootstrapServer.params.xdsPort", "BOOTSTRAP_SERVER_PARAMS_XDS_PORT", 0)
        .about("Port at which Envoy reaches the control plane. 0 means `dpServer.port`."),
    time("bootstrapServer.params.xdsConnectTimeout", "BOOTSTRAP_SERVER_PARAMS_XDS_CONNECT_TIMEOUT", "1s")
        .about("Envoy's timeout for connecting to the control plane."),
    // No limit, as for proxies without a reloadable token. With Kuma's 4 MiB, one large service cuts all Pods off.
    number("bootstrapServer.params.xdsGrpcMaxReceiveMessageBytes", "BOOTSTRAP_SERVER_PARAMS_XDS_GRPC_MAX_RECEIVE_MESSAGE_BYTES", 2_147_483_647)
        .about("Maximum size of a configuration update for a proxy with a reloadable token."),
    time("xdsServer.dataplaneConfigurationRefreshInterval", "XDS_SERVER_DATAPLANE_CONFIGURATION_REFRESH_INTERVAL", "10s"),
    time("xdsServer.dataplaneStatusFlushInterval", "XDS_SERVER_DATAPLANE_STATUS_FLUSH_INTERVAL", "10s")
        .about("How long changes of a DataplaneInsight are collected before they are written."),
    number("xdsServer.policyMatchingCacheSize", "XDS_SERVER_POLICY_MATCHING_CACHE_SIZE", 10000),
    time("xdsServer.nackBackoff", "XDS_SERVER_NACK_BACKOFF", "5s"),
    flag("xdsServer.verifyViews", "XDS_SERVER_VERIFY_VIEWS", false)
        .about("For debugging: computes each configuration a second time from scratch, and compares the results. This is slow."),
    time("xdsServer.dataplaneDeregistrationDelay", "XDS_DATAPLANE_DEREGISTRATION_DELAY", "10s")
        .about("How long a Dataplane that its proxy registered is kept after the proxy has stopped."),
    flag("monitoringAssignmentServer.enabled", "MONITORING_ASSIGNMENT_SERVER_ENABLED", true)
        .about("Serves the list of proxies to Prometheus (`kuma_sd_configs`)."),
    number("monitoringAssignmentServer.port", "MONITORING_ASSIGNMENT_SERVER_PORT", 5676)
        .about("Port of that discovery service."),
    list("monitoringAssignmentServer.apiVersions", "MONITORING_ASSIGNMENT_SERVER_API_VERSIONS", &["v1"])
        .about("Versions of the discovery API. Only `v1` exists."),
    time("monitoringAssignmentServer.assignmentRefreshInterval", "MONITORING_ASSIGNMENT_SERVER_ASSIGNMENT_REFRESH_INTERVAL", "1s")
        .about("Minimum time between two checks for changed targets."),
    time("monitoringAssignmentServer.defaultFetchTimeout", "MONITORING_ASSIGNMENT_SERVER_DEFAULT_FETCH_TIMEOUT", "30s")
        .about("How long a request waits for a change if the client sets no timeout."),
    flag("monitoringAssignmentServer.tlsEnabled", "MONITORING_ASSIGNMENT_SERVER_TLS_ENABLED", false).about(TLS_ENABLED),
    text("monitoringAssignmentServer.tlsCertFile", "MONITORING_ASSIGNMENT_SERVER_TLS_CERT_FILE", "").about(TLS_CERT),
    text("monitoringAssignmentServer.tlsKeyFile", "MONITORING_ASSIGNMENT_SERVER_TLS_KEY_FILE", "").about(TLS_KEY),
    text("monitoringAssignmentServer.tlsMinVersion", "MONITORING_ASSIGNMENT_SERVER_TLS_MIN_VERSION", "TLSv1_2").about(TLS_MIN),
    text("monitoringAssignmentServer.tlsMaxVersion", "MONITORING_ASSIGNMENT_SERVER_TLS_MAX_VERSION", "").about(TLS_MAX),
    list("monitoringAssignmentServer.tlsCipherSuites", "MONITORING_ASSIGNMENT_SERVER_TLS_CIPHER_SUITES", &[]).about(TLS_CIPHERS),
    flag("apiServer.http.enabled", "API_SERVER_HTTP_ENABLED", true)
        .about("Serves the REST API without TLS."),
    text("apiServer.http.interface", "API_SERVER_HTTP_INTERFACE", "0.0.0.0")
        .about("IP address to listen on for HTTP."),
    number("apiServer.http.port", "API_SERVER_HTTP_PORT", 5681)
        .about("Port for HTTP."),
    flag("apiServer.https.enabled", "API_SERVER_HTTPS_ENABLED", true)
        .about("Serves the REST API with TLS."),
    text("apiServer.https.interface", "API_SERVER_HTTPS_INTERFACE", "0.0.0.0")
        .about("IP address to listen on for HTTPS."),
    number("apiServer.https.port", "API_SERVER_HTTPS_PORT", 5682)
        .about("Port for HTTPS."),
    text("apiServer.https.tlsCertFile", "API_SERVER_HTTPS_TLS_CERT_FILE", "").about(TLS_CERT),
    text("apiServer.https.tlsKeyFile", "API_SERVER_HTTPS_TLS_KEY_FILE", "").about(TLS_KEY),
    text("apiServer.https.tlsCaFile", "API_SERVER_HTTPS_TLS_CA_FILE", "")
        .about("PEM file with the CAs of client certificates."),
    text("apiServer.https.tlsMinVersion", "API_SERVER_HTTPS_TLS_MIN_VERSION", "TLSv1_2").about(TLS_MIN),
    text("apiServer.https.tlsMaxVersion", "API_SERVER_HTTPS_TLS_MAX_VERSION", "").about(TLS_MAX),
    list("apiServer.https.tlsCipherSuites", "API_SERVER_HTTPS_TLS_CIPHER_SUITES", &[]).about(TLS_CIPHERS),
    flag("apiServer.https.requireClientCert", "API_SERVER_HTTPS_REQUIRE_CLIENT_CERT", false)
        .about("Refuses HTTPS clients without a certificate from `tlsCaFile`."),
    text("apiServer.authn.type", "API_SERVER_AUTHN_TYPE", "tokens")
        .about("How users authenticate. Only `tokens` exists."),
    flag("apiServer.authn.localhostIsAdmin", "API_SERVER_AUTHN_LOCALHOST_IS_ADMIN", true)
        .about("Treats clients on the same machine as administrators. Disable it on machines with other users."),
    flag("apiServer.authn.clientCertificates", "API_SERVER_AUTHN_CLIENT_CERTIFICATES", false)
        .about("Signs in clients with a certificate from `apiServer.https.tlsCaFile`: CN is the user, and each O a group."),
    flag("apiServer.authn.tokens.bootstrapAdminToken", "API_SERVER_AUTHN_TOKENS_BOOTSTRAP_ADMIN_TOKEN", true)
        .about("Creates an administrator token in the GlobalSecret `admin-user-token`."),
    flag("apiServer.authn.tokens.enableIssuer", "API_SERVER_AUTHN_TOKENS_ENABLE_ISSUER", true)
        .about("Lets the API issue user tokens. Disable it if you sign them offline."),
    flag("apiServer.authn.tokens.validator.useSecrets", "API_SERVER_AUTHN_TOKENS_VALIDATOR_USE_SECRETS", true)
        .about("Verifies user tokens with the signing keys in the store."),
    structs("apiServer.authn.tokens.validator.publicKeys", "[]")
        .about("Additional keys that verify user tokens. Each has `kid`, and `key` (PEM) or `keyFile`."),
    flag("apiServer.readOnly", "API_SERVER_READ_ONLY", false)
        .about("Refuses changes of resources through the REST API."),
    list("apiServer.corsAllowedDomains", "API_SERVER_CORS_ALLOWED_DOMAINS", &[])
        .about("Regular expressions for the origins of web pages that may call the API."),
    text("apiServer.rootUrl", "API_SERVER_ROOT_URL", "")
        .about("The URL at which clients reach the API behind a reverse proxy. It is used in links."),
    text("apiServer.basePath", "API_SERVER_BASE_PATH", "/")
        .about("Path prefix of the API."),
    flag("apiServer.gui.enabled", "API_SERVER_GUI_ENABLED", true)
        .about("Serves the web interface."),
    text("apiServer.gui.rootUrl", "API_SERVER_GUI_ROOT_URL", "")
        .about("The URL at which browsers reach the web interface behind a reverse proxy."),
    text("apiServer.gui.basePath", "API_SERVER_GUI_BASE_PATH", "/gui")
        .about("Path of the web interface."),
    text("apiServer.gui.links.serviceDashboard", "API_SERVER_GUI_LINKS_SERVICE_DASHBOARD", "")
        .about("URL of the dashboard of a service. `{mesh}`, `{zone}`, `{namespace}` and `{service}` are replaced."),
    text("apiServer.gui.links.proxyDashboard", "API_SERVER_GUI_LINKS_PROXY_DASHBOARD", "")
        .about("URL of the dashboard of a proxy. `{mesh}`, `{zone}`, `{namespace}` and `{dataplane}` are replaced."),
    text("apiServer.gui.links.traces", "API_SERVER_GUI_LINKS_TRACES", "")
        .about("URL of the traces of a service. `{mesh}`, `{zone}`, `{namespace}` and `{service}` are replaced."),
    time("apiServer.readHeaderTimeout", "API_SERVER_READ_HEADER_TIMEOUT", "1s")
        .about("Timeout for reading the headers of a request. `0s` disables it."),
    time("apiServer.readTimeout", "API_SERVER_READ_TIMEOUT", "10s")
        .about("Timeout for reading the body of a request. `0s` disables it."),
    time("apiServer.writeTimeout", "API_SERVER_WRITE_TIMEOUT", "30s")
        .about("Timeout for writing a response. `0s` disables it."),
    time("apiServer.idleTimeout", "API_SERVER_IDLE_TIMEOUT", "2m")
        .about("Closes a connection that was idle for this long. `0s` disables it."),
    number("multizone.global.kds.grpcPort", "MULTIZONE_GLOBAL_KDS_GRPC_PORT", 5685)
        .about("Port to which zones connect."),
    flag("multizone.global.kds.tlsEnabled", "MULTIZONE_GLOBAL_KDS_TLS_ENABLED", true).about(TLS_ENABLED),
    text("multizone.global.kds.tlsCertFile", "MULTIZONE_GLOBAL_KDS_TLS_CERT_FILE", "").about(TLS_CERT),
    text("multizone.global.kds.tlsKeyFile", "MULTIZONE_GLOBAL_KDS_TLS_KEY_FILE", "").about(TLS_KEY),
    text("multizone.global.kds.tlsMinVersion", "MULTIZONE_GLOBAL_KDS_TLS_MIN_VERSION", "TLSv1_2").about(TLS_MIN),
    text("multizone.global.kds.tlsMaxVersion", "MULTIZONE_GLOBAL_KDS_TLS_MAX_VERSION", "").about(TLS_MAX),
    list("multizone.global.kds.tlsCipherSuites", "MULTIZONE_GLOBAL_KDS_TLS_CIPHER_SUITES", &[]).about(TLS_CIPHERS),
    time("multizone.global.kds.zoneInsightFlushInterval", "MULTIZONE_GLOBAL_KDS_ZONE_INSIGHT_FLUSH_INTERVAL", "10s")
        .about("How often the statistics in a ZoneInsight are written."),
    number("multizone.global.kds.maxMsgSize", "MULTIZONE_GLOBAL_KDS_MAX_MSG_SIZE", 10485760)
        .about("Maximum size of a message between the global control plane and a zone, in bytes."),
    flag("multizone.global.kds.sendAllSecrets", "MULTIZONE_GLOBAL_KDS_SEND_ALL_SECRETS", false)
        .about("Less secure: every zone gets every Secret, as in Kuma, instead of only those that it needs."),
    time("multizone.global.kds.msgSendTimeout", "MULTIZONE_GLOBAL_KDS_MSG_SEND_TIMEOUT", "60s"),
    time("multizone.global.kds.nackBackoff", "MULTIZONE_GLOBAL_KDS_NACK_BACKOFF", "5s"),
    time("multizone.global.kds.responseBackoff", "MULTIZONE_GLOBAL_KDS_RESPONSE_BACKOFF", "0s"),
    flag("multizone.global.kds.logPayloads", "MULTIZONE_GLOBAL_KDS_LOG_PAYLOADS", false),
    time("multizone.global.kds.eventBasedWatchdog.flushInterval", "MULTIZONE_GLOBAL_KDS_EVENT_BASED_WATCHDOG_FLUSH_INTERVAL", "5s"),
    time("multizone.global.kds.eventBasedWatchdog.fullResyncInterval", "MULTIZONE_GLOBAL_KDS_EVENT_BASED_WATCHDOG_FULL_RESYNC_INTERVAL", "1m0s"),
    flag("multizone.global.kds.eventBasedWatchdog.delayFullResync", "MULTIZONE_GLOBAL_KDS_EVENT_BASED_WATCHDOG_DELAY_FULL_RESYNC", true),
    flag("multizone.global.kds.tracing.enabled", "MULTIZONE_GLOBAL_KDS_TRACING_ENABLED", true),
    list("multizone.global.kds.labels.skipPrefixes", "MULTIZONE_GLOBAL_KDS_LABELS_SKIP_PREFIXES", &[])
        .about("Labels with these prefixes are not synchronized to zones."),
    time("multizone.global.kds.zoneHealthCheck.pollInterval", "MULTIZONE_GLOBAL_KDS_ZONE_HEALTH_CHECK_POLL_INTERVAL", "0s"),
    time("multizone.global.kds.zoneHealthCheck.timeout", "MULTIZONE_GLOBAL_KDS_ZONE_HEALTH_CHECK_TIMEOUT", "0s"),
    flag("multizone.global.kds.zoneHealthCheck.closeStaleConn", "MULTIZONE_GLOBAL_KDS_ZONE_HEALTH_CHECK_CLOSE_STALE_CONN", false),
    text("multizone.global.kds.auth.type", "MULTIZONE_GLOBAL_KDS_AUTH_TYPE", "zoneToken")
        .about("How zones authenticate: `zoneToken`, or `none` to let anyone connect as a zone."),
    flag("multizone.global.kds.auth.zoneToken.enableIssuer", "MULTIZONE_GLOBAL_KDS_AUTH_ZONE_TOKEN_ENABLE_ISSUER", true)
        .about("Lets the API issue zone tokens. Disable it if you sign them offline."),
    flag("multizone.global.kds.auth.zoneToken.validator.useSecrets", "MULTIZONE_GLOBAL_KDS_AUTH_ZONE_TOKEN_VALIDATOR_USE_SECRETS", true)
        .about("Verifies zone tokens with the signing keys in the store."),
    structs("multizone.global.kds.auth.zoneToken.validator.publicKeys", "[]")
        .about("Additional keys that verify zone tokens. Each has `kid`, and `key` (PEM) or `keyFile`."),
    text("multizone.zone.name", "MULTIZONE_ZONE_NAME", "default")
        .about("Name of this zone. It is part of the default trust domain."),
    text("multizone.zone.globalAddress", "MULTIZONE_ZONE_GLOBAL_ADDRESS", "")
        .about("Address of the global control plane, as `grpcs://HOST:PORT`. A zone that joins with a token does not need it."),
    text("multizone.zone.kds.rootCaFile", "MULTIZONE_ZONE_KDS_ROOT_CA_FILE", "")
        .about("PEM file with the CA of the global control plane. If empty, the system's CAs are used."),
    flag("multizone.zone.kds.tlsSkipVerify", "MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY", false)
        .about("Insecure: does not verify the certificate of the global control plane."),
    text("multizone.zone.joinToken", "MULTIZONE_ZONE_JOIN_TOKEN", "")
        .about("The token from `kumactl generate join-token --zone`. It provides the zone's name, the address and the CA."),
    text("multizone.zone.kds.auth.tokenInline", "MULTIZONE_ZONE_KDS_AUTH_TOKEN_INLINE", "")
        .about("The token from `kumactl generate zone-token`."),
    text("multizone.zone.kds.auth.tokenPath", "MULTIZONE_ZONE_KDS_AUTH_TOKEN_PATH", "")
        .about("File with that token. It takes precedence, and can change without a restart."),
    number("multizone.zone.kds.maxMsgSize", "MULTIZONE_ZONE_KDS_MAX_MSG_SIZE", 10485760)
        .about("Maximum size of a message between this zone and the global control plane, in bytes."),
    time("multizone.zone.kds.msgSendTimeout", "MULTIZONE_ZONE_KDS_MSG_SEND_TIMEOUT", "60s"),
    time("multizone.zone.kds.nackBackoff", "MULTIZONE_ZONE_KDS_NACK_BACKOFF", "5s"),
    time("multizone.zone.kds.responseBackoff", "MULTIZONE_ZONE_KDS_RESPONSE_BACKOFF", "0s"),
    flag("multizone.zone.kds.logPayloads", "MULTIZONE_ZONE_KDS_LOG_PAYLOADS", false),
    time("multizone.zone.kds.eventBasedWatchdog.flushInterval", "MULTIZONE_ZONE_KDS_EVENT_BASED_WATCHDOG_FLUSH_INTERVAL", "5s"),
    time("multizone.zone.kds.eventBasedWatchdog.fullResyncInterval", "MULTIZONE_ZONE_KDS_EVENT_BASED_WATCHDOG_FULL_RESYNC_INTERVAL", "1m0s"),
    flag("multizone.zone.kds.eventBasedWatchdog.delayFullResync", "MULTIZONE_ZONE_KDS_EVENT_BASED_WATCHDOG_DELAY_FULL_RESYNC", true),
    list("multizone.zone.kds.labels.skipPrefixes", "MULTIZONE_ZONE_KDS_LABELS_SKIP_PREFIXES", &[])
        .about("Labels with these prefixes are not synchronized to the global control plane."),
    number("diagnostics.serverPort", "DIAGNOSTICS_SERVER_PORT", 5680)
        .about("Port of `/metrics`, `/healthy` and `/ready`."),
    flag("diagnostics.debugEndpoints", "DIAGNOSTICS_DEBUG_ENDPOINTS", false),
    flag("diagnostics.tlsEnabled", "DIAGNOSTICS_TLS_ENABLED", false).about(TLS_ENABLED),
    text("diagnostics.tlsCertFile", "DIAGNOSTICS_TLS_CERT_FILE", "").about(TLS_CERT),
    text("diagnostics.tlsKeyFile", "DIAGNOSTICS_TLS_KEY_FILE", "").about(TLS_KEY),
    text("diagnostics.tlsMinVersion", "DIAGNOSTICS_TLS_MIN_VERSION", "TLSv1_2").about(TLS_MIN),
    text("diagnostics.tlsMaxVersion", "DIAGNOSTICS_TLS_MAX_VERSION", "").about(TLS_MAX),
    list("diagnostics.tlsCipherSuites", "DIAGNOSTICS_TLS_CIPHER_SUITES", &[]).about(TLS_CIPHERS),
    number("dpServer.port", "DP_SERVER_PORT", 5678)
        .about("Port to which proxies connect. It always uses TLS."),
    text("dpServer.tlsCertFile", "DP_SERVER_TLS_CERT_FILE", "").about(TLS_CERT),
    text("dpServer.tlsKeyFile", "DP_SERVER_TLS_KEY_FILE", "").about(TLS_KEY),
    text("dpServer.tlsMinVersion", "DP_SERVER_TLS_MIN_VERSION", "TLSv1_2").about(TLS_MIN),
    text("dpServer.tlsMaxVersion", "DP_SERVER_TLS_MAX_VERSION", "").about(TLS_MAX),
    list("dpServer.tlsCipherSuites", "DP_SERVER_TLS_CIPHER_SUITES", &[]).about(TLS_CIPHERS),
    time("dpServer.readHeaderTimeout", "DP_SERVER_READ_HEADER_TIMEOUT", "5s")
        .about("Timeout for reading the headers of a request."),
    time("dpServer.gracefulShutdownTimeout", "DP_SERVER_GRACEFUL_SHUTDOWN_TIMEOUT", "10s")
        .about("How long open requests may take at shutdown."),
    text("dpServer.authn.dpProxy.type", "DP_SERVER_AUTHN_DP_PROXY_TYPE", "")
        .about("How proxies authenticate: `dpToken`, `serviceAccountToken` or `none`. If empty, `serviceAccountToken` on Kubernetes and `dpToken` elsewhere."),
    time("dpServer.authn.dpProxy.expiredTokenGracePeriod", "DP_SERVER_AUTHN_DP_PROXY_EXPIRED_TOKEN_GRACE_PERIOD", "168h")
        .about("How long a proxy stays connected after its token has expired. `0s` means forever."),
    flag("dpServer.authn.dpProxy.dpToken.enableIssuer", "DP_SERVER_AUTHN_DP_PROXY_DP_TOKEN_ENABLE_ISSUER", true)
        .about("Lets the API issue dataplane tokens. Disable it if you sign them offline."),
    flag("dpServer.authn.dpProxy.dpToken.trustInlineDataplanes", "DP_SERVER_AUTHN_DP_PROXY_DP_TOKEN_TRUST_INLINE_DATAPLANES", false)
        .about("Less secure: a proxy chooses its own identity and roles, even if its token does not grant them."),
    flag("dpServer.authn.dpProxy.dpToken.validator.useSecrets", "DP_SERVER_AUTHN_DP_PROXY_DP_TOKEN_VALIDATOR_USE_SECRETS", true)
        .about("Verifies dataplane tokens with the signing keys in the store."),
    structs("dpServer.authn.dpProxy.dpToken.validator.publicKeys", "[]")
        .about("Additional keys that verify dataplane tokens. Each has `kid`, `mesh`, and `key` (PEM) or `keyFile`."),
    flag("dpServer.authn.enableReloadableTokens", "DP_SERVER_AUTHN_ENABLE_RELOADABLE_TOKENS", false)
        .about("Envoy reads its token from the file for each connection. Always on with the Kubernetes store."),
    flag("dpServer.hds.enabled", "DP_SERVER_HDS_ENABLED", true)
        .about("Lets proxies run the `serviceProbe` of their inbounds."),
    time("dpServer.hds.interval", "DP_SERVER_HDS_INTERVAL", "5s")
        .about("How often proxies report the results."),
    time("dpServer.hds.refreshInterval", "DP_SERVER_HDS_REFRESH_INTERVAL", "10s"),
    time("dpServer.hds.checkDefaults.timeout", "DP_SERVER_HDS_CHECK_TIMEOUT", "2s")
        .about("Default timeout of a `serviceProbe`."),
    time("dpServer.hds.checkDefaults.interval", "DP_SERVER_HDS_CHECK_INTERVAL", "1s")
        .about("Default interval of a `serviceProbe`."),
    time("dpServer.hds.checkDefaults.noTrafficInterval", "DP_SERVER_HDS_CHECK_NO_TRAFFIC_INTERVAL", "1s")
        .about("Interval of a `serviceProbe` while there is no traffic."),
    number("dpServer.hds.checkDefaults.healthyThreshold", "DP_SERVER_HDS_CHECK_HEALTHY_THRESHOLD", 1)
        .about("Default number of successful checks after which an inbound is healthy."),
    number("dpServer.hds.checkDefaults.unhealthyThreshold", "DP_SERVER_HDS_CHECK_UNHEALTHY_THRESHOLD", 1)
        .about("Default number of failed checks after which an inbound is unhealthy."),
    text("interCp.catalog.instanceAddress", "INTER_CP_CATALOG_INSTANCE_ADDRESS", "")
        .about("IP address at which other replicas reach this one, with a store other than Raft. If empty, it is detected."),
    text("interCp.catalog.instanceVersion", "INTER_CP_CATALOG_INSTANCE_VERSION", ""),
    time("interCp.catalog.heartbeatInterval", "INTER_CP_CATALOG_HEARTBEAT_INTERVAL", "5s")
        .about("How often these replicas check each other."),
    time("interCp.catalog.writerInterval", "INTER_CP_CATALOG_WRITER_INTERVAL", "15s"),
    number("interCp.server.port", "INTER_CP_SERVER_PORT", 5683)
        .about("Port on which these replicas query each other. If it is in use, a free one is chosen."),
    text("interCp.server.tlsMinVersion", "INTER_CP_SERVER_TLS_MIN_VERSION", "TLSv1_2").about(TLS_MIN),
    text("interCp.server.tlsMaxVersion", "INTER_CP_SERVER_TLS_MAX_VERSION", "").about(TLS_MAX),
    list("interCp.server.tlsCipherSuites", "INTER_CP_SERVER_TLS_CIPHER_SUITES", &[]).about(TLS_CIPHERS),
];
