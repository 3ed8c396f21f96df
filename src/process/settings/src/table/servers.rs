//! Settings of the servers: API, dataplane server, diagnostics, monitoring, zones, instances.

use std::time::Duration;

use crate::setting::{Strings, Structs};

settings! {
    /// IP address of Envoy's admin API, if it does not use a Unix socket.
    BOOTSTRAP_ADMIN_ADDRESS: str = "127.0.0.1", "bootstrapServer.params.adminAddress", "BOOTSTRAP_SERVER_PARAMS_ADMIN_ADDRESS";
    /// Admin port of proxies whose Dataplane sets none.
    BOOTSTRAP_ADMIN_PORT: u16 = 9901, "bootstrapServer.params.adminPort", "BOOTSTRAP_SERVER_PARAMS_ADMIN_PORT";
    /// Serves Envoy's local admin API on a Unix socket instead of a TCP port.
    BOOTSTRAP_ENVOY_ADMIN_UNIX_SOCKET: bool = true, "bootstrapServer.params.envoyAdminUnixSocket", "BOOTSTRAP_SERVER_PARAMS_ENVOY_ADMIN_UNIX_SOCKET";
    /// Port on which injected sidecars answer their probes.
    BOOTSTRAP_READINESS_PORT: u16 = 9902, "bootstrapServer.params.readinessPort", "BOOTSTRAP_SERVER_PARAMS_READINESS_PORT";
    /// File to which Envoy logs requests to its admin API.
    BOOTSTRAP_ADMIN_ACCESS_LOG_PATH: str = "/dev/null", "bootstrapServer.params.adminAccessLogPath", "BOOTSTRAP_SERVER_PARAMS_ADMIN_ACCESS_LOG_PATH";
    /// Host at which Envoy reaches the control plane. If empty, the one that `kuma-dp` used.
    BOOTSTRAP_XDS_HOST: str = "", "bootstrapServer.params.xdsHost", "BOOTSTRAP_SERVER_PARAMS_XDS_HOST";
    /// Port at which Envoy reaches the control plane. 0 means `dpServer.port`.
    BOOTSTRAP_XDS_PORT: u16 = 0, "bootstrapServer.params.xdsPort", "BOOTSTRAP_SERVER_PARAMS_XDS_PORT";
    /// Envoy's timeout for connecting to the control plane.
    BOOTSTRAP_XDS_CONNECT_TIMEOUT: Duration = "1s", "bootstrapServer.params.xdsConnectTimeout", "BOOTSTRAP_SERVER_PARAMS_XDS_CONNECT_TIMEOUT";
    // No limit, as for proxies without a reloadable token. With Kuma's 4 MiB, one large service cuts all Pods off.
    /// Maximum size of a configuration update for a proxy with a reloadable token.
    BOOTSTRAP_XDS_GRPC_MAX_RECEIVE_MESSAGE_BYTES: u32 = 2_147_483_647, "bootstrapServer.params.xdsGrpcMaxReceiveMessageBytes", "BOOTSTRAP_SERVER_PARAMS_XDS_GRPC_MAX_RECEIVE_MESSAGE_BYTES";
    XDS_DATAPLANE_CONFIGURATION_REFRESH_INTERVAL: Duration = "10s", "xdsServer.dataplaneConfigurationRefreshInterval", "XDS_SERVER_DATAPLANE_CONFIGURATION_REFRESH_INTERVAL";
    XDS_DATAPLANE_STATUS_FLUSH_INTERVAL: Duration = "10s", "xdsServer.dataplaneStatusFlushInterval", "XDS_SERVER_DATAPLANE_STATUS_FLUSH_INTERVAL";
    XDS_POLICY_MATCHING_CACHE_SIZE: u32 = 10000, "xdsServer.policyMatchingCacheSize", "XDS_SERVER_POLICY_MATCHING_CACHE_SIZE";
    XDS_NACK_BACKOFF: Duration = "5s", "xdsServer.nackBackoff", "XDS_SERVER_NACK_BACKOFF";
    /// For debugging: computes each configuration a second time from scratch, and compares the results. This is slow.
    XDS_VERIFY_VIEWS: bool = false, "xdsServer.verifyViews", "XDS_SERVER_VERIFY_VIEWS";
    /// How long a Dataplane that its proxy registered is kept after the proxy has stopped.
    XDS_DATAPLANE_DEREGISTRATION_DELAY: Duration = "10s", "xdsServer.dataplaneDeregistrationDelay", "XDS_DATAPLANE_DEREGISTRATION_DELAY";
    /// Serves the list of proxies to Prometheus (`kuma_sd_configs`).
    MADS_ENABLED: bool = true, "monitoringAssignmentServer.enabled", "MONITORING_ASSIGNMENT_SERVER_ENABLED";
    /// Port of that discovery service. The HTTPS port of the API serves it too.
    MADS_PORT: u16 = 5676, "monitoringAssignmentServer.port", "MONITORING_ASSIGNMENT_SERVER_PORT";
    /// Versions of the discovery API. Only `v1` exists.
    MADS_API_VERSIONS: Strings = &["v1"], "monitoringAssignmentServer.apiVersions", "MONITORING_ASSIGNMENT_SERVER_API_VERSIONS";
    /// Minimum time between two checks for changed targets.
    MADS_ASSIGNMENT_REFRESH_INTERVAL: Duration = "1s", "monitoringAssignmentServer.assignmentRefreshInterval", "MONITORING_ASSIGNMENT_SERVER_ASSIGNMENT_REFRESH_INTERVAL";
    /// How long a request waits for a change if the client sets no timeout.
    MADS_DEFAULT_FETCH_TIMEOUT: Duration = "30s", "monitoringAssignmentServer.defaultFetchTimeout", "MONITORING_ASSIGNMENT_SERVER_DEFAULT_FETCH_TIMEOUT";
    /// Serves this port with TLS. If you set `false` yourself, other machines may send tokens without TLS.
    MADS_TLS_ENABLED: bool = false, "monitoringAssignmentServer.tlsEnabled", "MONITORING_ASSIGNMENT_SERVER_TLS_ENABLED";
    /// PEM certificate of this server. If empty, `general.tlsCertFile` applies.
    MADS_TLS_CERT_FILE: str = "", "monitoringAssignmentServer.tlsCertFile", "MONITORING_ASSIGNMENT_SERVER_TLS_CERT_FILE";
    /// PEM file with the private key of `tlsCertFile`.
    MADS_TLS_KEY_FILE: str = "", "monitoringAssignmentServer.tlsKeyFile", "MONITORING_ASSIGNMENT_SERVER_TLS_KEY_FILE";
    /// Lowest TLS version: `TLSv1_2` or `TLSv1_3`.
    MADS_TLS_MIN_VERSION: str = "TLSv1_2", "monitoringAssignmentServer.tlsMinVersion", "MONITORING_ASSIGNMENT_SERVER_TLS_MIN_VERSION";
    /// Highest TLS version. If empty, `general.tlsMaxVersion` applies.
    MADS_TLS_MAX_VERSION: str = "", "monitoringAssignmentServer.tlsMaxVersion", "MONITORING_ASSIGNMENT_SERVER_TLS_MAX_VERSION";
    /// Cipher suites of TLS 1.2, by their IANA names. If empty, all supported ones.
    MADS_TLS_CIPHER_SUITES: Strings = &[], "monitoringAssignmentServer.tlsCipherSuites", "MONITORING_ASSIGNMENT_SERVER_TLS_CIPHER_SUITES";
    /// Serves the REST API without TLS.
    API_HTTP_ENABLED: bool = true, "apiServer.http.enabled", "API_SERVER_HTTP_ENABLED";
    /// IP address to listen on for HTTP, which is not encrypted. With `access.anonymous`, the default is `0.0.0.0`.
    /// If you set it yourself, other machines may send tokens without TLS.
    API_HTTP_INTERFACE: str = "127.0.0.1", "apiServer.http.interface", "API_SERVER_HTTP_INTERFACE";
    /// Port for HTTP.
    API_HTTP_PORT: u16 = 5681, "apiServer.http.port", "API_SERVER_HTTP_PORT";
    /// Serves the REST API with TLS.
    API_HTTPS_ENABLED: bool = true, "apiServer.https.enabled", "API_SERVER_HTTPS_ENABLED";
    /// IP address to listen on for HTTPS.
    API_HTTPS_INTERFACE: str = "0.0.0.0", "apiServer.https.interface", "API_SERVER_HTTPS_INTERFACE";
    /// Port for HTTPS.
    API_HTTPS_PORT: u16 = 5682, "apiServer.https.port", "API_SERVER_HTTPS_PORT";
    /// PEM certificate of this server. If empty, `general.tlsCertFile` applies.
    API_HTTPS_TLS_CERT_FILE: str = "", "apiServer.https.tlsCertFile", "API_SERVER_HTTPS_TLS_CERT_FILE";
    /// PEM file with the private key of `tlsCertFile`.
    API_HTTPS_TLS_KEY_FILE: str = "", "apiServer.https.tlsKeyFile", "API_SERVER_HTTPS_TLS_KEY_FILE";
    /// PEM file with the CAs of client certificates.
    API_HTTPS_TLS_CA_FILE: str = "", "apiServer.https.tlsCaFile", "API_SERVER_HTTPS_TLS_CA_FILE";
    /// Lowest TLS version: `TLSv1_2` or `TLSv1_3`.
    API_HTTPS_TLS_MIN_VERSION: str = "TLSv1_2", "apiServer.https.tlsMinVersion", "API_SERVER_HTTPS_TLS_MIN_VERSION";
    /// Highest TLS version. If empty, `general.tlsMaxVersion` applies.
    API_HTTPS_TLS_MAX_VERSION: str = "", "apiServer.https.tlsMaxVersion", "API_SERVER_HTTPS_TLS_MAX_VERSION";
    /// Cipher suites of TLS 1.2, by their IANA names. If empty, all supported ones.
    API_HTTPS_TLS_CIPHER_SUITES: Strings = &[], "apiServer.https.tlsCipherSuites", "API_SERVER_HTTPS_TLS_CIPHER_SUITES";
    /// Refuses HTTPS clients without a certificate from `tlsCaFile`.
    API_HTTPS_REQUIRE_CLIENT_CERT: bool = false, "apiServer.https.requireClientCert", "API_SERVER_HTTPS_REQUIRE_CLIENT_CERT";
    /// How users authenticate. Only `tokens` exists.
    API_AUTHN_TYPE: str = "tokens", "apiServer.authn.type", "API_SERVER_AUTHN_TYPE";
    /// Treats local clients without a token as administrators if they run as root, or as the user of the control plane.
    API_AUTHN_LOCALHOST_IS_ADMIN: bool = true, "apiServer.authn.localhostIsAdmin", "API_SERVER_AUTHN_LOCALHOST_IS_ADMIN";
    /// At each start, writes an administrator token to this file. It is valid only on this machine, until the process stops.
    API_AUTHN_LOCAL_TOKEN_FILE: str = "", "apiServer.authn.localTokenFile", "API_SERVER_AUTHN_LOCAL_TOKEN_FILE";
    /// Signs in clients with a certificate from `apiServer.https.tlsCaFile`: CN is the user, and each O a group.
    API_AUTHN_CLIENT_CERTIFICATES: bool = false, "apiServer.authn.clientCertificates", "API_SERVER_AUTHN_CLIENT_CERTIFICATES";
    /// Creates an administrator token in the GlobalSecret `admin-user-token`.
    USER_TOKEN_BOOTSTRAP_ADMIN_TOKEN: bool = true, "apiServer.authn.tokens.bootstrapAdminToken", "API_SERVER_AUTHN_TOKENS_BOOTSTRAP_ADMIN_TOKEN";
    /// Lets the API issue user tokens. Disable it if you sign them offline.
    USER_TOKEN_ENABLE_ISSUER: bool = true, "apiServer.authn.tokens.enableIssuer", "API_SERVER_AUTHN_TOKENS_ENABLE_ISSUER";
    /// The longest lifetime of a user token that the API issues. `0s` means no limit.
    USER_TOKEN_MAX_VALIDITY: Duration = "8760h", "apiServer.authn.tokens.maxValidity", "API_SERVER_AUTHN_TOKENS_MAX_VALIDITY";
    /// Verifies user tokens with the signing keys in the store.
    USER_TOKEN_USE_SECRETS: bool = true, "apiServer.authn.tokens.validator.useSecrets", "API_SERVER_AUTHN_TOKENS_VALIDATOR_USE_SECRETS";
    /// Additional keys that verify user tokens. Each has `kid`, and `key` (PEM) or `keyFile`.
    USER_TOKEN_PUBLIC_KEYS: Structs = "[]", "apiServer.authn.tokens.validator.publicKeys", "";
    /// Refuses changes of resources through the REST API.
    API_READ_ONLY: bool = false, "apiServer.readOnly", "API_SERVER_READ_ONLY";
    /// Regular expressions for the origins of web pages that may call the API.
    API_CORS_ALLOWED_DOMAINS: Strings = &[], "apiServer.corsAllowedDomains", "API_SERVER_CORS_ALLOWED_DOMAINS";
    /// The URL at which clients reach the API behind a reverse proxy. It is used in links.
    API_ROOT_URL: str = "", "apiServer.rootUrl", "API_SERVER_ROOT_URL";
    /// Path prefix of the API.
    API_BASE_PATH: str = "/", "apiServer.basePath", "API_SERVER_BASE_PATH";
    /// Serves the web interface.
    GUI_ENABLED: bool = true, "apiServer.gui.enabled", "API_SERVER_GUI_ENABLED";
    /// The URL at which browsers reach the web interface behind a reverse proxy.
    GUI_ROOT_URL: str = "", "apiServer.gui.rootUrl", "API_SERVER_GUI_ROOT_URL";
    /// Path of the web interface.
    GUI_BASE_PATH: str = "/gui", "apiServer.gui.basePath", "API_SERVER_GUI_BASE_PATH";
    /// URL of the dashboard of a service. `{mesh}`, `{zone}`, `{namespace}` and `{service}` are replaced.
    GUI_LINKS_SERVICE_DASHBOARD: str = "", "apiServer.gui.links.serviceDashboard", "API_SERVER_GUI_LINKS_SERVICE_DASHBOARD";
    /// URL of the dashboard of a proxy. `{mesh}`, `{zone}`, `{namespace}` and `{dataplane}` are replaced.
    GUI_LINKS_PROXY_DASHBOARD: str = "", "apiServer.gui.links.proxyDashboard", "API_SERVER_GUI_LINKS_PROXY_DASHBOARD";
    /// URL of the traces of a service. `{mesh}`, `{zone}`, `{namespace}` and `{service}` are replaced.
    GUI_LINKS_TRACES: str = "", "apiServer.gui.links.traces", "API_SERVER_GUI_LINKS_TRACES";
    /// Timeout for reading the headers of a request. `0s` disables it.
    API_READ_HEADER_TIMEOUT: Duration = "1s", "apiServer.readHeaderTimeout", "API_SERVER_READ_HEADER_TIMEOUT";
    /// Timeout for reading the body of a request. `0s` disables it.
    API_READ_TIMEOUT: Duration = "10s", "apiServer.readTimeout", "API_SERVER_READ_TIMEOUT";
    /// Timeout for writing a response. `0s` disables it.
    API_WRITE_TIMEOUT: Duration = "30s", "apiServer.writeTimeout", "API_SERVER_WRITE_TIMEOUT";
    /// Closes a connection that was idle for this long. `0s` disables it.
    API_IDLE_TIMEOUT: Duration = "2m", "apiServer.idleTimeout", "API_SERVER_IDLE_TIMEOUT";
    /// Port to which zones connect.
    GLOBAL_KDS_GRPC_PORT: u16 = 5685, "multizone.global.kds.grpcPort", "MULTIZONE_GLOBAL_KDS_GRPC_PORT";
    /// Serves this port with TLS.
    GLOBAL_KDS_TLS_ENABLED: bool = true, "multizone.global.kds.tlsEnabled", "MULTIZONE_GLOBAL_KDS_TLS_ENABLED";
    /// PEM certificate of this server. If empty, `general.tlsCertFile` applies.
    GLOBAL_KDS_TLS_CERT_FILE: str = "", "multizone.global.kds.tlsCertFile", "MULTIZONE_GLOBAL_KDS_TLS_CERT_FILE";
    /// PEM file with the private key of `tlsCertFile`.
    GLOBAL_KDS_TLS_KEY_FILE: str = "", "multizone.global.kds.tlsKeyFile", "MULTIZONE_GLOBAL_KDS_TLS_KEY_FILE";
    /// Lowest TLS version: `TLSv1_2` or `TLSv1_3`.
    GLOBAL_KDS_TLS_MIN_VERSION: str = "TLSv1_2", "multizone.global.kds.tlsMinVersion", "MULTIZONE_GLOBAL_KDS_TLS_MIN_VERSION";
    /// Highest TLS version. If empty, `general.tlsMaxVersion` applies.
    GLOBAL_KDS_TLS_MAX_VERSION: str = "", "multizone.global.kds.tlsMaxVersion", "MULTIZONE_GLOBAL_KDS_TLS_MAX_VERSION";
    /// Cipher suites of TLS 1.2, by their IANA names. If empty, all supported ones.
    GLOBAL_KDS_TLS_CIPHER_SUITES: Strings = &[], "multizone.global.kds.tlsCipherSuites", "MULTIZONE_GLOBAL_KDS_TLS_CIPHER_SUITES";
    /// How often the statistics in a ZoneInsight are written.
    GLOBAL_KDS_ZONE_INSIGHT_FLUSH_INTERVAL: Duration = "10s", "multizone.global.kds.zoneInsightFlushInterval", "MULTIZONE_GLOBAL_KDS_ZONE_INSIGHT_FLUSH_INTERVAL";
    /// Maximum size of a message between the global control plane and a zone, in bytes.
    GLOBAL_KDS_MAX_MSG_SIZE: usize = 10485760, "multizone.global.kds.maxMsgSize", "MULTIZONE_GLOBAL_KDS_MAX_MSG_SIZE";
    /// Less secure: every zone gets every Secret, as in Kuma, instead of only those that it needs.
    GLOBAL_KDS_SEND_ALL_SECRETS: bool = false, "multizone.global.kds.sendAllSecrets", "MULTIZONE_GLOBAL_KDS_SEND_ALL_SECRETS";
    GLOBAL_KDS_MSG_SEND_TIMEOUT: Duration = "60s", "multizone.global.kds.msgSendTimeout", "MULTIZONE_GLOBAL_KDS_MSG_SEND_TIMEOUT";
    GLOBAL_KDS_NACK_BACKOFF: Duration = "5s", "multizone.global.kds.nackBackoff", "MULTIZONE_GLOBAL_KDS_NACK_BACKOFF";
    GLOBAL_KDS_RESPONSE_BACKOFF: Duration = "0s", "multizone.global.kds.responseBackoff", "MULTIZONE_GLOBAL_KDS_RESPONSE_BACKOFF";
    GLOBAL_KDS_LOG_PAYLOADS: bool = false, "multizone.global.kds.logPayloads", "MULTIZONE_GLOBAL_KDS_LOG_PAYLOADS";
    GLOBAL_KDS_EVENT_BASED_WATCHDOG_FLUSH_INTERVAL: Duration = "5s", "multizone.global.kds.eventBasedWatchdog.flushInterval", "MULTIZONE_GLOBAL_KDS_EVENT_BASED_WATCHDOG_FLUSH_INTERVAL";
    GLOBAL_KDS_EVENT_BASED_WATCHDOG_FULL_RESYNC_INTERVAL: Duration = "1m0s", "multizone.global.kds.eventBasedWatchdog.fullResyncInterval", "MULTIZONE_GLOBAL_KDS_EVENT_BASED_WATCHDOG_FULL_RESYNC_INTERVAL";
    GLOBAL_KDS_EVENT_BASED_WATCHDOG_DELAY_FULL_RESYNC: bool = true, "multizone.global.kds.eventBasedWatchdog.delayFullResync", "MULTIZONE_GLOBAL_KDS_EVENT_BASED_WATCHDOG_DELAY_FULL_RESYNC";
    GLOBAL_KDS_TRACING_ENABLED: bool = true, "multizone.global.kds.tracing.enabled", "MULTIZONE_GLOBAL_KDS_TRACING_ENABLED";
    /// Labels with these prefixes are not synchronized to zones.
    GLOBAL_KDS_LABELS_SKIP_PREFIXES: Strings = &[], "multizone.global.kds.labels.skipPrefixes", "MULTIZONE_GLOBAL_KDS_LABELS_SKIP_PREFIXES";
    GLOBAL_KDS_ZONE_HEALTH_CHECK_POLL_INTERVAL: Duration = "0s", "multizone.global.kds.zoneHealthCheck.pollInterval", "MULTIZONE_GLOBAL_KDS_ZONE_HEALTH_CHECK_POLL_INTERVAL";
    GLOBAL_KDS_ZONE_HEALTH_CHECK_TIMEOUT: Duration = "0s", "multizone.global.kds.zoneHealthCheck.timeout", "MULTIZONE_GLOBAL_KDS_ZONE_HEALTH_CHECK_TIMEOUT";
    GLOBAL_KDS_ZONE_HEALTH_CHECK_CLOSE_STALE_CONN: bool = false, "multizone.global.kds.zoneHealthCheck.closeStaleConn", "MULTIZONE_GLOBAL_KDS_ZONE_HEALTH_CHECK_CLOSE_STALE_CONN";
    /// How zones authenticate: `zoneToken`, or `none` to let anyone connect as a zone.
    GLOBAL_KDS_AUTH_TYPE: str = "zoneToken", "multizone.global.kds.auth.type", "MULTIZONE_GLOBAL_KDS_AUTH_TYPE";
    /// Lets the API issue zone tokens. Disable it if you sign them offline.
    ZONE_TOKEN_ENABLE_ISSUER: bool = true, "multizone.global.kds.auth.zoneToken.enableIssuer", "MULTIZONE_GLOBAL_KDS_AUTH_ZONE_TOKEN_ENABLE_ISSUER";
    /// The longest lifetime of a zone token, or of a join token for a zone, that the API issues. `0s` means no limit.
    ZONE_TOKEN_MAX_VALIDITY: Duration = "0s", "multizone.global.kds.auth.zoneToken.maxValidity", "MULTIZONE_GLOBAL_KDS_AUTH_ZONE_TOKEN_MAX_VALIDITY";
    /// Verifies zone tokens with the signing keys in the store.
    ZONE_TOKEN_USE_SECRETS: bool = true, "multizone.global.kds.auth.zoneToken.validator.useSecrets", "MULTIZONE_GLOBAL_KDS_AUTH_ZONE_TOKEN_VALIDATOR_USE_SECRETS";
    /// Additional keys that verify zone tokens. Each has `kid`, and `key` (PEM) or `keyFile`.
    ZONE_TOKEN_PUBLIC_KEYS: Structs = "[]", "multizone.global.kds.auth.zoneToken.validator.publicKeys", "";
    /// Name of this zone. It is part of the default trust domain.
    ZONE_NAME: str = "default", "multizone.zone.name", "MULTIZONE_ZONE_NAME";
    /// Address of the global control plane, as `grpcs://HOST:PORT`. A zone that joins with a token does not need it.
    ZONE_GLOBAL_ADDRESS: str = "", "multizone.zone.globalAddress", "MULTIZONE_ZONE_GLOBAL_ADDRESS";
    /// PEM file with the CA of the global control plane. If empty, the system's CAs are used.
    ZONE_KDS_ROOT_CA_FILE: str = "", "multizone.zone.kds.rootCaFile", "MULTIZONE_ZONE_KDS_ROOT_CA_FILE";
    /// Insecure: does not verify the certificate of the global control plane.
    ZONE_KDS_TLS_SKIP_VERIFY: bool = false, "multizone.zone.kds.tlsSkipVerify", "MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY";
    /// The token from `kumactl generate join-token --zone`. It provides the zone's name, the address and the CA.
    ZONE_JOIN_TOKEN: str = "", "multizone.zone.joinToken", "MULTIZONE_ZONE_JOIN_TOKEN";
    /// The token from `kumactl generate zone-token`.
    ZONE_KDS_AUTH_TOKEN_INLINE: str = "", "multizone.zone.kds.auth.tokenInline", "MULTIZONE_ZONE_KDS_AUTH_TOKEN_INLINE";
    /// File with that token. It takes precedence, and can change without a restart.
    ZONE_KDS_AUTH_TOKEN_PATH: str = "", "multizone.zone.kds.auth.tokenPath", "MULTIZONE_ZONE_KDS_AUTH_TOKEN_PATH";
    /// Maximum size of a message between this zone and the global control plane, in bytes.
    ZONE_KDS_MAX_MSG_SIZE: usize = 10485760, "multizone.zone.kds.maxMsgSize", "MULTIZONE_ZONE_KDS_MAX_MSG_SIZE";
    ZONE_KDS_MSG_SEND_TIMEOUT: Duration = "60s", "multizone.zone.kds.msgSendTimeout", "MULTIZONE_ZONE_KDS_MSG_SEND_TIMEOUT";
    ZONE_KDS_NACK_BACKOFF: Duration = "5s", "multizone.zone.kds.nackBackoff", "MULTIZONE_ZONE_KDS_NACK_BACKOFF";
    ZONE_KDS_RESPONSE_BACKOFF: Duration = "0s", "multizone.zone.kds.responseBackoff", "MULTIZONE_ZONE_KDS_RESPONSE_BACKOFF";
    ZONE_KDS_LOG_PAYLOADS: bool = false, "multizone.zone.kds.logPayloads", "MULTIZONE_ZONE_KDS_LOG_PAYLOADS";
    ZONE_KDS_EVENT_BASED_WATCHDOG_FLUSH_INTERVAL: Duration = "5s", "multizone.zone.kds.eventBasedWatchdog.flushInterval", "MULTIZONE_ZONE_KDS_EVENT_BASED_WATCHDOG_FLUSH_INTERVAL";
    ZONE_KDS_EVENT_BASED_WATCHDOG_FULL_RESYNC_INTERVAL: Duration = "1m0s", "multizone.zone.kds.eventBasedWatchdog.fullResyncInterval", "MULTIZONE_ZONE_KDS_EVENT_BASED_WATCHDOG_FULL_RESYNC_INTERVAL";
    ZONE_KDS_EVENT_BASED_WATCHDOG_DELAY_FULL_RESYNC: bool = true, "multizone.zone.kds.eventBasedWatchdog.delayFullResync", "MULTIZONE_ZONE_KDS_EVENT_BASED_WATCHDOG_DELAY_FULL_RESYNC";
    /// Labels with these prefixes are not synchronized to the global control plane.
    ZONE_KDS_LABELS_SKIP_PREFIXES: Strings = &[], "multizone.zone.kds.labels.skipPrefixes", "MULTIZONE_ZONE_KDS_LABELS_SKIP_PREFIXES";
    /// Port of `/healthy`, `/ready`, and `/metrics` without the names of resources.
    DIAGNOSTICS_SERVER_PORT: u16 = 5680, "diagnostics.serverPort", "DIAGNOSTICS_SERVER_PORT";
    DIAGNOSTICS_DEBUG_ENDPOINTS: bool = false, "diagnostics.debugEndpoints", "DIAGNOSTICS_DEBUG_ENDPOINTS";
    /// Serves this port with TLS. If you set `false` yourself, other machines may send tokens without TLS.
    DIAGNOSTICS_TLS_ENABLED: bool = false, "diagnostics.tlsEnabled", "DIAGNOSTICS_TLS_ENABLED";
    /// PEM certificate of this server. If empty, `general.tlsCertFile` applies.
    DIAGNOSTICS_TLS_CERT_FILE: str = "", "diagnostics.tlsCertFile", "DIAGNOSTICS_TLS_CERT_FILE";
    /// PEM file with the private key of `tlsCertFile`.
    DIAGNOSTICS_TLS_KEY_FILE: str = "", "diagnostics.tlsKeyFile", "DIAGNOSTICS_TLS_KEY_FILE";
    /// Lowest TLS version: `TLSv1_2` or `TLSv1_3`.
    DIAGNOSTICS_TLS_MIN_VERSION: str = "TLSv1_2", "diagnostics.tlsMinVersion", "DIAGNOSTICS_TLS_MIN_VERSION";
    /// Highest TLS version. If empty, `general.tlsMaxVersion` applies.
    DIAGNOSTICS_TLS_MAX_VERSION: str = "", "diagnostics.tlsMaxVersion", "DIAGNOSTICS_TLS_MAX_VERSION";
    /// Cipher suites of TLS 1.2, by their IANA names. If empty, all supported ones.
    DIAGNOSTICS_TLS_CIPHER_SUITES: Strings = &[], "diagnostics.tlsCipherSuites", "DIAGNOSTICS_TLS_CIPHER_SUITES";
    /// Port to which proxies connect. It always uses TLS.
    DP_SERVER_PORT: u16 = 5678, "dpServer.port", "DP_SERVER_PORT";
    /// PEM certificate of this server. If empty, `general.tlsCertFile` applies.
    DP_SERVER_TLS_CERT_FILE: str = "", "dpServer.tlsCertFile", "DP_SERVER_TLS_CERT_FILE";
    /// PEM file with the private key of `tlsCertFile`.
    DP_SERVER_TLS_KEY_FILE: str = "", "dpServer.tlsKeyFile", "DP_SERVER_TLS_KEY_FILE";
    /// Lowest TLS version: `TLSv1_2` or `TLSv1_3`.
    DP_SERVER_TLS_MIN_VERSION: str = "TLSv1_2", "dpServer.tlsMinVersion", "DP_SERVER_TLS_MIN_VERSION";
    /// Highest TLS version. If empty, `general.tlsMaxVersion` applies.
    DP_SERVER_TLS_MAX_VERSION: str = "", "dpServer.tlsMaxVersion", "DP_SERVER_TLS_MAX_VERSION";
    /// Cipher suites of TLS 1.2, by their IANA names. If empty, all supported ones.
    DP_SERVER_TLS_CIPHER_SUITES: Strings = &[], "dpServer.tlsCipherSuites", "DP_SERVER_TLS_CIPHER_SUITES";
    /// Timeout for reading the headers of a request.
    DP_SERVER_READ_HEADER_TIMEOUT: Duration = "5s", "dpServer.readHeaderTimeout", "DP_SERVER_READ_HEADER_TIMEOUT";
    /// How long open requests may take at shutdown.
    DP_SERVER_GRACEFUL_SHUTDOWN_TIMEOUT: Duration = "10s", "dpServer.gracefulShutdownTimeout", "DP_SERVER_GRACEFUL_SHUTDOWN_TIMEOUT";
    /// How proxies authenticate: `dpToken`, `serviceAccountToken` or `none`. If empty, `serviceAccountToken` on Kubernetes and `dpToken` elsewhere.
    DP_AUTHN_TYPE: str = "", "dpServer.authn.dpProxy.type", "DP_SERVER_AUTHN_DP_PROXY_TYPE";
    /// How long a proxy stays connected after its token has expired. `0s` means forever.
    DP_AUTHN_EXPIRED_TOKEN_GRACE_PERIOD: Duration = "168h", "dpServer.authn.dpProxy.expiredTokenGracePeriod", "DP_SERVER_AUTHN_DP_PROXY_EXPIRED_TOKEN_GRACE_PERIOD";
    /// Lets the API issue dataplane tokens. Disable it if you sign them offline.
    DP_TOKEN_ENABLE_ISSUER: bool = true, "dpServer.authn.dpProxy.dpToken.enableIssuer", "DP_SERVER_AUTHN_DP_PROXY_DP_TOKEN_ENABLE_ISSUER";
    /// The longest lifetime of a dataplane token, or of a join token for a machine, that the API issues. `0s` means no limit.
    DP_TOKEN_MAX_VALIDITY: Duration = "0s", "dpServer.authn.dpProxy.dpToken.maxValidity", "DP_SERVER_AUTHN_DP_PROXY_DP_TOKEN_MAX_VALIDITY";
    /// Less secure: a proxy chooses its own identity and roles, even if its token does not grant them.
    DP_TOKEN_TRUST_INLINE_DATAPLANES: bool = false, "dpServer.authn.dpProxy.dpToken.trustInlineDataplanes", "DP_SERVER_AUTHN_DP_PROXY_DP_TOKEN_TRUST_INLINE_DATAPLANES";
    /// Verifies dataplane tokens with the signing keys in the store.
    DP_TOKEN_USE_SECRETS: bool = true, "dpServer.authn.dpProxy.dpToken.validator.useSecrets", "DP_SERVER_AUTHN_DP_PROXY_DP_TOKEN_VALIDATOR_USE_SECRETS";
    /// Additional keys that verify dataplane tokens. Each has `kid`, `mesh`, and `key` (PEM) or `keyFile`.
    DP_TOKEN_PUBLIC_KEYS: Structs = "[]", "dpServer.authn.dpProxy.dpToken.validator.publicKeys", "";
    /// Envoy reads its token from the file for each connection. Always on with the Kubernetes store.
    DP_AUTHN_ENABLE_RELOADABLE_TOKENS: bool = false, "dpServer.authn.enableReloadableTokens", "DP_SERVER_AUTHN_ENABLE_RELOADABLE_TOKENS";
    /// Lets proxies run the `serviceProbe` of their inbounds.
    HDS_ENABLED: bool = true, "dpServer.hds.enabled", "DP_SERVER_HDS_ENABLED";
    /// How often proxies report the results.
    HDS_INTERVAL: Duration = "5s", "dpServer.hds.interval", "DP_SERVER_HDS_INTERVAL";
    HDS_REFRESH_INTERVAL: Duration = "10s", "dpServer.hds.refreshInterval", "DP_SERVER_HDS_REFRESH_INTERVAL";
    /// Default timeout of a `serviceProbe`.
    HDS_CHECK_TIMEOUT: Duration = "2s", "dpServer.hds.checkDefaults.timeout", "DP_SERVER_HDS_CHECK_TIMEOUT";
    /// Default interval of a `serviceProbe`.
    HDS_CHECK_INTERVAL: Duration = "1s", "dpServer.hds.checkDefaults.interval", "DP_SERVER_HDS_CHECK_INTERVAL";
    /// Interval of a `serviceProbe` while there is no traffic.
    HDS_CHECK_NO_TRAFFIC_INTERVAL: Duration = "1s", "dpServer.hds.checkDefaults.noTrafficInterval", "DP_SERVER_HDS_CHECK_NO_TRAFFIC_INTERVAL";
    /// Default number of successful checks after which an inbound is healthy.
    HDS_CHECK_HEALTHY_THRESHOLD: u32 = 1, "dpServer.hds.checkDefaults.healthyThreshold", "DP_SERVER_HDS_CHECK_HEALTHY_THRESHOLD";
    /// Default number of failed checks after which an inbound is unhealthy.
    HDS_CHECK_UNHEALTHY_THRESHOLD: u32 = 1, "dpServer.hds.checkDefaults.unhealthyThreshold", "DP_SERVER_HDS_CHECK_UNHEALTHY_THRESHOLD";
    /// IP address at which other replicas reach this one, with a store other than Raft. If empty, it is detected.
    INTER_CP_CATALOG_INSTANCE_ADDRESS: str = "", "interCp.catalog.instanceAddress", "INTER_CP_CATALOG_INSTANCE_ADDRESS";
    INTER_CP_CATALOG_INSTANCE_VERSION: str = "", "interCp.catalog.instanceVersion", "INTER_CP_CATALOG_INSTANCE_VERSION";
    /// How often these replicas check each other.
    INTER_CP_CATALOG_HEARTBEAT_INTERVAL: Duration = "5s", "interCp.catalog.heartbeatInterval", "INTER_CP_CATALOG_HEARTBEAT_INTERVAL";
    INTER_CP_CATALOG_WRITER_INTERVAL: Duration = "15s", "interCp.catalog.writerInterval", "INTER_CP_CATALOG_WRITER_INTERVAL";
    /// Port on which these replicas query each other. If it is in use, a free one is chosen.
    INTER_CP_SERVER_PORT: u16 = 5683, "interCp.server.port", "INTER_CP_SERVER_PORT";
    /// Lowest TLS version: `TLSv1_2` or `TLSv1_3`.
    INTER_CP_SERVER_TLS_MIN_VERSION: str = "TLSv1_2", "interCp.server.tlsMinVersion", "INTER_CP_SERVER_TLS_MIN_VERSION";
    /// Highest TLS version. If empty, `general.tlsMaxVersion` applies.
    INTER_CP_SERVER_TLS_MAX_VERSION: str = "", "interCp.server.tlsMaxVersion", "INTER_CP_SERVER_TLS_MAX_VERSION";
    /// Cipher suites of TLS 1.2, by their IANA names. If empty, all supported ones.
    INTER_CP_SERVER_TLS_CIPHER_SUITES: Strings = &[], "interCp.server.tlsCipherSuites", "INTER_CP_SERVER_TLS_CIPHER_SUITES";
}
