//! Zone egress: terminates the mTLS of the mesh, and connects to external services with their own TLS
//! settings.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::sni::{self, SniError};

use super::super::envoy_builders::{
    choose_lookup_family, cluster_route, match_any_value, prefix_match, route_configuration, tcp_proxy,
    workload_connection_manager, workload_http_options,
};
use super::super::external_tls::{ExternalTls, ExternalTlsError};
use super::super::internal_addresses::InternalAddresses;
use super::super::outbound::{Endpoint, load_assignment};
use super::super::tls::{TlsIdentity, transport_socket};
use super::listener::{ZoneListener, server_name_match};
use crate::envoy::cluster::Cluster;
use crate::envoy::cluster::cluster::{ClusterDiscoveryType, DiscoveryType, TransportSocketMatch};
use crate::envoy::core::address::Address;
use crate::envoy::endpoint::lb_endpoint::HostIdentifier;
use crate::envoy::endpoint::{ClusterLoadAssignment, Endpoint as EnvoyEndpoint};
use crate::envoy::listener::FilterChain;
use crate::envoy::route::RouteMatch;
use crate::envoy::route::route::Action;
use crate::envoy::route::route_action::HostRewriteSpecifier;
use crate::envoy::{BoolValue, seconds, string_struct};
use crate::names::{self, Kri};
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, NetworkFilter, Origin, ResourceSet};

/// The tag by which an endpoint gets the transport socket for its address.
const ADDRESS_TAG: &str = "kuma.io/endpoint-address";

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
    /// The values that routes give the header `Host`. Any other becomes the name of the endpoint.
    pub route_hosts: BTreeSet<String>,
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
    Ok((cluster, Chain { chain, filters: vec![filter(&name, service, traits.internal)] }))
}

fn filter(name: &str, service: &ExternalDestination, internal: &InternalAddresses) -> NetworkFilter {
    if !service.protocol.is_http() {
        return NetworkFilter::TcpProxy(Box::new(tcp_proxy(name, name)));
    }
    // A caller that could choose any host would reach the other sites of a shared server.
    let keeping = (!service.route_hosts.is_empty()).then(|| {
        let headers = vec![match_any_value(":authority", &service.route_hosts)];
        cluster_route(RouteMatch { headers, ..prefix_match("/") }, name)
    });
    let mut rewriting = cluster_route(prefix_match("/"), name);
    if let Some(Action::Route(action)) = &mut rewriting.action {
        action.host_rewrite_specifier = Some(HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true }));
    }
    let routes = route_configuration(name, name, keeping.into_iter().chain([rewriting]).collect());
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
    let discovery = if addresses_only { DiscoveryType::Static } else { DiscoveryType::StrictDns };
    let mut endpoints = service.endpoints.clone();
    let sockets = service.tls.as_ref().map(|tls| assign_sockets(tls, &mut endpoints, system_ca_path)).transpose()?;
    let mut assignment = load_assignment(name, &endpoints);
    if let Some(server_name) = service.tls.as_ref().and_then(|tls| tls.server_name.as_ref()) {
        let unnamed = list_endpoints_mut(&mut assignment).filter(|endpoint| find_host_name(endpoint).is_none());
        unnamed.for_each(|endpoint| endpoint.hostname.clone_from(server_name));
    }
    Ok(Cluster {
        connect_timeout: Some(seconds(5)),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(discovery.into())),
        dns_lookup_family: choose_lookup_family(addresses_only || is_ipv6).into(),
        load_assignment: Some(assignment),
        transport_socket_matches: sockets.unwrap_or_default(),
        name: name.to_owned(),
        ..Default::default()
    })
}

/// One socket for each name that is sent or verified. The last one matches every endpoint, so that none is called in plaintext.
fn assign_sockets(
    tls: &ExternalTls,
    endpoints: &mut [Endpoint],
    system_ca_path: &str,
) -> Result<Vec<TransportSocketMatch>, ExternalTlsError> {
    let build = |address: &str| {
        let transport_socket = Some(transport_socket(&tls.context(address, system_ca_path)?));
        Ok(TransportSocketMatch { name: address.to_owned(), transport_socket, ..Default::default() })
    };
    let of_first = build(endpoints.first().map_or("", |endpoint| &endpoint.address))?;
    let mut sockets = BTreeMap::new();
    for endpoint in endpoints {
        let own = build(&endpoint.address)?;
        if own.transport_socket != of_first.transport_socket {
            endpoint.tags.insert(ADDRESS_TAG.to_owned(), endpoint.address.clone());
            let r#match = Some(string_struct([(ADDRESS_TAG, &*endpoint.address)]));
            sockets.insert(endpoint.address.clone(), TransportSocketMatch { r#match, ..own });
        }
    }
    Ok(sockets.into_values().chain([of_first]).collect())
}

/// The endpoints of a cluster that has them inline.
pub(crate) fn list_endpoints_mut(assignment: &mut ClusterLoadAssignment) -> impl Iterator<Item = &mut EnvoyEndpoint> {
    let all = assignment.endpoints.iter_mut().flat_map(|group| &mut group.lb_endpoints);
    all.filter_map(|it| match it.host_identifier.as_mut()? {
        HostIdentifier::Endpoint(endpoint) => Some(endpoint),
        HostIdentifier::EndpointName(_) => None,
    })
}

/// The `Host` of the requests to an endpoint; `None` if it has only an IP address.
pub(crate) fn find_host_name(endpoint: &EnvoyEndpoint) -> Option<&str> {
    let Address::SocketAddress(socket) = endpoint.address.as_ref()?.address.as_ref()? else { return None };
    [&*endpoint.hostname, &*socket.address].into_iter().find(|it| !it.is_empty() && it.parse::<IpAddr>().is_err())
}
