//! Chooses the services and endpoints of a zone ingress.
//!
//! Proxies choose their addresses, and an ingress passes on the bytes of everybody who reaches it. So an endpoint must not lead
//! to what only the machine of the ingress may reach, such as the outbounds of another proxy there.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::kinds::dataplane::ListenerType;
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::labels::{ORIGIN, ORIGIN_GLOBAL};
use model::{Resource, Unapplied, UnappliedReason, registry};

use crate::envoy::canonical_ip;
use crate::generators::dataplane::zone_listeners;
use crate::generators::outbound::{Endpoint, load_assignment};
use crate::generators::zone_proxy::ingress::{self, IngressDestination};
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_builder::usable_endpoints::AddressScope;
use crate::resource_set::ResourceSet;
use crate::view::{Details, ViewSettings};

/// Why an ingress does not connect to an endpoint.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum Unusable {
    #[error("it is loopback, link-local or in ipam.*.cidr: give the Dataplane another address")]
    NotRemote,
    #[error("it is also that of a zone ingress, or of a MeshZoneAddress, and calls would go in a circle")]
    Ingress,
}

/// Where an ingress may connect to.
struct UsableAddresses<'a> {
    of_ingresses: BTreeSet<(IpAddr, u16)>,
    scope: AddressScope,
    settings: &'a ViewSettings,
}

impl UsableAddresses<'_> {
    fn check(&self, endpoint: &Endpoint) -> Result<(), Unusable> {
        let ip = canonical_ip(&endpoint.address).filter(|ip| !ip.is_unspecified()).ok_or(Unusable::NotRemote)?;
        if self.of_ingresses.contains(&(ip, endpoint.port)) {
            return Err(Unusable::Ingress);
        }
        self.scope.contains(ip, self.settings).then_some(()).ok_or(Unusable::NotRemote)
    }
}

impl ProxyContext<'_> {
    pub(super) fn zone_ingress(&self, set: &mut ResourceSet, unapplied: &mut Vec<Unapplied>) {
        let listeners = zone_listeners(&self.entry.spec, ListenerType::ZoneIngress);
        if listeners.is_empty() {
            return;
        }
        let is_offered = |details: &Details, is_local| match details {
            Details::Service { .. } => is_local,
            Details::MultiZone(_) => true,
            Details::External(_) => false,
        };
        let offered = self.view.destinations().filter(|d| is_offered(&d.details, d.is_local));
        let destination_endpoints = offered.filter_map(|destination| self.view.endpoints_of(&destination.key));
        let scope = self.address_scope(listeners.iter().map(|listener| listener.address.as_str()));
        let usable = UsableAddresses { of_ingresses: self.ingress_addresses(), scope, settings: self.view.settings() };
        let (mut destinations, mut by_service) = (Vec::new(), BTreeMap::new());
        for port in destination_endpoints.flat_map(|resolved| &resolved.ports) {
            let kri = port.port.kri.clone();
            let mut endpoints = Cow::from(port.local.endpoints.as_slice());
            let unusable = endpoints.iter().find_map(|endpoint| Some((endpoint, usable.check(endpoint).err()?)));
            if let Some((Endpoint { address, port, .. }, why)) = unusable {
                if let Some(service) = self.view.destination(&kri) {
                    by_service.entry(service.key.clone()).or_insert_with(|| {
                        format!(
                            "the zone ingress does not connect to the address {address}, port {port}, because {why}"
                        )
                    });
                }
                endpoints.to_mut().retain(|endpoint| usable.check(endpoint).is_ok());
            }
            let endpoints = load_assignment(&kri.to_string(), &endpoints).into();
            destinations.push(IngressDestination { kri, endpoints });
        }
        unapplied.extend(by_service.into_iter().map(|(key, message)| Unapplied {
            key,
            reason: UnappliedReason::UnusableEndpoint,
            message,
        }));
        for listener in &listeners {
            set.append(ingress::generate(listener, &destinations));
        }
    }

    /// Where zone ingresses are reached.
    fn ingress_addresses(&self) -> BTreeSet<(IpAddr, u16)> {
        let listeners =
            self.view.zone_proxies().flat_map(|other| zone_listeners(&other.spec, ListenerType::ZoneIngress));
        let own_zone = |resource: &&Arc<Resource>| resource.label(ORIGIN) != Some(ORIGIN_GLOBAL);
        let public = self.view.of_kind(registry::MESH_ZONE_ADDRESS).filter(own_zone).filter_map(|resource| {
            let spec = resource.spec::<MeshZoneAddress>()?;
            Some((canonical_ip(&spec.address)?, u16::try_from(spec.port).ok()?))
        });
        listeners.filter_map(|listener| Some((canonical_ip(&listener.address)?, listener.port))).chain(public).collect()
    }
}
