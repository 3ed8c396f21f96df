//! Carries connections to the addresses of instances in mTLS, whatever their protocol is.

use envoy_types::pb::envoy::extensions::filters::network::set_filter_state::v3::Config;
use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::FilterStateInput;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{OnMatch, on_match};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;

use super::{chain_matcher, table};
use crate::envoy::listener::{FilterChain, FilterChainMatch};
use crate::envoy::tcp_proxy::TcpProxy;
use crate::envoy::tls::TlsParameters;
use crate::envoy::{UInt32Value, pack, seconds};
use crate::generators::envoy_builders::predicate::{all_of, choose_chain, extension, is_to_port, not, single};
use crate::generators::envoy_builders::{
    filter_state_value, original_dst, original_dst_cluster, tcp_proxy, tls_inspector,
};
use crate::generators::tls::{TlsIdentity, transport_socket};
use crate::names::{POD_ADDRESSES, passthrough_inbound, passthrough_outbound};
use crate::policies::mesh_circuit_breaker::lift_limits;
use crate::resource_set::{Chain, ClusterResource, NetworkFilter, Origin, ResourceSet};

/// The SNI of these connections. It tells them from calls to services, whose protocol the caller may have changed.
const SERVER_NAME: &str = "pod-address.kuma.io";
/// The key in the filter state for the SANs that Envoy requires of a server.
const REQUIRED_SANS: &str = "envoy.network.upstream_subject_alt_names";
/// A permissive port takes a late handshake for a client without a sidecar. After the last attempt the connection is closed.
const CONNECT_ATTEMPTS: u32 = 3;

/// The cluster for all instances.
pub(crate) fn cluster(identity: &TlsIdentity, params: Option<&TlsParameters>) -> ClusterResource {
    let mut cluster = original_dst_cluster(POD_ADDRESSES);
    cluster.transport_socket = Some(transport_socket(&identity.upstream_to_any(SERVER_NAME, params.cloned())));
    lift_limits(&mut cluster);
    ClusterResource::new(Origin::Transparent, cluster)
}

/// Makes the outbound passthrough on `own_port` send connections to that cluster if the table has their address. All others
/// keep their filter chains, so this comes after everything that edits them.
///
/// # Errors
/// If a patch has added a condition that cannot be converted. The listener is then unchanged.
pub(crate) fn divert(
    ip_version: u8,
    own_port: u16,
    set: &mut ResourceSet,
) -> Result<(), chain_matcher::OtherCondition> {
    let Some(passthrough) = set.listeners.get_mut(&passthrough_outbound(ip_version)) else { return Ok(()) };
    let others = match passthrough.listener.filter_chain_matcher.take() {
        Some(matcher) => matcher,
        None => chain_matcher::convert(&mut passthrough.chains)?,
    };
    let input = extension("pod", &FilterStateInput { key: table::RESULT.to_owned(), ..Default::default() });
    let is_pod = all_of(vec![
        single(input.clone(), MatchPattern::Prefix("spiffe://".to_owned())),
        not(single(input, MatchPattern::Suffix(table::EXCLUDED.to_owned()))),
        // The passthrough of that Pod would connect to itself.
        not(is_to_port(own_port.into())),
    ]);
    let others = OnMatch { on_match: Some(on_match::OnMatch::Matcher(Box::new(others))), ..Default::default() };
    let matcher = passthrough.listener.filter_chain_matcher.insert(choose_chain([(is_pod, POD_ADDRESSES)]));
    matcher.on_no_match = Some(Box::new(others));

    let filters = &mut passthrough.listener.listener_filters;
    if !filters.contains(&original_dst()) {
        filters.insert(0, original_dst());
    }
    // Before the inspectors: Envoy skips the remaining filters when one times out.
    filters.splice(1..1, table::filters());

    let of_tcp = passthrough.tcp_proxies_mut().next().map(|proxy| proxy.access_log.clone());
    let access_log = of_tcp.or_else(|| Some(passthrough.hcms_mut().next()?.access_log.clone())).unwrap_or_default();
    let max_connect_attempts = Some(UInt32Value { value: CONNECT_ATTEMPTS });
    let idle_timeout = Some(seconds(0));
    let proxy = TcpProxy { access_log, max_connect_attempts, idle_timeout, ..tcp_proxy(POD_ADDRESSES, POD_ADDRESSES) };
    passthrough.chains.push(Chain {
        chain: FilterChain { name: POD_ADDRESSES.to_owned(), ..Default::default() },
        filters: vec![require_identity(), NetworkFilter::TcpProxy(Box::new(proxy))],
    });
    Ok(())
}

fn require_identity() -> NetworkFilter {
    let sans = filter_state_value(REQUIRED_SANS, "", &format!("%FILTER_STATE({}:PLAIN)%", table::RESULT));
    let config = Config { on_new_connection: vec![sans], ..Default::default() };
    NetworkFilter::other("envoy.filters.network.set_filter_state", pack(&config))
}

/// The filter chain that accepts these connections from every trusted workload, and passes them on to their port.
pub(crate) fn server_chain(ip_version: u8, identity: &TlsIdentity, params: Option<&TlsParameters>) -> Chain {
    let name = passthrough_inbound(ip_version);
    let server_names = vec![SERVER_NAME.to_owned()];
    let chain = FilterChain {
        filter_chain_match: Some(FilterChainMatch { server_names, ..Default::default() }),
        transport_socket: Some(transport_socket(&identity.downstream([], params.cloned()))),
        ..Default::default()
    };
    Chain { chain, filters: vec![NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, &name)))] }
}

/// Lets a Prometheus with a sidecar read the metrics of this proxy: its connection returns to the listener without the mTLS.
pub(crate) fn serve_metrics(server_chain: &Chain, set: &mut ResourceSet) {
    for metrics in set.listeners.values_mut().filter(|listener| listener.origin == Origin::Prometheus) {
        // `ProvidedTLS` has Kuma's chain that reads TLS as plain text. It is unused only without an inspector.
        let matches_tls = |matched: &FilterChainMatch| matched.transport_protocol == "tls";
        metrics.chains.retain(|it| it.terminates_tls() || !it.chain.filter_chain_match.iter().any(matches_tls));
        metrics.chains.push(server_chain.clone());
        metrics.listener.listener_filters.push(tls_inspector());
    }
}
