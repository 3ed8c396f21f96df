//! Plain words for the resources and fields of Envoy.

use api_types::FieldChange;
use model::Kri;
use xds::{ResourceType, names};

/// Begins the entries of the locality plan among those of endpoints.
pub(super) const ZONE_PREFIX: &str = "zone ";

/// Settings whose values say nothing to a reader, by a part of their path.
const WITHOUT_VALUES: &[(&str, &str)] = &[
    ("[audiences]", "token checks"),
    ("rbac", "permissions"),
    ("httpFilters.matcher", "permissions"),
    ("httpFilters.shadowMatcher", "permissions"),
    ("jwt_authn", "token checks"),
    ("directResponse.body", "content"),
];

/// The other settings. The first that a path contains names it, together with the rest of the path.
const SETTINGS: &[(&str, &str)] = &[
    ("retryPolicy.numRetries", "number of retries"),
    ("retryPolicy", "retries"),
    ("maxConnectAttempts", "connection attempts"),
    ("connectTimeout", "connection timeout"),
    ("route.timeout", "request timeout"),
    ("route.idleTimeout", "stream idle timeout of a route"),
    ("streamIdleTimeout", "stream idle timeout"),
    ("requestHeadersTimeout", "request headers timeout"),
    ("idleTimeout", "idle timeout"),
    ("maxStreamDuration", "maximum stream duration"),
    ("maxConnectionDuration", "maximum connection duration"),
    ("circuitBreakers.thresholds", "circuit breaker"),
    ("circuitBreakers", "circuit breaker"),
    ("outlierDetection", "outlier detection"),
    ("healthChecks", "health check"),
    ("lbPolicy", "load balancing"),
    ("hashPolicy", "hash for load balancing"),
    ("local_ratelimit", "rate limit"),
    ("[fault", "fault injection"),
    ("[kri_mfi_", "fault injection"),
    ("accessLog", "access log"),
    ("tracing", "tracing"),
    ("matchTypedSubjectAltNames", "accepted identities"),
    ("tlsParams", "TLS"),
    ("transportSocketConnectTimeout", "TLS handshake timeout"),
    ("tlsCertificateSdsSecretConfigs.name", "certificate"),
    ("socketAddress.address", "address"),
    ("socketAddress.portValue", "port"),
    ("transportSocketMatches", "TLS setting for individual endpoints"),
    ("transportSocket", "TLS"),
    ("tls_inspector", "TLS detection"),
    ("weightedClusters", "traffic split"),
    ("route.cluster", "backend of a route"),
    ("routes", "route"),
    ("io.kuma.tags", "tag"),
    ("[http_connection_manager", "HTTP"),
    ("[tcp_proxy", "TCP"),
    ("filterChains", "filter chain"),
];

/// The name of the setting that a field belongs to, and the change as it is shown.
pub(super) fn setting(ty: ResourceType, mut change: FieldChange) -> (String, FieldChange) {
    let path = &change.field;
    if ty == ResourceType::Endpoint {
        return (if path.starts_with(ZONE_PREFIX) { path.clone() } else { format!("endpoint {path}") }, change);
    }
    // Without positions, the same change in several routes is one difference.
    let is_position = |part: &&str| part.starts_with(|c: char| c.is_ascii_digit());
    let parts = path.split('[').map(|part| {
        Some(part)
            .filter(is_position)
            .and_then(|it| it.split_once(']'))
            .map_or_else(|| format!("[{part}"), |(_, rest)| rest.to_owned())
    });
    change.field = parts.collect::<String>().split_off(1);
    let path = &change.field;
    if let Some((_, name)) = WITHOUT_VALUES.iter().find(|(part, _)| path.contains(part)) {
        return (format!("{name} changed"), FieldChange::default());
    }
    // A TCP inbound repeats its permissions as patterns for the TLS handshake.
    if ty == ResourceType::Listener && path.contains("matchTypedSubjectAltNames") {
        return ("accepted identities changed".to_owned(), FieldChange::default());
    }
    let known = SETTINGS.iter().find_map(|(part, name)| Some((*name, path.split_once(part)?.1)));
    let name = match known.map(|(name, rest)| (name, rest.split_once('.'))) {
        Some((name, Some((_, rest)))) => format!("{name} ({})", rest.replace("typedConfig.", "")),
        Some((name, None)) => name.to_owned(),
        None => format!("{} ({path})", noun(ty)),
    };
    (name, change)
}

/// Whether it only adds or removes a field that every rate limit has.
pub(super) fn is_boilerplate(change: &FieldChange) -> bool {
    let constant = ["@type", "filterEnabled", "filterEnforced", "rateLimitedAsResourceExhausted", "statPrefix"];
    let is_constant = change.field.ends_with("httpFilters[local_ratelimit]")
        || change.field.contains("local_ratelimit") && constant.iter().any(|name| change.field.ends_with(name));
    is_constant && (change.before.is_none() || change.after.is_none())
}

/// What a whole resource is called.
pub(super) fn noun(ty: ResourceType) -> &'static str {
    match ty {
        ResourceType::Cluster => "cluster",
        ResourceType::Endpoint => "endpoints",
        ResourceType::Listener => "listener",
        ResourceType::Route => "routes",
        ResourceType::Runtime => "allowed callers",
        ResourceType::Secret => "trusted CAs",
        ResourceType::ExtensionConfig => "addresses and identities of Pods",
    }
}

/// The traffic that a resource is for, or else its name.
pub(super) fn subject(resource: &str) -> String {
    if let Some(port) = names::parse_gateway_port(resource) {
        return format!("the gateway on port {port}");
    }
    if let Some(kri) = Kri::parse(names::port_of_cluster(resource)) {
        return format!("calls to {}", service(&kri));
    }
    let ports = [
        (names::inbound(""), "incoming calls"),
        (names::zone_ingress(""), "the zone ingress"),
        (names::zone_egress(""), "the zone egress"),
    ];
    let of_port =
        ports.iter().find_map(|(prefix, what)| Some(format!("{what} on port {}", resource.strip_prefix(prefix)?)));
    let is = |name: fn(u8) -> String| [4, 6].into_iter().any(|version| name(version) == resource);
    let other = match resource {
        names::ENVOY_ADMIN => "the admin API",
        names::TRUST_BUNDLE => "mTLS",
        names::DYNAMIC_CONFIG => "the DNS names and telemetry settings of kuma-dp",
        names::POD_ADDRESSES => "calls to addresses of instances",
        _ if is(names::passthrough_outbound) => {
            "calls to addresses outside the mesh, and first calls without a DNS lookup"
        }
        _ if is(names::passthrough_inbound) => "incoming calls on other ports",
        _ => resource,
    };
    of_port.unwrap_or_else(|| other.to_owned())
}

/// `NAME.NAMESPACE:PORT@ZONE`, without the parts that are empty, and without the zone `default`.
pub(super) fn service(kri: &Kri) -> String {
    let zone = if &*kri.zone == "default" { "" } else { &kri.zone };
    let parts = [("", &*kri.name), (".", &kri.namespace), (":", &kri.section), ("@", zone)];
    parts.into_iter().filter(|(_, part)| !part.is_empty()).flat_map(<[&str; 2]>::from).collect()
}
