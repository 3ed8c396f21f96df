//! Validation of the configuration. Each message names its setting as the configuration file spells it.

use std::net::IpAddr;
use std::time::Duration;

use axum::http::Uri;
use model::names::{is_unspecified, split_host_port};
use settings::{Setting, SettingsTree, Structs, keys};

use super::{TlsSection, client_limits};
use crate::server::ciphers;

/// The errors of one section, without its name.
type Messages = Vec<String>;

pub(super) fn all(tree: &SettingsTree) -> Messages {
    let mut errors = top_level(tree);
    let mut section = |name: &str, found: Messages| {
        errors.extend(found.into_iter().map(|error| format!("{name}: {error}")));
    };
    if tree.is_global() {
        section("multizone.global.kds", global(tree));
    } else {
        section("multizone.zone", zone(tree));
        section("xdsServer", xds_server(tree));
        section("bootstrapServer", bootstrap_server(tree));
        section("monitoringAssignmentServer", monitoring(tree));
    }
    section("runtime", runtime(tree));
    section("store", store(tree));
    section("apiServer", api_server(tree));
    section("dnsServer", dns_server(tree));
    section("diagnostics", diagnostics(tree));
    section("dpServer", dp_server(tree));
    section("interCp", inter_cp(tree));
    section("ipam", ipam(tree));
    let mut general = Messages::new();
    tls_versions(tree, TlsSection::GENERAL, &mut general);
    section("general", general);
    section("access", access(tree));
    section("clientLimits", client_limits::validate(tree));
    section("traffic", traffic(tree));
    errors.extend(findings::Notifier::from_settings(tree, "").err().map(|error| error.to_string()));
    errors
}

fn traffic(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    check(&mut errors, tree.get(keys::TRAFFIC_FAILURE_PERCENT) < 100, "failurePercent must be from 0 to 99");
    check(&mut errors, tree.get(keys::TRAFFIC_MIN_CALLS) > 0, "minCalls must be at least 1");
    check(&mut errors, tree.get(keys::TRAFFIC_SLOW_FACTOR) > 1, "slowFactor must be at least 2");
    errors
}

fn check(errors: &mut Messages, holds: bool, error: impl Into<String>) {
    if !holds {
        errors.push(error.into());
    }
}

/// Whether a port is 0, and not just negative.
fn is_zero(tree: &SettingsTree, port: Setting<u16>) -> bool {
    tree.is_in_range(port) && tree.get(port) == 0
}

fn certificate_pair(tree: &SettingsTree, section: TlsSection, errors: &mut Messages) {
    let [certificate, key] = section.paths(tree).map(|path| !path.is_empty());
    check(errors, certificate || !key, "tlsCertFile is required when tlsKeyFile is set");
    check(errors, key || !certificate, "tlsKeyFile is required when tlsCertFile is set");
    tls_versions(tree, section, errors);
}

fn tls_versions(tree: &SettingsTree, section: TlsSection, errors: &mut Messages) {
    for key in section.versions {
        let version = tree.get(key);
        let known = ["", "TLSv1_2", "TLSv1_3"].contains(&version);
        check(errors, known, format!("tlsMinVersion and tlsMaxVersion must be TLSv1_2 or TLSv1_3, got {version}"));
    }
    errors.extend(tree.get(section.cipher_suites).iter().filter_map(|name| ciphers::check_name(name)));
}

fn top_level(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    let mode = tree.get(keys::MODE);
    let environment = tree.get(keys::ENVIRONMENT);
    check(&mut errors, mode != "standalone", "mode standalone was removed in Kuma 3.0: use zone");
    check(&mut errors, ["zone", "global"].contains(&mode), "mode must be zone or global");
    let known = ["universal", "kubernetes"].contains(&environment);
    check(&mut errors, known, "environment must be kubernetes or universal");
    let native = "a global control plane must run in Universal mode: mode=global cannot be combined with";
    check(&mut errors, mode != "global" || environment != "kubernetes", format!("{native} environment=kubernetes"));
    let store = tree.get(keys::STORE_TYPE);
    check(&mut errors, mode != "global" || store != "kubernetes", format!("{native} store.type=kubernetes"));
    let fits = environment != "kubernetes" || store == "kubernetes";
    check(&mut errors, fits, format!("environment=kubernetes needs store.type=kubernetes, got {store}"));
    errors
}

fn runtime(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    let has_pods = !tree.get(keys::NODE_TAINT_ENABLED) || !tree.get(keys::NODE_TAINT_CNI_APP).is_empty();
    check(&mut errors, has_pods, "kubernetes.nodeTaintController.cniApp is required when that controller is enabled");
    errors
}

fn global(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    check(&mut errors, tree.is_in_range(keys::GLOBAL_KDS_GRPC_PORT), "grpcPort must be from 0 to 65535");
    let positive = |key: Setting<Duration>| !tree.get(key).is_zero();
    check(
        &mut errors,
        positive(keys::GLOBAL_KDS_ZONE_INSIGHT_FLUSH_INTERVAL),
        "zoneInsightFlushInterval must be positive",
    );
    check(
        &mut errors,
        positive(keys::GLOBAL_KDS_EVENT_BASED_WATCHDOG_FLUSH_INTERVAL),
        "eventBasedWatchdog.flushInterval must be positive",
    );
    check(
        &mut errors,
        positive(keys::GLOBAL_KDS_EVENT_BASED_WATCHDOG_FULL_RESYNC_INTERVAL),
        "eventBasedWatchdog.fullResyncInterval must be positive",
    );
    let both = positive(keys::GLOBAL_KDS_ZONE_HEALTH_CHECK_POLL_INTERVAL)
        == positive(keys::GLOBAL_KDS_ZONE_HEALTH_CHECK_TIMEOUT);
    check(&mut errors, both, "set both zoneHealthCheck.timeout and zoneHealthCheck.pollInterval, or neither");
    certificate_pair(tree, TlsSection::ZONES, &mut errors);
    let authentication = tree.get(keys::GLOBAL_KDS_AUTH_TYPE);
    let known = ["zoneToken", "none"].contains(&authentication);
    check(&mut errors, known, format!("auth.type: expected zoneToken or none, got {authentication:?}"));
    errors.extend(public_keys(tree, keys::ZONE_TOKEN_PUBLIC_KEYS));
    errors
}

fn zone(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    let name = tree.get(keys::ZONE_NAME);
    let messages = model::names::dns_1035_label(name);
    if name.is_empty() {
        errors.push("name is required".to_owned());
    } else if !messages.is_empty() {
        errors.push(format!("name {name:?} must be a valid RFC 1035 DNS label: {}", messages.join("; ")));
    }
    let addresses = tree.get(keys::ZONE_GLOBAL_ADDRESS);
    if let Err(error @ failover::AddressListError::MixedSchemes) = addresses.parse::<failover::AddressList>() {
        errors.push(format!("globalAddress: {error}"));
    }
    for address in addresses.split(',').map(str::trim).filter(|_| !addresses.is_empty()) {
        let is_complete = address.parse::<Uri>().is_ok_and(|uri| uri.host().is_some() && uri.port().is_some());
        match address.split_once("://") {
            Some(("grpc" | "grpcs", _)) if is_complete => {}
            Some((scheme, _)) if !["grpc", "grpcs"].contains(&scheme) => {
                errors.push(format!("globalAddress: unsupported scheme {scheme:?}, use grpc or grpcs"));
            }
            _ => errors.push(format!(
                "globalAddress: expected grpcs://host:port, for example grpcs://global.example:5685, got {address:?}"
            )),
        }
    }
    errors
}

fn xds_server(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    let positive = |key: Setting<Duration>| !tree.get(key).is_zero();
    let refresh = positive(keys::XDS_DATAPLANE_CONFIGURATION_REFRESH_INTERVAL);
    check(&mut errors, refresh, "dataplaneConfigurationRefreshInterval must be positive");
    check(
        &mut errors,
        positive(keys::XDS_DATAPLANE_STATUS_FLUSH_INTERVAL),
        "dataplaneStatusFlushInterval must be positive",
    );
    check(
        &mut errors,
        tree.json(keys::XDS_POLICY_MATCHING_CACHE_SIZE.path()).is_u64(),
        "policyMatchingCacheSize must not be negative",
    );
    errors
}

fn bootstrap_server(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    let address = tree.get(keys::BOOTSTRAP_ADMIN_ADDRESS);
    if address.is_empty() {
        errors.push("adminAddress is required".to_owned());
    } else {
        check(&mut errors, address.parse::<IpAddr>().is_ok(), "adminAddress must be an IP address");
    }
    for (key, name) in [
        (keys::BOOTSTRAP_ADMIN_PORT, "adminPort"),
        (keys::BOOTSTRAP_READINESS_PORT, "readinessPort"),
        (keys::BOOTSTRAP_XDS_PORT, "xdsPort"),
    ] {
        check(&mut errors, tree.is_in_range(key), format!("{name} must be from 0 to 65535"));
    }
    check(
        &mut errors,
        !is_zero(tree, keys::BOOTSTRAP_READINESS_PORT),
        "readinessPort must not be 0: probes of sidecars use it",
    );
    let log = tree.get(keys::BOOTSTRAP_ADMIN_ACCESS_LOG_PATH);
    check(&mut errors, !log.is_empty(), "adminAccessLogPath is required");
    check(&mut errors, tree.is_in_range(keys::BOOTSTRAP_XDS_CONNECT_TIMEOUT), "xdsConnectTimeout must not be negative");
    let size = keys::BOOTSTRAP_XDS_GRPC_MAX_RECEIVE_MESSAGE_BYTES;
    check(&mut errors, tree.is_in_range(size) && tree.get(size) > 0, "xdsGrpcMaxReceiveMessageBytes must be positive");
    errors.into_iter().map(|error| format!("params.{error}")).collect()
}

fn monitoring(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    check(&mut errors, tree.is_in_range(keys::MADS_PORT), "port must be from 0 to 65535");
    let versions = tree.get(keys::MADS_API_VERSIONS);
    check(&mut errors, !versions.is_empty(), "apiVersions must contain v1");
    for version in versions.iter().filter(|version| *version != "v1") {
        errors.push(format!("apiVersions: unsupported version {version}, use v1"));
    }
    let interval = tree.get(keys::MADS_ASSIGNMENT_REFRESH_INTERVAL);
    check(&mut errors, !interval.is_zero(), "assignmentRefreshInterval must be positive");
    certificate_pair(tree, TlsSection::MONITORING, &mut errors);
    errors
}

fn store(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    let lease = tree.get(keys::KUBERNETES_LEASE_DURATION);
    let deadline = tree.get(keys::KUBERNETES_RENEW_DEADLINE);
    let in_order = deadline < lease && deadline.as_secs() > 0;
    check(
        &mut errors,
        in_order,
        "runtime.kubernetes.leaderElection.renewDeadline must be at least 1s and shorter than leaseDuration",
    );
    let known = ["postgres", "kubernetes", "memory", "raft"].contains(&tree.get(keys::STORE_TYPE));
    check(&mut errors, known, "type must be postgres, kubernetes, memory or raft");
    let backoff = keys::STORE_UPSERT_CONFLICT_RETRY_BASE_BACKOFF;
    check(&mut errors, tree.is_in_range(backoff), "upsert.conflictRetryBaseBackoff must not be negative");
    let joins = !tree.get(keys::RAFT_JOIN).is_empty();
    let listens = !tree.get(keys::RAFT_LISTEN).is_empty();
    check(&mut errors, listens || !joins, "raft.listen is required when raft.join is set");
    let advertise = tree.get(keys::RAFT_ADVERTISE);
    let is_address = matches!(split_host_port(advertise), Some((host, Some(_))) if !is_unspecified(&host));
    check(
        &mut errors,
        advertise.is_empty() || is_address && advertise.parse::<Uri>().is_ok(),
        "raft.advertise must be a HOST:PORT that other replicas can reach, with an IPv6 address in brackets",
    );
    let has_peers = !tree.get(keys::RAFT_PEERS).is_empty();
    let has_secret = !tree.get(keys::RAFT_SECRET_FILE).is_empty();
    check(&mut errors, listens || !has_peers, "raft.listen is required when raft.peers is set");
    check(&mut errors, has_secret || !has_peers, "raft.secretFile is required when raft.peers is set");
    check(&mut errors, !joins || !has_peers, "set only one of raft.join and raft.peers");
    let heartbeat = tree.get(keys::RAFT_HEARTBEAT);
    let election = tree.get(keys::RAFT_ELECTION_TIMEOUT);
    check(&mut errors, !heartbeat.is_zero(), "raft.heartbeat must be positive");
    check(&mut errors, election >= heartbeat * 3, "raft.electionTimeout must be at least three times raft.heartbeat");
    errors
}

fn api_server(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    for (interface, port, name) in [
        (keys::API_HTTP_INTERFACE, keys::API_HTTP_PORT, "http"),
        (keys::API_HTTPS_INTERFACE, keys::API_HTTPS_PORT, "https"),
    ] {
        check(&mut errors, !tree.get(interface).is_empty(), format!("{name}.interface is required"));
        check(&mut errors, tree.is_in_range(port), format!("{name}.port must be from 0 to 65535"));
    }
    let [certificate, key] = TlsSection::API.paths(tree);
    let both = certificate.is_empty() == key.is_empty();
    check(&mut errors, both, "set both https.tlsCertFile and https.tlsKeyFile, or neither");
    tls_versions(tree, TlsSection::API, &mut errors);
    let root = tree.get(keys::API_ROOT_URL);
    check(
        &mut errors,
        root.is_empty() || root.contains("://"),
        "rootUrl must be a URL with a scheme, such as https://",
    );
    for (key, name) in [
        (keys::API_READ_HEADER_TIMEOUT, "readHeaderTimeout"),
        (keys::API_READ_TIMEOUT, "readTimeout"),
        (keys::API_WRITE_TIMEOUT, "writeTimeout"),
        (keys::API_IDLE_TIMEOUT, "idleTimeout"),
    ] {
        check(&mut errors, tree.is_in_range(key), format!("{name} must not be negative"));
    }
    let authn = tree.get(keys::API_AUTHN_TYPE);
    check(&mut errors, authn == "tokens", format!("authn.type must be tokens, got {authn}"));
    let prefix = "authn.tokens.validator.";
    let found = public_keys(tree, keys::USER_TOKEN_PUBLIC_KEYS);
    errors.extend(found.into_iter().map(|error| format!("{prefix}{error}")));
    errors
}

fn public_keys(tree: &SettingsTree, path: Setting<Structs>) -> Messages {
    let mut errors = Vec::new();
    for (at, entry) in tree.get(path).iter().enumerate() {
        let has = |name: &str| {
            let mut fields = entry.as_object().into_iter().flatten();
            fields.any(|(key, value)| key.eq_ignore_ascii_case(name) && value.as_str().is_some_and(|v| !v.is_empty()))
        };
        let mut add = |text: &str| errors.push(format!("publicKeys[{at}]: {text}"));
        if !has("kid") {
            add("kid is required");
        }
        match (has("key"), has("keyFile")) {
            (false, false) => add("key or keyFile is required"),
            (true, true) => add("set only one of key and keyFile"),
            (true, false) | (false, true) => {}
        }
    }
    errors
}

fn dns_server(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    check(&mut errors, !tree.get(keys::DNS_SERVER_DOMAIN).starts_with('.'), "domain must not start with a dot");
    check(&mut errors, !is_zero(tree, keys::DNS_SERVER_SERVICE_VIP_PORT), "serviceVipPort must not be 0");
    errors
}

fn diagnostics(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    check(&mut errors, tree.is_in_range(keys::DIAGNOSTICS_SERVER_PORT), "serverPort must be from 0 to 65535");
    certificate_pair(tree, TlsSection::DIAGNOSTICS, &mut errors);
    errors
}

fn dp_server(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    check(&mut errors, tree.is_in_range(keys::DP_SERVER_PORT), "port must be from 0 to 65535");
    certificate_pair(tree, TlsSection::PROXIES, &mut errors);
    let kind = tree.get(keys::DP_AUTHN_TYPE);
    let known = ["serviceAccountToken", "dpToken", "none"].contains(&kind);
    check(&mut errors, known, format!("authn.dpProxy.type must be serviceAccountToken, dpToken or none, got {kind:?}"));
    errors.extend(public_keys(tree, keys::DP_TOKEN_PUBLIC_KEYS));
    errors
}

fn inter_cp(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    check(&mut errors, !is_zero(tree, keys::INTER_CP_SERVER_PORT), "server.port must not be 0");
    errors
}

fn ipam(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    let is_net = |text: &str| text.parse::<ipnet::IpNet>().is_ok();
    for (key, name) in [
        (keys::IPAM_MESH_SERVICE_CIDR, "meshService.cidr"),
        (keys::IPAM_MESH_EXTERNAL_SERVICE_CIDR, "meshExternalService.cidr"),
        (keys::IPAM_MESH_MULTI_ZONE_SERVICE_CIDR, "meshMultiZoneService.cidr"),
    ] {
        check(&mut errors, is_net(tree.get(key)), format!("{name} must be a CIDR, such as 241.0.0.0/8"));
    }
    for entry in tree.get(keys::IPAM_KNOWN_INTERNAL_CIDRS) {
        check(&mut errors, is_net(&entry), format!("knownInternalCIDRs: '{entry}' is not a CIDR, such as 10.0.0.0/8"));
    }
    errors
}

fn access(tree: &SettingsTree) -> Messages {
    let mut errors = Vec::new();
    let anonymous = tree.get(keys::ACCESS_ANONYMOUS);
    check(
        &mut errors,
        tree.anonymous_access().is_known(),
        format!("anonymous: expected none, read or write, got {anonymous:?}"),
    );
    match tree.get(keys::ACCESS_TYPE) {
        "static" => {}
        "" => errors.push("type is required: set it to static".to_owned()),
        other => errors.push(format!("type must be static, got {other}")),
    }
    errors
}
