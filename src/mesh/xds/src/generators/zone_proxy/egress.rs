//! Zone egress: terminates the mTLS of the mesh, and connects to external services with their own TLS
//! settings.

use std::net::IpAddr;

use model::sni::{self, SniError};

use super::super::envoy_builders::{
    cluster_route, prefix_match, route_configuration, tcp_proxy, workload_connection_manager, workload_http_options,
};
use super::super::external_tls::{ExternalTls, ExternalTlsError};
use super::super::internal_addresses::InternalAddresses;
use super::super::outbound::{Endpoint, load_assignment};
use super::super::tls::{TlsIdentity, transport_socket};
use super::listener::{ZoneListener, server_name_match};
use crate::envoy::cluster::Cluster;
use crate::envoy::cluster::cluster::{ClusterDiscoveryType, DiscoveryType, DnsLookupFamily, TransportSocketMatch};
use crate::envoy::listener::FilterChain;
use crate::envoy::route::route::Action;
use crate::envoy::route::route_action::HostRewriteSpecifier;
use crate::envoy::{BoolValue, seconds};
use crate::names::{self, Kri};
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, NetworkFilter, Origin, ResourceSet};

/// An external service.
#[derive(Clone, Debug)]
pub struct ExternalDestination {
    /// Its identifier. The section is its port.
    pub kri: Kri,
    pub protocol: Protocol,
    /// Its endpoints, in their original order.
    pub endpoints: Vec<Endpoint>,
    /// Its TLS settings; `None` for plaintext.
    pub tls: Option<ExternalTls>,
}

/// What all external services on a zone egress have in common.
#[derive(Clone, Copy, Debug)]
pub struct EgressTraits<'a> {
    /// The identity of the zone egress. Clients verify it.
    pub identity: &'a TlsIdentity,
    /// Source addresses that count as internal.
    pub internal: &'a InternalAddresses,
    /// Whether the address of the zone egress is an IPv6 address.
    pub ipv6: bool,
    /// CAs of the proxy's system; empty when unknown.
    pub system_ca_path: &'a str,
}

/// Why a zone egress does not offer an external service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EgressError {
    /// It has no valid server name.
    #[error(transparent)]
    Sni(#[from] SniError),
    /// Its TLS settings cannot be fulfilled.
    #[error(transparent)]
    Tls(#[from] ExternalTlsError),
}

/// A service that is not offered, and the reason.
pub type OmittedService = (Kri, EgressError);

/// The listener of a zone egress, with a cluster and a filter chain for each service that has endpoints,
/// and the services that are not offered. There is no listener without services.
pub fn generate(
    listener: &ZoneListener,
    traits: &EgressTraits<'_>,
    services: &[ExternalDestination],
) -> (ResourceSet, Vec<OmittedService>) {
    let mut set = ResourceSet::new();
    let mut refused = Vec::new();
    let mut chains = Vec::new();
    for service in services.iter().filter(|service| !service.endpoints.is_empty()) {
        match parts(service, traits) {
            Ok((cluster, chain)) => {
                set.add_cluster(cluster);
                chains.push(chain);
            }
            Err(error) => refused.push((service.kri.clone(), error)),
        }
    }
    if !chains.is_empty() {
        let name = names::zone_egress(&listener.section);
        set.add_listener(listener.resource(Origin::Egress, name, chains));
    }
    (set, refused)
}

fn parts(service: &ExternalDestination, traits: &EgressTraits<'_>) -> Result<(ClusterResource, Chain), EgressError> {
    let server_name = sni::server_name(&service.kri)?;
    let name = service.kri.to_string();
    let cluster = ClusterResource {
        origin: Origin::Egress,
        destination: Some(service.kri.clone()),
        protocol: service.protocol,
        cluster: build_external_cluster(&name, service, traits.ipv6, traits.system_ca_path)?,
        http_options: workload_http_options(service.protocol),
    };
    let chain = FilterChain {
        name: name.clone(),
        filter_chain_match: Some(server_name_match(&server_name)),
        transport_socket: Some(transport_socket(&traits.identity.downstream([], None))),
        ..Default::default()
    };
    Ok((cluster, Chain { chain, filters: vec![filter(&name, service.protocol, traits.internal)] }))
}

fn filter(name: &str, protocol: Protocol, internal: &InternalAddresses) -> NetworkFilter {
    if !protocol.is_http() {
        return NetworkFilter::TcpProxy(Box::new(tcp_proxy(name, name)));
    }
    let mut route = cluster_route(prefix_match("/"), name);
    if let Some(Action::Route(action)) = &mut route.action {
        action.host_rewrite_specifier = Some(HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true }));
    }
    let routes = route_configuration(name, name, vec![route]);
    NetworkFilter::Hcm(Box::new(workload_connection_manager(name, internal, routes)))
}

/// The cluster that connects to the servers of an external service, from a proxy whose own address is in this family.
pub(crate) fn build_external_cluster(
    name: &str,
    service: &ExternalDestination,
    is_ipv6: bool,
    system_ca_path: &str,
) -> Result<Cluster, ExternalTlsError> {
    let addresses_only = service.endpoints.iter().all(|endpoint| endpoint.address.parse::<IpAddr>().is_ok());
    let first = service.endpoints.first().map_or("", |endpoint| endpoint.address.as_str());
    let tls = service.tls.as_ref().map(|tls| tls.context(first, system_ca_path)).transpose()?;
    let discovery = if addresses_only { DiscoveryType::Static } else { DiscoveryType::StrictDns };
    let family = match (addresses_only, is_ipv6) {
        (true, _) | (false, true) => DnsLookupFamily::Auto,
        (false, false) => DnsLookupFamily::V4Only,
    };
    Ok(Cluster {
        connect_timeout: Some(seconds(5)),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(discovery.into())),
        dns_lookup_family: family.into(),
        load_assignment: Some(load_assignment(name, &service.endpoints)),
        transport_socket_matches: tls
            .map(|context| TransportSocketMatch {
                name: first.to_owned(),
                transport_socket: Some(transport_socket(&context)),
                ..Default::default()
            })
            .into_iter()
            .collect(),
        name: name.to_owned(),
        ..Default::default()
    })
}
