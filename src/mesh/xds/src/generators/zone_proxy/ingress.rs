//! Zone ingress: forwards TLS connections from other zones to the service in their SNI. It does not
//! decrypt them, so it needs no identity.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::sni;

use super::super::envoy_builders::{eds_cluster, tcp_proxy};
use super::super::outbound::load_assignment;
use super::listener::{ZoneListener, server_name_match};
use crate::envoy::cluster::Cluster;
use crate::envoy::listener::FilterChain;
use crate::envoy::seconds;
use crate::names::{self, Kri};
use crate::resource_set::{Chain, ClusterResource, EndpointsResource, NetworkFilter, Origin, ResourceSet};

/// After this time the ingress tries another instance. It covers only the TCP handshake inside the zone, and must be well below
/// the connect timeout of callers, which runs meanwhile.
const CONNECT_TIMEOUT_S: i64 = 1;

/// The listener of a zone ingress and its clusters; nothing without destinations. If two destinations
/// have the same server name, the first one wins. Destinations without a valid server name are left out.
/// The endpoint sets are empty: they only say which service port each cluster is for.
pub fn generate(listener: &ZoneListener, destinations: &[Kri]) -> ResourceSet {
    let mut set = ResourceSet::new();
    let mut server_names = BTreeSet::new();
    let mut chains = BTreeMap::new();
    for destination in destinations {
        let Ok(server_name) = sni::server_name(destination) else { continue };
        if !server_names.insert(server_name.clone()) {
            continue;
        }
        let name = destination.to_string();
        let cluster = Cluster { connect_timeout: Some(seconds(CONNECT_TIMEOUT_S)), ..eds_cluster(&name) };
        set.add_cluster(ClusterResource::new(Origin::Ingress, cluster));
        set.add_endpoints(EndpointsResource {
            origin: Origin::Ingress,
            destination: Some(destination.clone()),
            endpoints: Arc::new(load_assignment(&name, &[])),
        });
        let chain = Chain {
            chain: FilterChain { filter_chain_match: Some(server_name_match(&server_name)), ..Default::default() },
            filters: vec![NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, &name)))],
        };
        chains.insert(name, chain);
    }
    if !chains.is_empty() {
        let name = names::zone_ingress(&listener.section);
        set.add_listener(listener.resource(Origin::Ingress, name, chains.into_values().collect()));
    }
    set
}
