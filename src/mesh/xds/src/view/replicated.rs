//! The part of a mesh that the replica of a zone ingress gets. Its machine is exposed, so it gets only what is listed here.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, ListenerType, Networking, Presence, Registration};
use model::kinds::mesh_trust::{CaBundle, MeshTrust};
use model::labels::LISTENER_ZONE_INGRESS;
use model::{Key, Kind, Resource, Spec, registry};
use policy::selection::{Selection, select};

use super::identities::certificates;
use super::{DataplaneEntry, Details, MeshView};

/// Kinds that have no field for a credential. MeshIdentity and MeshExternalService can have private keys inline.
/// A view has only those Configs whose content proxies get.
const PUBLIC_KINDS: [Kind; 4] =
    [registry::CONFIG, registry::MESH_TRUST, registry::MESH_ZONE_ADDRESS, registry::MESH_OPEN_TELEMETRY_BACKEND];

/// Policies that can affect an ingress. Routes and health checks do not, and can have credentials in headers.
const POLICY_KINDS: [Kind; 10] = [
    registry::MESH_ACCESS_LOG,
    registry::MESH_CIRCUIT_BREAKER,
    registry::MESH_FAULT_INJECTION,
    registry::MESH_METRIC,
    registry::MESH_PROXY_PATCH,
    registry::MESH_RATE_LIMIT,
    registry::MESH_TIMEOUT,
    registry::MESH_TLS,
    registry::MESH_TRACE,
    registry::MESH_TRAFFIC_PERMISSION,
];

impl DataplaneEntry {
    /// Whether it is a zone ingress and nothing else. The label is what its token must grant.
    pub fn may_have_replica(&self) -> bool {
        let is_only_ingress = |it: &Networking| {
            let has_workload = !it.inbound.is_empty() || !it.outbound.is_empty() || it.transparent_proxying.is_some();
            !has_workload && it.listeners.iter().all(|listener| listener.kind == ListenerType::ZoneIngress)
        };
        self.labels.contains_key(LISTENER_ZONE_INGRESS)
            && self.spec.is_zone_proxy()
            && self.spec.networking.as_ref().is_some_and(is_only_ingress)
    }
}

impl MeshView {
    /// The resources from which the configuration of this zone ingress is generated; none for any other proxy. Pass them
    /// through [`as_replicated`].
    pub fn replicated_to(&self, ingress: &str) -> BTreeMap<&Key, &Arc<Resource>> {
        let Some(own) = self.dataplane(ingress).filter(|own| own.may_have_replica()) else { return BTreeMap::new() };
        let policies =
            POLICY_KINDS.into_iter().filter_map(|kind| self.policies.for_kind(kind)).flat_map(|set| set.policies());
        let policies = policies.filter(|policy| select(policy, &own.subject) != Selection::None);
        let services = self.destinations().filter(|destination| match destination.details {
            Details::Service { .. } => destination.is_local,
            Details::MultiZone(_) => true,
            Details::External(_) => false,
        });
        let dataplanes = self
            .dataplanes()
            .filter(|it| !it.spec.inbounds().is_empty() || it.spec.has_listener(ListenerType::ZoneIngress));
        dataplanes
            .map(|entry| &entry.resource)
            .chain(self.resource(&Key::global(registry::MESH, &self.mesh)))
            .chain(services.filter_map(|service| self.resource(&service.key)))
            .chain(policies.map(|policy| &policy.resource))
            .chain(PUBLIC_KINDS.into_iter().flat_map(|kind| self.list_kind(kind)))
            .map(|resource| (&resource.key, resource))
            .collect()
    }
}

/// A resource as an ingress replica gets it. Of a Dataplane that is where it listens and whether it runs: not whom it calls, nor who
/// has registered it. `None` if the resource is invalid, and so has no effect.
pub fn as_replicated(resource: &Resource) -> Option<Resource> {
    // Only what Envoy gets: a MeshTrust that Kuma wrote may have the key of the CA after its certificate.
    if let Some(MeshTrust { ca_bundles, trust_domain }) = resource.spec() {
        let ca_bundles = ca_bundles.iter().filter_map(certificates).map(CaBundle::pem).collect();
        let spec = Spec::from_typed(MeshTrust { ca_bundles, trust_domain: trust_domain.clone() }).ok()?;
        return Some(Resource { spec, ..resource.clone() });
    }
    if resource.key.kind != registry::DATAPLANE {
        return (resource.key.kind.codec.restore)(resource.spec.json()).is_ok().then(|| resource.clone());
    }
    let Networking { address, inbound, listeners, .. } = resource.spec::<Dataplane>()?.networking.clone()?;
    let networking = Some(Networking { address, inbound, listeners, ..Networking::default() });
    let status =
        Spec::from_typed(Registration { presence: Presence::from_dataplane(resource), ..Registration::default() }).ok();
    Some(Resource { spec: Spec::from_typed(Dataplane { networking }).ok()?, status, ..resource.clone() })
}
