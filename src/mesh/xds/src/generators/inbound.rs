//! Inbounds of a proxy: a listener and a cluster for each.

use std::net::IpAddr;

use model::Labels;
use model::address::is_ipv6;

use super::envoy_builders::{
    add_grpc_stats, bind_to_passthrough_source, cluster_route, header_option, name_metadata, prefix_match,
    route_configuration, static_cluster, tags_metadata, tcp_proxy, workload_connection_manager, workload_http_options,
};
use super::internal_addresses::InternalAddresses;
use super::transparent_proxy::NO_SERVICE_PORT;
use crate::envoy::cluster::Cluster;
use crate::envoy::core::header_value_option::HeaderAppendAction;
use crate::envoy::core::{Metadata, TrafficDirection};
use crate::envoy::hcm::http_connection_manager::{ForwardClientCertDetails, SetCurrentClientCertDetails};
use crate::envoy::listener::Listener;
use crate::envoy::route::RouteConfiguration;
use crate::envoy::tcp_proxy::TcpProxy;
use crate::envoy::{BoolValue, seconds, socket_address};
use crate::names;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, ListenerResource, NetworkFilter, Origin, ResourceSet};

/// Default idle timeout of connections in seconds. MeshTimeout overrides it.
const IDLE_TIMEOUT_S: i64 = 7200;
/// Default idle timeout of streams in seconds. MeshTimeout overrides it.
const STREAM_IDLE_TIMEOUT_S: i64 = 3600;
/// Connect timeout to the workload, in seconds.
const CONNECT_TIMEOUT_S: i64 = 10;
/// Internal header with the tags of the caller. It is removed before the workload.
const KUMA_TAGS_HEADER: &str = "x-kuma-tags";
/// Envoy puts the SPIFFE ID of the caller into this header.
pub(crate) const CALLER_IDENTITY_HEADER: &str = "x-forwarded-client-cert";
/// The header with the address that the proxy of the server has seen.
pub(crate) const CALLER_ADDRESS_HEADER: &str = "x-kuma-caller-address";
/// The headers with the address of the caller. An `x-forwarded-for` of the caller stays, because applications count its entries.
const CALLER_HEADERS: [(&str, HeaderAppendAction); 2] = [
    ("x-forwarded-for", HeaderAppendAction::AddIfAbsent),
    (CALLER_ADDRESS_HEADER, HeaderAppendAction::OverwriteIfExistsOrAdd),
];
const CALLER_ADDRESS: &str = "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InboundListener {
    /// Its name, or its port as text.
    pub section: String,
    /// Address on which the proxy listens.
    pub address: String,
    /// Port on which the proxy listens.
    pub port: u16,
    /// Address on which the workload listens.
    pub workload_address: String,
    /// Port on which the workload listens.
    pub workload_port: u16,
    pub protocol: Protocol,
}

impl InboundListener {
    /// Whether connections to the workload come from the passthrough source, `127.0.0.6` or `::6`. Linux would choose
    /// `127.0.0.1` for a workload on loopback, which applications trust. A machine has `::6` only with a transparent proxy.
    pub(crate) fn binds_source(&self, transparent: bool) -> bool {
        match self.workload_address.parse() {
            Ok(IpAddr::V4(ip)) => transparent || ip.is_loopback(),
            Ok(IpAddr::V6(ip)) => transparent && !ip.is_loopback(),
            Err(_) => transparent,
        }
    }
}

/// What all inbounds of a proxy have in common.
#[derive(Clone, Copy, Debug)]
pub struct InboundTraits<'a> {
    /// Labels of the Dataplane; they become tags of the listeners.
    pub labels: &'a Labels,
    /// Whether the proxy uses a transparent proxy.
    pub transparent: bool,
    /// Source addresses that count as internal.
    pub internal: &'a InternalAddresses,
}

/// Listeners and clusters of all inbounds. If two inbounds have the same section, the later one wins.
pub fn generate(inbounds: &[InboundListener], traits: &InboundTraits<'_>) -> ResourceSet {
    let mut set = ResourceSet::new();
    for inbound in inbounds.iter().filter(|inbound| inbound.port != NO_SERVICE_PORT) {
        set.add_cluster(cluster(inbound, traits.transparent));
        set.add_listener(listener(inbound, traits));
    }
    set
}

/// The fields of an inbound listener that differ between proxies.
pub fn own_of_listener(name: &str, inbound: &InboundListener, labels: &model::Labels) -> Listener {
    Listener {
        address: Some(socket_address(&inbound.address, inbound.port)),
        metadata: Some(tags(labels, name)),
        ..Default::default()
    }
}

/// The fields of an inbound cluster that differ between proxies.
pub fn own_of_cluster(name: &str, inbound: &InboundListener) -> Cluster {
    let endpoint = socket_address(&inbound.workload_address, inbound.workload_port);
    let load_assignment = static_cluster(name, CONNECT_TIMEOUT_S, endpoint).load_assignment;
    Cluster { load_assignment, ..Default::default() }
}

/// Removes both kinds of fields from inbounds.
pub fn remove_own_fields(set: &mut ResourceSet) {
    for ListenerResource { listener, .. } in set.listeners.values_mut() {
        (listener.address, listener.metadata) = (None, None);
    }
    set.clusters.values_mut().for_each(|resource| resource.cluster.load_assignment = None);
}

fn tags(labels: &model::Labels, name: &str) -> Metadata {
    if labels.is_empty() { name_metadata(name) } else { tags_metadata(labels) }
}

fn cluster(inbound: &InboundListener, transparent: bool) -> ClusterResource {
    let name = names::inbound(&inbound.section);
    let endpoint = socket_address(&inbound.workload_address, inbound.workload_port);
    let mut cluster = static_cluster(&name, CONNECT_TIMEOUT_S, endpoint);
    if inbound.binds_source(transparent) {
        cluster.upstream_bind_config = Some(bind_to_passthrough_source(is_ipv6(&inbound.workload_address)));
    }
    let mut http_options = workload_http_options(inbound.protocol);
    if let Some(options) = &mut http_options {
        options.common_http_protocol_options.get_or_insert_default().idle_timeout = Some(seconds(IDLE_TIMEOUT_S));
    }
    ClusterResource { origin: Origin::Inbound, destination: None, protocol: inbound.protocol, cluster, http_options }
}

pub(crate) fn listener(inbound: &InboundListener, traits: &InboundTraits<'_>) -> ListenerResource {
    let name = names::inbound(&inbound.section);
    let chain = Chain::from_filters(vec![filter(&name, inbound.protocol, traits.internal)]);
    let message = Listener {
        address: Some(socket_address(&inbound.address, inbound.port)),
        traffic_direction: TrafficDirection::Inbound.into(),
        enable_reuse_port: Some(BoolValue { value: true }),
        bind_to_port: traits.transparent.then_some(BoolValue { value: false }),
        metadata: Some(tags(traits.labels, &name)),
        stat_prefix: name.clone(),
        name,
        ..Default::default()
    };
    ListenerResource::new(Origin::Inbound, inbound.protocol, message, vec![chain])
}

/// Leads connections to the workload of the inbound `name` as they are.
pub fn tcp_filter(name: &str) -> NetworkFilter {
    let proxy = TcpProxy { idle_timeout: Some(seconds(IDLE_TIMEOUT_S)), ..tcp_proxy(name, name) };
    NetworkFilter::TcpProxy(Box::new(proxy))
}

fn filter(name: &str, protocol: Protocol, internal: &InternalAddresses) -> NetworkFilter {
    if !protocol.is_http() {
        return tcp_filter(name);
    }
    let routes = RouteConfiguration {
        request_headers_to_add: CALLER_HEADERS.map(|(name, action)| header_option(name, CALLER_ADDRESS, action)).into(),
        request_headers_to_remove: vec![KUMA_TAGS_HEADER.to_owned()],
        ..route_configuration(name, name, vec![cluster_route(prefix_match("/"), name)])
    };
    let mut hcm = workload_connection_manager(name, internal, routes);
    hcm.forward_client_cert_details = ForwardClientCertDetails::SanitizeSet.into();
    hcm.set_current_client_cert_details = Some(SetCurrentClientCertDetails { uri: true, ..Default::default() });
    hcm.common_http_protocol_options.get_or_insert_default().idle_timeout = Some(seconds(IDLE_TIMEOUT_S));
    hcm.stream_idle_timeout = Some(seconds(STREAM_IDLE_TIMEOUT_S));
    if protocol == Protocol::Grpc {
        add_grpc_stats(&mut hcm);
    }
    NetworkFilter::Hcm(Box::new(hcm))
}
