//! The part of a mesh that the replica of a zone ingress gets. Its machine is exposed, so it gets only what is listed here.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, ListenerType, Networking, Presence, Registration};
use model::kinds::mesh_trust::{CaBundle, MeshTrust};
use model::labels::LISTENER_ZONE_INGRESS;
use model::transition::Transition;
use model::{Key, Kind, Resource, Spec, registry};
use policy::selection::{Selection, select};

use super::identities::certificates;
use super::{DataplaneEntry, Details, MeshView};

/// Kinds that have no field for a credential. MeshIdentity and MeshExternalService can have private keys inline.
/// A view has only those Configs whose content proxies get.
const PUBLIC_KINDS: [Kind; 5] = [
    registry::CONFIG,
    registry::MESH,
    registry::MESH_TRUST,
    registry::MESH_ZONE_ADDRESS,
    registry::MESH_OPEN_TELEMETRY_BACKEND,
];

type Replicated<'a> = BTreeMap<&'a Key, &'a Arc<Resource>>;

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
    pub fn replicated_to(&self, ingress: &str) -> Replicated<'_> {
        self.filter_replicated(ingress, self.resources.keys())
    }

    /// [`Self::replicated_to`] of a previous view and of this one, without most of what they have in common.
    pub fn replicated_since<'a>(&'a self, previous: &'a Self, ingress: &str) -> [Replicated<'a>; 2] {
        let views = [previous, self];
        let [before, after] = views.map(|view| view.dataplane(ingress).map(Arc::as_ptr));
        let changed: Vec<_> = self.list_changed_since(previous).collect();
        if before != after || changed.iter().any(|key| key.kind == registry::MESH_SUSPENSION) {
            // Other policies may select the ingress now.
            return views.map(|view| view.replicated_to(ingress));
        }
        views.map(|view| view.filter_replicated(ingress, changed.iter().copied()))
    }

    fn filter_replicated<'a>(&'a self, ingress: &str, keys: impl Iterator<Item = &'a Key>) -> Replicated<'a> {
        let Some(own) = self.dataplane(ingress).filter(|own| own.may_have_replica()) else { return BTreeMap::new() };
        let selecting = LazyCell::new(|| {
            let kinds = self.policies.kinds().filter(|kind| kind.reaches_ingress);
            let policies = kinds.filter_map(|kind| self.policies.for_kind(kind)).flat_map(|set| set.policies());
            let policies = policies.filter(|policy| select(policy, &own.subject) != Selection::None);
            policies.map(|policy| &policy.resource.key).collect::<BTreeSet<_>>()
        });
        let is_replicated = |key: &&Key| match key.kind {
            kind if kind == registry::DATAPLANE => self
                .dataplane(&key.name)
                .is_some_and(|it| !it.spec.inbounds().is_empty() || it.spec.has_listener(ListenerType::ZoneIngress)),
            kind if kind.is_destination => self.destinations.get(key).is_some_and(|it| match it.details {
                Details::Service { .. } => it.is_local,
                Details::MultiZone(_) => true,
                Details::External(_) => false,
            }),
            kind if kind.is_policy => selecting.contains(*key),
            kind => PUBLIC_KINDS.contains(&kind) && Transition::find_any_mesh(key).is_none(),
        };
        keys.filter(is_replicated).filter_map(|key| Some((key, self.resource(key)?))).collect()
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
