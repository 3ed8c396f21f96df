//! Listeners, clusters and endpoints for destinations.

mod labels;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Labels;
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::sni::{self, SniError};

pub(crate) use self::labels::EndpointLabels;
use super::envoy_builders::{
    add_grpc_stats, added_header, eds_cluster, endpoint_of, name_metadata, prefix_match, route_configuration,
    tcp_proxy, workload_connection_manager, workload_http_options,
};
use super::internal_addresses::InternalAddresses;
use super::tls::{TlsIdentity, plaintext_match, transport_socket};
use crate::envoy::core::{Locality as EnvoyLocality, TrafficDirection};
use crate::envoy::endpoint::{ClusterLoadAssignment, LbEndpoint, LocalityLbEndpoints};
use crate::envoy::listener::Listener;
use crate::envoy::route::Route;
use crate::envoy::tcp_proxy::{TcpProxy, tcp_proxy as tcp};
use crate::envoy::{BoolValue, UInt32Value, socket_address};
use crate::names::Kri;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, EndpointsResource, ListenerResource, NetworkFilter, Origin};

/// Header with the tags of the caller, for fault injection at the destination.
const KUMA_TAGS_HEADER: &str = "x-kuma-tags";

/// The tag of endpoints without a sidecar. It is not a valid label.
pub const PLAINTEXT_TAG: (&str, &str) = ("kuma:plaintext", "true");

/// A port of a destination, as clients see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestinationPort {
    /// Its identifier. The section is the name of the port, or its number.
    pub kri: Kri,
    pub protocol: Protocol,
    /// SPIFFE IDs of its workloads, or of the zone egresses in front of it; `None` when it does not
    /// accept mTLS.
    pub spiffe_ids: Option<Arc<BTreeSet<String>>>,
    /// Whether it has endpoints without a sidecar. Unready ones count, so that the cluster changes before they get calls.
    pub has_plaintext: bool,
}

impl DestinationPort {
    /// Whether it is outside the mesh.
    pub fn is_external(&self) -> bool {
        self.kri.kind == MESH_EXTERNAL_SERVICE
    }
}

/// Whether a destination can have endpoints outside `zone`.
pub(crate) fn spans_zones(destination: &Kri, zone: &str) -> bool {
    let is_remote = destination.kind == MESH_SERVICE && !destination.zone.is_empty() && *destination.zone != *zone;
    is_remote || destination.kind == MESH_MULTI_ZONE_SERVICE
}

/// The priority of the ingresses of other zones. Endpoints of this zone have 0.
pub(crate) const OTHER_ZONE_PRIORITY: u32 = 1;

/// The location of endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Locality {
    pub zone: String,
    /// A part of the zone; empty for the whole zone.
    pub sub_zone: String,
    /// Priority: 0 is tried first.
    pub priority: u32,
}

/// An endpoint of a destination.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    pub address: String,
    pub port: u16,
    /// Its load balancing weight.
    pub weight: u32,
    /// Its tags, for load balancing.
    pub tags: Labels,
    /// Its location, if known.
    pub locality: Option<Locality>,
    /// Whether it is believed not to work, so that callers try it after all others.
    pub is_last_resort: bool,
}

impl Endpoint {
    /// The zone of the ingress that it is; `None` for an endpoint in this zone.
    pub fn remote_zone(&self) -> Option<&str> {
        self.locality.as_ref().filter(|it| it.priority == OTHER_ZONE_PRIORITY).map(|it| it.zone.as_str())
    }
}

/// The address of an outbound listener and its destination.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OutboundListener {
    /// A virtual address, or the address from the Dataplane.
    pub address: String,
    pub port: u16,
    /// The destination port.
    pub destination: Kri,
    /// Whether it is not the first address of the destination, as with a dual-stack Pod. Its name then has the address.
    pub is_additional: bool,
}

impl OutboundListener {
    /// The listener at the first or only address of a destination port.
    pub fn new(address: &str, port: u16, destination: Kri) -> Self {
        Self { address: address.to_owned(), port, destination, is_additional: false }
    }
}

/// What all outbounds of a proxy have in common. Proxies with equal traits have equal outbounds.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OutboundTraits {
    /// Whether listeners bind to their port: true without a transparent proxy.
    pub bind_to_port: bool,
    /// Source addresses that count as internal.
    pub internal: InternalAddresses,
    /// The labels of the proxy as `&k=v&`, sent with every request if a MeshFaultInjection needs them.
    pub kuma_tags: Option<String>,
    /// The identifiers that occur in the MeshProxyPatches of the proxy.
    pub names_in_patches: BTreeSet<String>,
}

/// The value of `x-kuma-tags` for these labels.
pub fn kuma_tags(labels: &Labels) -> String {
    labels.iter().map(|(key, value)| format!("&{key}={value}&")).collect()
}

/// A share of the traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Split {
    pub cluster: String,
    pub weight: u32,
    /// Whether it is the cluster of an external service.
    pub external: bool,
}

/// The cluster of a destination port. `name` may contain the port number instead of its name.
///
/// # Errors
/// When TLS is needed but the destination has no valid server name. Then neither cluster nor endpoints
/// may be sent.
pub fn cluster(
    name: &Kri,
    destination: &DestinationPort,
    identity: Option<&TlsIdentity>,
) -> Result<ClusterResource, SniError> {
    let mut message = eds_cluster(&name.to_string());
    if let (Some(identity), Some(spiffe_ids)) = (identity, &destination.spiffe_ids) {
        let server = sni::server_name(&destination.kri)?;
        message.transport_socket = Some(transport_socket(&identity.upstream(&server, spiffe_ids)));
        message
            .transport_socket_matches
            .extend(destination.has_plaintext.then(|| plaintext_match("without_sidecar", PLAINTEXT_TAG)));
    }
    // Sidecars use HTTP/2 between each other, whatever the workloads use. A cluster has one version of HTTP, and
    // sidecars also accept that of their workload.
    let needs_http1 = destination.has_plaintext && destination.protocol == Protocol::Http;
    let upstream = if destination.is_external() || needs_http1 { destination.protocol } else { Protocol::Http2 };
    Ok(ClusterResource {
        origin: Origin::Outbound,
        destination: Some(destination.kri.clone()),
        protocol: destination.protocol,
        cluster: message,
        http_options: workload_http_options(upstream),
    })
}

/// The endpoints of the cluster `name`.
pub fn endpoints(name: &Kri, destination: &Kri, endpoints: &[Endpoint]) -> EndpointsResource {
    EndpointsResource {
        origin: Origin::Outbound,
        destination: Some(destination.clone()),
        endpoints: Arc::new(load_assignment(&name.to_string(), endpoints)),
    }
}

/// Endpoints with all their labels, grouped by locality, in a fixed order.
pub fn load_assignment(name: &str, endpoints: &[Endpoint]) -> ClusterLoadAssignment {
    let labels = &EndpointLabels::all();
    let mut groups: BTreeMap<Option<&Locality>, Vec<&Endpoint>> = BTreeMap::new();
    for endpoint in endpoints {
        groups.entry(endpoint.locality.as_ref()).or_default().push(endpoint);
    }
    let group = |(locality, mut members): (Option<&Locality>, Vec<&Endpoint>)| {
        members.sort_by(|a, b| (&a.address, a.port, &a.tags).cmp(&(&b.address, b.port, &b.tags)));
        LocalityLbEndpoints {
            locality: locality.map(|l| EnvoyLocality {
                zone: l.zone.clone(),
                sub_zone: l.sub_zone.clone(),
                ..Default::default()
            }),
            priority: locality.map_or(0, |l| l.priority),
            lb_endpoints: members.into_iter().map(|endpoint| lb_endpoint(endpoint, endpoint.weight, labels)).collect(),
            ..Default::default()
        }
    };
    ClusterLoadAssignment {
        cluster_name: name.to_owned(),
        endpoints: groups.into_iter().map(group).collect(),
        ..Default::default()
    }
}

pub(crate) fn lb_endpoint(endpoint: &Endpoint, weight: u32, labels: &EndpointLabels) -> LbEndpoint {
    LbEndpoint {
        load_balancing_weight: Some(UInt32Value { value: weight }),
        metadata: labels.metadata(&endpoint.tags),
        ..endpoint_of(socket_address(&endpoint.address, endpoint.port))
    }
}

/// A listener with HTTP routes.
pub fn http_listener(
    outbound: &OutboundListener,
    protocol: Protocol,
    traits: &OutboundTraits,
    routes: Vec<Route>,
) -> ListenerResource {
    let name = outbound.destination.to_string();
    let all_paths = prefix_match("/").path_specifier;
    let matches_paths = routes.iter().flat_map(|route| &route.r#match).any(|it| it.path_specifier != all_paths);
    let mut config = route_configuration(&name, &name, routes);
    if let Some(tags) = &traits.kuma_tags {
        config.request_headers_to_add.push(added_header(KUMA_TAGS_HEADER, tags));
    }
    let mut hcm = workload_connection_manager(&name, &traits.internal, config);
    // Other spellings of a path must not bypass a route. Without such routes the server gets the path as it was sent.
    hcm.normalize_path = matches_paths.then_some(BoolValue { value: true });
    if protocol == Protocol::Grpc {
        add_grpc_stats(&mut hcm);
    }
    listener(outbound, protocol, traits, vec![NetworkFilter::Hcm(Box::new(hcm))])
}

/// A listener that splits TCP connections. Without any split Envoy closes them.
pub fn tcp_listener(
    outbound: &OutboundListener,
    protocol: Protocol,
    traits: &OutboundTraits,
    splits: &[Split],
) -> ListenerResource {
    let name = outbound.destination.to_string();
    let filters = match splits {
        [] => Vec::new(),
        [one] => vec![NetworkFilter::TcpProxy(Box::new(tcp_proxy(&name, &one.cluster)))],
        many => {
            let weight = |split: &Split| tcp::weighted_cluster::ClusterWeight {
                name: split.cluster.clone(),
                weight: split.weight,
                ..Default::default()
            };
            let weighted = tcp::WeightedCluster { clusters: many.iter().map(weight).collect() };
            let specifier = Some(tcp::ClusterSpecifier::WeightedClusters(weighted));
            vec![NetworkFilter::TcpProxy(Box::new(TcpProxy { cluster_specifier: specifier, ..tcp_proxy(&name, "") }))]
        }
    };
    listener(outbound, protocol, traits, filters)
}

fn listener(
    outbound: &OutboundListener,
    protocol: Protocol,
    traits: &OutboundTraits,
    filters: Vec<NetworkFilter>,
) -> ListenerResource {
    let name = outbound.destination.to_string();
    let message = Listener {
        address: Some(socket_address(&outbound.address, outbound.port)),
        traffic_direction: TrafficDirection::Outbound.into(),
        bind_to_port: (!traits.bind_to_port).then_some(BoolValue { value: false }),
        metadata: Some(name_metadata(&name)),
        stat_prefix: name.clone(),
        name: if outbound.is_additional { format!("{name}_{}", outbound.address) } else { name },
        ..Default::default()
    };
    ListenerResource {
        origin: Origin::Outbound,
        destination: Some(outbound.destination.clone()),
        protocol,
        listener: message,
        chains: vec![Chain::from_filters(filters)],
    }
}
