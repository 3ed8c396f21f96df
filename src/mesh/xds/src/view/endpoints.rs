//! The endpoints of each port of a destination, and their SPIFFE IDs.

mod instances;
mod machines;
mod plaintext;
mod topology;

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use model::Labels;
use model::address::is_ipv6;
use model::kinds::dataplane::{Inbound, Presence};
use model::kinds::mesh_external_service::MeshExternalService;
use model::kinds::mesh_service::{EndpointState, ServiceCapacity};
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::kinds::references::Material;
use model::labels::MANAGED_BY;

pub(super) use self::instances::{ServiceInstances, find_listed_instance};
use self::topology::ServiceRouting;
use super::dataplanes::{DataplaneEntry, HashedEndpoint};
use super::destinations::{Destination, Details, Port};
use super::{MeshView, ViewSettings};
use crate::generators::outbound::{DestinationPort, Endpoint, Locality, OTHER_ZONE_PRIORITY, PLAINTEXT_TAG};
use crate::policies::locality::ZoneCapacities;
use crate::protocol::Protocol;
use crate::proxy_config::digest::{InputsHash, digest};

/// Label with the zone of a dataplane or zone address.
const ZONE: &str = "kuma.io/zone";
/// Label and tag with the name of a service.
const SERVICE: &str = "kuma.io/service";
/// Tag with the protocol of an endpoint.
const PROTOCOL: &str = "kuma.io/protocol";

/// The endpoints of a destination port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointSet {
    /// In a fixed order.
    pub endpoints: Vec<Endpoint>,
    pub capacities: ZoneCapacities,
    /// A hash of the endpoints and the capacities.
    pub hash: InputsHash,
    /// Whether one of them has an IPv6 address.
    pub has_ipv6: bool,
    /// Whether all of them lead to other machines: none has a loopback, link-local or virtual address.
    pub are_remote: bool,
}

impl EndpointSet {
    fn new(endpoints: Vec<Endpoint>, settings: &ViewSettings) -> Arc<Self> {
        let hashes = endpoints.iter().map(digest).collect();
        Self::hashed(endpoints, hashes, settings)
    }

    fn hashed(endpoints: Vec<Endpoint>, hashes: Vec<InputsHash>, settings: &ViewSettings) -> Arc<Self> {
        let has_ipv6 = endpoints.iter().any(|endpoint| is_ipv6(&endpoint.address));
        let are_remote =
            endpoints.iter().all(|endpoint| endpoint.address.parse().is_ok_and(|ip| settings.is_remote(ip)));
        Arc::new(Self { hash: digest(hashes), endpoints, capacities: ZoneCapacities::new(), has_ipv6, are_remote })
    }

    fn with_capacities(mut self: Arc<Self>, capacities: ZoneCapacities) -> Arc<Self> {
        let set = Arc::make_mut(&mut self);
        set.hash = digest((set.hash, &capacities));
        set.capacities = capacities;
        self
    }

    /// Whether most of these endpoints remain, and their number passes no power of four. So a caller that misses several such
    /// changes never has less than a quarter of the number.
    pub(super) fn is_close_to(&self, next: &Self) -> bool {
        let [old, new] = [self, next]
            .map(|set| BTreeSet::from_iter(set.endpoints.iter().map(|it| (&it.address, it.port, it.is_last_resort))));
        old == new || 2 * old.intersection(&new).count() > old.len() && old.len().ilog(4) == new.len().ilog(4)
    }
}

/// `None` if the inbound has no IP address.
fn endpoint_of(entry: &DataplaneEntry, inbound: &Inbound) -> Option<HashedEndpoint> {
    let address = entry.spec.networking.as_ref()?.inbound_address(inbound);
    address.parse::<IpAddr>().ok()?;
    let port = u16::try_from(inbound.port).ok()?;
    let mut tags = entry.resource.meta.labels.clone();
    tags.remove(PLAINTEXT_TAG.0);
    if !inbound.protocol.is_empty() {
        tags.insert(PROTOCOL.to_owned(), inbound.parsed_protocol().as_str().to_owned());
    }
    let zone = entry.labels.get(ZONE).filter(|zone| !zone.is_empty());
    let locality = zone.map(|zone| Locality { zone: zone.clone(), ..Locality::default() });
    let endpoint =
        Endpoint { address: address.to_owned(), port, weight: 1, is_last_resort: false, tags: tags.intern(), locality };
    let hash = digest(&endpoint);
    Some((endpoint, hash))
}

/// A port of a destination with its endpoints.
#[derive(Clone, Debug, PartialEq)]
pub struct PortEndpoints {
    pub port: DestinationPort,
    /// Whether HTTP connections to it certainly end at a proxy. A TCP inbound would pass them on to its workload.
    pub proxies_serve_http: bool,
    pub(crate) routing: ServiceRouting,
    /// A hash of the fields above, without the endpoints in `routing`.
    pub client_hash: InputsHash,
    pub endpoints: Arc<EndpointSet>,
    /// Endpoints in this zone that have a sidecar. A zone ingress forwards mTLS to them.
    pub local: Arc<EndpointSet>,
}

/// The endpoints of a destination, by port.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DestinationEndpoints {
    /// In the order of the destination's ports.
    pub ports: Vec<Arc<PortEndpoints>>,
}

impl DestinationEndpoints {
    pub fn port(&self, section: &str) -> Option<&Arc<PortEndpoints>> {
        self.ports.iter().find(|resolved| *resolved.port.kri.section == *section)
    }
}

/// Determines the endpoints of each port of one destination.
pub(super) struct EndpointResolver<'a> {
    view: &'a MeshView,
    destination: &'a Destination,
    instances: ServiceInstances<'a, 'a>,
}

impl<'a> EndpointResolver<'a> {
    pub(super) fn new(view: &'a MeshView, destination: &'a Destination) -> Self {
        Self { view, destination, instances: ServiceInstances::new(view, destination) }
    }

    /// The endpoints of the MeshServices in a MeshMultiZoneService must be current.
    pub(super) fn resolve(&self) -> DestinationEndpoints {
        let destination = self.destination;
        let none = EndpointSet::new(Vec::new(), &self.view.settings);
        let remote = LazyCell::new(|| EndpointSet::new(self.remote_endpoints(), &self.view.settings));
        let (members, member_ids) = self.members();
        let ports = destination.ports.iter().map(|port| {
            let kri = destination.port_kri(port);
            let (spiffe_ids, endpoints, local) = match &destination.details {
                Details::Service { tls_ready, spiffe_ids, .. } if destination.is_local => {
                    let ids = tls_ready.then(|| Arc::clone(spiffe_ids));
                    let endpoints = self.local_endpoints(port);
                    (ids, self.instances.with_plaintext_endpoints(port, &endpoints), endpoints)
                }
                Details::Service { spiffe_ids, .. } => {
                    (Some(Arc::clone(spiffe_ids)), Arc::clone(&remote), Arc::clone(&none))
                }
                Details::External(spec) => {
                    let ids: BTreeSet<_> = self.view.zone_egresses.iter().flat_map(|e| e.spiffe_ids.clone()).collect();
                    // Without an accepted ID no egress is called. It must not mean plain text.
                    let ids = (!self.view.zone_egresses.is_empty()).then(|| Arc::new(ids));
                    (ids, EndpointSet::new(self.egress_endpoints(spec), &self.view.settings), Arc::clone(&none))
                }
                Details::MultiZone(_) => {
                    let mut endpoints = Vec::new();
                    let mut local = Vec::new();
                    for (member, is_available) in &members {
                        let Some(port) = self.view.port_of(member, &port.section) else { continue };
                        let ranked = |it: &Endpoint| Endpoint {
                            is_last_resort: it.is_last_resort || !is_available,
                            ..it.clone()
                        };
                        endpoints.extend(port.endpoints.endpoints.iter().map(ranked));
                        local.extend(port.local.endpoints.iter().map(ranked));
                    }
                    (
                        Some(Arc::clone(&member_ids)),
                        EndpointSet::new(endpoints, &self.view.settings)
                            .with_capacities(self.sum_capacities(&members, port)),
                        EndpointSet::new(local, &self.view.settings),
                    )
                }
            };
            let mut of_members = members.iter().filter_map(|(member, _)| self.view.port_of(member, &port.section));
            let has_plaintext =
                of_members.any(|it| it.port.has_plaintext) || !self.instances.plaintext_pods(port).is_empty();
            let proxies_serve_http = !has_plaintext && self.proxies_serve_http(port);
            let routing = ServiceRouting::new(&self.instances, port, &endpoints);
            // A weighted route to the members of a MeshMultiZoneService depends on their list.
            let selected = if let Details::MultiZone(selected) = &destination.details { &selected[..] } else { &[] };
            let balancing = (routing.has_client_affinity, routing.level(), selected);
            let port = DestinationPort { kri, protocol: port.protocol, has_plaintext, spiffe_ids };
            let direct = self.hash_direct_calls();
            let client_hash = digest((
                &port.kri,
                port.protocol,
                &port.spiffe_ids,
                has_plaintext,
                proxies_serve_http,
                balancing,
                direct,
            ));
            Arc::new(PortEndpoints { port, proxies_serve_http, routing, client_hash, endpoints, local })
        });
        DestinationEndpoints { ports: ports.collect() }
    }

    /// A hash of what a gateway reads to call an external service without a zone egress; `None` if no gateway may.
    fn hash_direct_calls(&self) -> Option<InputsHash> {
        let Details::External(spec) = &self.destination.details else { return None };
        let resource = self.view.resource(&self.destination.key).filter(|_| !spec.direct_gateways.is_empty())?;
        let secrets = Vec::from_iter(secrets_of(spec).map(|(name, takes)| self.view.secret_material(name, takes)));
        Some(digest((resource.spec.json(), &resource.meta.labels, secrets)))
    }

    /// The capacity of the available members that have a port, by zone.
    fn sum_capacities(&self, members: &[(&Destination, bool)], port: &Port) -> ZoneCapacities {
        let mut capacities = ZoneCapacities::new();
        for (member, _) in members.iter().filter(|(it, is_available)| *is_available && it.port(&port.section).is_some())
        {
            let Some(capacity) = self.view.resource(&member.key).and_then(|it| ServiceCapacity::from_service(it))
            else {
                continue;
            };
            let zone = if member.is_local { &self.view.settings.zone } else { &member.kri.zone };
            let sum = capacities.entry(Arc::clone(zone)).or_default();
            *sum = sum.plus(capacity);
        }
        capacities
    }

    fn proxies_serve_http(&self, port: &Port) -> bool {
        if !matches!(port.protocol, Protocol::Http2 | Protocol::Grpc) {
            // Only a proxy converts the HTTP/2 of callers for a workload with HTTP/1.1.
            return port.protocol.is_http();
        }
        match &self.destination.details {
            // A generated service has the protocol of its inbounds.
            Details::Service { .. } => self.destination.labels.contains_key(MANAGED_BY),
            Details::External(_) => true,
            Details::MultiZone(members) => members
                .iter()
                .filter_map(|kri| self.view.port_of(self.view.destination(kri)?, &port.section))
                .all(|port| port.proxies_serve_http),
        }
    }

    /// The endpoints of a service of this zone. If none of them is known to run, other zones are preferred.
    fn local_endpoints(&self, port: &Port) -> Arc<EndpointSet> {
        let called = self.instances.called_instances(port);
        let is_listed = self.instances.listed.is_some();
        let are_terminating = is_listed && self.instances.called_state(port) == Some(EndpointState::Terminating);
        let is_last_resort = are_terminating || called.iter().all(|(entry, _)| entry.presence() != Presence::Serving);
        let ranked = called.into_iter().map(|(_, (endpoint, hash))| {
            (Endpoint { is_last_resort, ..endpoint.clone() }, hash ^ InputsHash::from(is_last_resort))
        });
        let (endpoints, hashes) = ranked.unzip();
        EndpointSet::hashed(endpoints, hashes, &self.view.settings)
    }

    /// The zone ingresses of another zone. They need mTLS, so a mesh without identities has none.
    fn remote_endpoints(&self) -> Vec<Endpoint> {
        let zone = &self.destination.kri.zone;
        if self.view.identities.is_empty() || zone.is_empty() || **zone == *self.view.settings.zone {
            return Vec::new();
        }
        let service = self.destination.labels.get(SERVICE).map_or(&*self.destination.key.name, String::as_str);
        let tags = Labels::from([(SERVICE.to_owned(), service.to_owned()), (ZONE.to_owned(), zone.to_string())]);
        let resources = self.view.zone_addresses.get(zone).into_iter().flat_map(|addresses| addresses.values());
        let specs = resources.filter_map(|resource| resource.spec::<MeshZoneAddress>());
        let addresses: BTreeSet<_> = specs.flat_map(MeshZoneAddress::endpoints).collect();
        let endpoint = |(address, port): (IpAddr, u16)| Endpoint {
            address: address.to_string(),
            port,
            weight: 1,
            is_last_resort: false,
            tags: tags.clone(),
            locality: Some(Locality { zone: zone.to_string(), priority: OTHER_ZONE_PRIORITY, ..Locality::default() }),
        };
        addresses.into_iter().map(endpoint).collect()
    }

    /// The zone egresses, which alone can call external services. An external service without its TLS
    /// secrets has no endpoints.
    fn egress_endpoints(&self, spec: &MeshExternalService) -> Vec<Endpoint> {
        if !self.has_secrets_of(spec) {
            return Vec::new();
        }
        let reachable = self.view.zone_egresses.iter().filter(|egress| egress.address.parse::<IpAddr>().is_ok());
        let endpoint = |egress: &super::ZoneEgress| Endpoint {
            address: egress.address.clone(),
            port: egress.port,
            weight: 1,
            is_last_resort: false,
            tags: self.view.resources.get(&self.destination.key).map(|r| r.meta.labels.clone()).unwrap_or_default(),
            locality: None,
        };
        reachable.map(endpoint).collect()
    }

    /// Whether the mesh has every Secret that the TLS of an external service names, with what it takes.
    fn has_secrets_of(&self, spec: &MeshExternalService) -> bool {
        secrets_of(spec).all(|(name, takes)| self.view.secret_material(name, takes).is_some())
    }

    /// For a MeshMultiZoneService: the members that may answer, whether each is available, and the SPIFFE IDs of all members.
    fn members(&self) -> (Vec<(&Destination, bool)>, Arc<BTreeSet<String>>) {
        let Details::MultiZone(selected) = &self.destination.details else { return Default::default() };
        let mut called = Vec::new();
        let mut ids = BTreeSet::new();
        for member in selected.iter().filter_map(|kri| self.view.destinations.by_kri(kri)) {
            let Details::Service { available, spiffe_ids, .. } = &member.details else { continue };
            ids.extend(spiffe_ids.iter().cloned());
            // An unavailable member that has identities has instances, which may only have lost their control plane.
            let endpoints = self.view.endpoints_of(&member.key).filter(|_| *available || !spiffe_ids.is_empty());
            // Callers would reject a new instance until the leader has written its identity.
            let has_plaintext = endpoints.is_some_and(|it| it.ports.iter().any(|it| it.port.has_plaintext));
            let lacks_identity =
                member.is_local && !has_plaintext && spiffe_ids.is_empty() && !self.view.identities.is_empty();
            called.extend(endpoints.map(|_| (&**member, *available && !lacks_identity)));
        }
        (called, Arc::new(ids))
    }
}

/// Names of the Secrets that the TLS of an external service uses, and what it takes out of them.
pub(super) fn secrets_of(spec: &MeshExternalService) -> impl Iterator<Item = (&str, Material)> {
    let verification = spec.enabled_tls().and_then(|tls| tls.verification.as_ref());
    let sources = verification.into_iter().flat_map(|v| {
        [
            (&v.ca_cert, Material::Certificates),
            (&v.client_cert, Material::Certificates),
            (&v.client_key, Material::PrivateKey),
        ]
    });
    sources.filter_map(|(source, takes)| Some((source.as_ref()?.secret_name()?, takes)))
}
