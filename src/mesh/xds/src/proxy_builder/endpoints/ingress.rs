//! Chooses the endpoints of a zone ingress.
//!
//! Proxies choose their addresses, and an ingress passes on the bytes of everybody who reaches it. So an endpoint must not lead
//! to what only the machine of the ingress may reach, such as the outbounds of another proxy there.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, ListenerType};
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::labels::{ORIGIN, ORIGIN_GLOBAL};
use model::{Fault, FaultReason, Kri, Resource, registry};

use super::outbound::AddressScope;
use super::{EndpointSource, Selection};
use crate::envoy::canonical_ip;
use crate::generators::dataplane::zone_listeners;
use crate::generators::outbound::Endpoint;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::resource_set::Origin;
use crate::view::MeshView;

/// Why an ingress does not connect to an endpoint.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum Unusable {
    #[error("it is loopback, link-local or in ipam.*.cidr: give the Dataplane another address")]
    NotRemote,
    #[error("it is also that of a zone ingress, or of a MeshZoneAddress, and calls would go in a circle")]
    Ingress,
}

/// Where an ingress may connect to.
pub(super) struct UsableAddresses<'a> {
    of_ingresses: BTreeSet<(IpAddr, u16)>,
    scope: AddressScope,
    view: &'a MeshView,
}

impl<'a> UsableAddresses<'a> {
    pub(super) fn new(view: &'a MeshView, ingress: &Dataplane) -> Self {
        let listeners = zone_listeners(ingress, ListenerType::ZoneIngress);
        let scope = AddressScope::new(view.settings(), listeners.iter().map(|listener| listener.address.as_str()));
        Self { of_ingresses: list_ingress_addresses(view), scope, view }
    }

    pub(super) fn key(&self) -> InputsHash {
        digest((&self.of_ingresses, self.scope))
    }

    fn check(&self, endpoint: &Endpoint) -> Result<(), Unusable> {
        let ip = canonical_ip(&endpoint.address).filter(|ip| !ip.is_unspecified()).ok_or(Unusable::NotRemote)?;
        if self.of_ingresses.contains(&(ip, endpoint.port)) {
            return Err(Unusable::Ingress);
        }
        self.scope.contains(ip, self.view.settings()).then_some(()).ok_or(Unusable::NotRemote)
    }
}

impl EndpointSource for UsableAddresses<'_> {
    const ORIGIN: Origin = Origin::Ingress;

    fn select(&self, port: &Kri) -> Option<Selection<'_>> {
        let all = &self.view.port(port)?.local;
        let service = self.view.destination(port)?;
        let checked = all.endpoints.iter().enumerate();
        let unusable: Vec<_> = checked.filter_map(|(at, endpoint)| Some((at, self.check(endpoint).err()?))).collect();
        let problem = unusable.first().map(|(at, why)| {
            let Endpoint { address, port, .. } = &all.endpoints[*at];
            let message =
                format!("the zone ingress does not connect to the address {address}, port {port}, because {why}");
            Fault::new(&service.key, FaultReason::UnusableEndpoint, message)
        });
        Some(Selection { all, unusable: unusable.into_iter().map(|(at, _)| at).collect(), problem })
    }
}

/// Where zone ingresses are reached.
fn list_ingress_addresses(view: &MeshView) -> BTreeSet<(IpAddr, u16)> {
    let listeners = view.zone_proxies().flat_map(|other| zone_listeners(&other.spec, ListenerType::ZoneIngress));
    let own_zone = |resource: &&Arc<Resource>| resource.label(ORIGIN) != Some(ORIGIN_GLOBAL);
    let own = view.list_kind(registry::MESH_ZONE_ADDRESS).filter(own_zone);
    let specs = own.filter_map(|resource| resource.spec::<MeshZoneAddress>());
    let public = specs.flat_map(MeshZoneAddress::endpoints).map(|(ip, port)| (ip.to_canonical(), port));
    listeners.filter_map(|listener| Some((canonical_ip(&listener.address)?, listener.port))).chain(public).collect()
}
