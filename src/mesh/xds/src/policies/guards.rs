//! Protects a proxy from callers and servers. It follows the policies, so that patches find Kuma's filters.

pub(crate) mod direct_access;
pub(crate) mod health_checks;
pub(crate) mod other_zones;
pub(crate) mod out_of_scope;
pub(crate) mod tls_sessions;

use envoy_types::pb::envoy::extensions::common::matching::v3::ExtensionWithMatcher;
use envoy_types::pb::envoy::extensions::filters::network::connection_limit::v3::ConnectionLimit;
use envoy_types::pb::google::protobuf::UInt64Value;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;

use super::mesh_circuit_breaker::lift_limits;
use crate::envoy::cluster::Cluster;
use crate::envoy::cluster::circuit_breakers::Thresholds;
use crate::envoy::core::TrafficDirection;
use crate::envoy::core::address::Address;
use crate::envoy::core::socket_option::SocketState;
use crate::envoy::hcm::http_filter::ConfigType;
use crate::envoy::matcher::{HttpResponseHeaderMatchInput, HttpResponseTrailerMatchInput};
use crate::envoy::tcp_proxy::UpstreamConnectMode;
use crate::envoy::{UInt32Value, pack, seconds};
use crate::generators::envoy_builders::predicate::{
    all_of, any_of, extension, not, regex_pattern, single, skip_filter_if,
};
use crate::generators::envoy_builders::protected_headers::ProtectedHeaders;
use crate::generators::envoy_builders::{GRPC_STATS, UPGRADES, name_extension, tcp_option};
use crate::generators::inbound::{CALLER_ADDRESS_HEADER, CALLER_IDENTITY_HEADER};
use crate::generators::tls::MESH_ALPN;
use crate::resource_set::{Chain, ListenerResource, NetworkFilter, Origin, ResourceSet};

const COUNTED_STATUS: &str = "[0-9]{1,3}";
/// Matches every header that is present, also one that is not UTF-8.
const ANY_BYTES: &str = r"\C+";

const HANDSHAKE_TIMEOUT_S: i64 = 10;
/// What a client may send while the workload is being connected to. Then it has to wait.
const EARLY_DATA_BYTES: u32 = 16 << 10;
/// How long a connection for readiness or metrics may be idle, and how many Envoy opens to ask for readiness.
const OPEN_IDLE_TIMEOUT_S: i64 = 75;
const OPEN_CONNECTIONS_MAX: u32 = 32;
/// How many clients each filter chain of these ports has, and how long their headers are. Each needs about 50 KiB.
const OPEN_CLIENTS_MAX: u64 = 1024;
const OPEN_HEADERS_KIB: u32 = 16;
const CONNECTION_LIMIT: &str = "envoy.filters.network.connection_limit";
/// Answers with metrics are long. A client that does not read its answer keeps a connection to kuma-dp, and its buffers.
const METRICS_CONNECTIONS_MAX: u32 = 256;
const METRICS_BUFFER_BYTES: u32 = 32 << 10;
/// The number in Linux, from `netinet/tcp.h`.
const TCP_DEFER_ACCEPT: i64 = 9;

/// Everybody can ask for readiness and metrics. Envoy would keep each connection for an hour, and open as many to kuma-dp.
pub(crate) fn limit_open_ports(set: &mut ResourceSet) {
    let is_open = |origin| matches!(origin, Origin::Admin | Origin::Prometheus);
    for hcm in set.listeners.values_mut().filter(|open| is_open(open.origin)).flat_map(ListenerResource::hcms_mut) {
        hcm.max_request_headers_kb.get_or_insert(UInt32Value { value: OPEN_HEADERS_KIB });
        hcm.request_headers_timeout.get_or_insert(seconds(HANDSHAKE_TIMEOUT_S));
        hcm.common_http_protocol_options
            .get_or_insert_default()
            .idle_timeout
            .get_or_insert(seconds(OPEN_IDLE_TIMEOUT_S));
    }
    for chain in set.listeners.values_mut().filter(|open| is_open(open.origin)).flat_map(|open| &mut open.chains) {
        if chain.terminates_tls() {
            chain.chain.transport_socket_connect_timeout.get_or_insert(seconds(HANDSHAKE_TIMEOUT_S));
        }
        limit_connections(chain, "system_open_ports", OPEN_CLIENTS_MAX);
    }
    for resource in set.clusters.values_mut().filter(|cluster| is_open(cluster.origin)) {
        let mut most = OPEN_CONNECTIONS_MAX;
        if resource.origin == Origin::Prometheus {
            most = METRICS_CONNECTIONS_MAX;
            resource
                .cluster
                .per_connection_buffer_limit_bytes
                .get_or_insert(UInt32Value { value: METRICS_BUFFER_BYTES });
        }
        for Thresholds { max_connections, .. } in thresholds(&mut resource.cluster) {
            max_connections.get_or_insert(UInt32Value { value: most });
        }
    }
}

/// Closes further connections of a filter chain, unless a patch has given it a limit.
pub(crate) fn limit_connections(chain: &mut Chain, stat_prefix: &str, most: u64) {
    if !matches!(chain.filters.first(), Some(NetworkFilter::Other(first)) if first.name == CONNECTION_LIMIT) {
        let max_connections = Some(UInt64Value { value: most });
        let limit = ConnectionLimit { stat_prefix: stat_prefix.to_owned(), max_connections, ..Default::default() };
        chain.filters.insert(0, NetworkFilter::other(CONNECTION_LIMIT, pack(&limit)));
    }
}

/// Envoy would accept all waiting connections before it serves any. During a flood it would then notice too late that its memory
/// is short.
pub(crate) fn pace_accepts(set: &mut ResourceSet) {
    const ACCEPTS_AT_ONCE: u32 = 16;
    for ListenerResource { origin, listener, .. } in set.listeners.values_mut() {
        if listener.traffic_direction() == TrafficDirection::Inbound && *origin != Origin::ProxyTemplateModifications {
            listener.max_connections_to_accept_per_socket_event.get_or_insert(UInt32Value { value: ACCEPTS_AT_ONCE });
        }
    }
}

/// Adds the filter for protected headers to the inbounds, and to the listeners of patches that name their callers.
pub(crate) fn remove_forged_identities(has_old_envoy: bool, set: &mut ResourceSet) {
    for listener in set.listeners.values_mut() {
        let is_inbound = listener.origin == Origin::Inbound;
        for hcm in listener.hcms_mut().filter(|hcm| is_inbound || hcm.set_current_client_cert_details.is_some()) {
            let protected = ProtectedHeaders::new(has_old_envoy)
                .with_other_spellings(CALLER_IDENTITY_HEADER)
                .with_names([CALLER_ADDRESS_HEADER]);
            hcm.http_filters.insert(0, protected.build_filter());
        }
    }
}

/// Only kuma-dp uses Envoy's sockets in its work directory. They would get the mode that the umask leaves.
pub(crate) fn keep_sockets_private(set: &mut ResourceSet) {
    for listener in set.listeners.values_mut().filter(|listener| listener.origin != Origin::ProxyTemplateModifications)
    {
        if let Some(Address::Pipe(pipe)) = listener.listener.address.as_mut().and_then(|at| at.address.as_mut()) {
            pipe.mode = 0o600;
        }
    }
}

/// Envoy would connect to a TCP workload for every anonymous client, and wait for his TLS handshake without end.
pub(crate) fn wait_for_handshakes(set: &mut ResourceSet) {
    let listeners = set.listeners.values_mut().filter(|listener| {
        matches!(listener.origin, Origin::Inbound | Origin::Egress | Origin::Transparent | Origin::Gateway)
    });
    for chain in listeners.flat_map(|listener| &mut listener.chains).filter(|chain| chain.terminates_tls()) {
        chain.chain.transport_socket_connect_timeout.get_or_insert(seconds(HANDSHAKE_TIMEOUT_S));
        if let Some(proxy) = chain.tcp_proxy_mut().filter(|proxy| proxy.max_early_data_bytes.is_none()) {
            proxy.set_upstream_connect_mode(UpstreamConnectMode::OnDownstreamTlsHandshake);
            proxy.max_early_data_bytes = Some(UInt32Value { value: EARLY_DATA_BYTES });
        }
    }
}

/// A zone ingress cannot authenticate. So it passes on only TLS that even a permissive inbound terminates, and has no low
/// limit that anonymous clients could use up.
pub(crate) fn protect_ingress(set: &mut ResourceSet) {
    let listeners = set.listeners.values_mut().filter(|listener| listener.origin == Origin::Ingress);
    let matches =
        listeners.flat_map(|listener| &mut listener.chains).flat_map(|chain| &mut chain.chain.filter_chain_match);
    for matched in matches.filter(|matched| matched.application_protocols.is_empty()) {
        matched.application_protocols.push(MESH_ALPN.to_owned());
    }
    set.clusters_of_mut(Origin::Ingress).for_each(|resource| lift_limits(&mut resource.cluster));
}

/// A proxy can name an address that leads back to a zone ingress, which then connects to itself until its limit of
/// connections is reached. If the refused connection has unread data, it is reset, and the reset ends all others of the loop.
/// Otherwise they would stay half closed. So the kernel hands over connections only with their first data.
pub(crate) fn end_ingress_loops(set: &mut ResourceSet) {
    for ingress in set.listeners.values_mut().filter(|listener| listener.origin == Origin::Ingress) {
        let option = tcp_option("TCP_DEFER_ACCEPT", TCP_DEFER_ACCEPT, HANDSHAKE_TIMEOUT_S, SocketState::StateListening);
        ingress.listener.socket_options.push(option);
    }
}

/// The limits of a cluster: at least one set.
fn thresholds(cluster: &mut Cluster) -> &mut [Thresholds] {
    let thresholds = &mut cluster.circuit_breakers.get_or_insert_default().thresholds;
    thresholds.resize_with(thresholds.len().max(1), Thresholds::default);
    thresholds
}

/// Envoy keeps a counter for each `grpc-status` that a server sends, and never frees it. So odd ones are not counted.
pub(crate) fn limit_grpc_statistics(set: &mut ResourceSet) {
    let outbounds = set.listeners.values_mut().filter(|listener| listener.origin == Origin::Outbound);
    for filter in outbounds.flat_map(ListenerResource::hcms_mut).flat_map(|hcm| &mut hcm.http_filters) {
        if let (GRPC_STATS, Some(ConfigType::TypedConfig(config))) = (&*filter.name, &mut filter.config_type) {
            let inner = name_extension(GRPC_STATS, config.clone());
            let extension_config = Some(inner);
            let xds_matcher = skip_odd_status();
            *config = pack(&ExtensionWithMatcher { extension_config, xds_matcher, ..Default::default() });
        }
    }
}

fn skip_odd_status() -> Option<Matcher> {
    let name = || "grpc-status".to_owned();
    let inputs = [
        extension("header", &HttpResponseHeaderMatchInput { header_name: name() }),
        extension("trailer", &HttpResponseTrailerMatchInput { header_name: name() }),
    ];
    let is_odd = |input: envoy_types::pb::xds::core::v3::TypedExtensionConfig| {
        let matches = |regex| single(input.clone(), regex_pattern(regex));
        all_of(vec![matches(ANY_BYTES), not(matches(COUNTED_STATUS))])
    };
    any_of(inputs.map(is_odd).into()).map(skip_filter_if)
}

/// Of our upgrades, leaves only WebSocket: see [`crate::bootstrap::ProxyMetadata::has_old_envoy`].
pub(crate) fn remove_generic_upgrades(set: &mut ResourceSet) {
    let [_websocket, generic @ ..] = UPGRADES;
    for hcm in set.listeners.values_mut().flat_map(ListenerResource::hcms_mut) {
        hcm.upgrade_configs.retain(|upgrade| !generic.contains(&upgrade.upgrade_type.as_str()));
    }
}
