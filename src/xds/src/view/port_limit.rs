//! Limits the ports of one namespace in the proxies of others. Each port is a listener and a cluster in every proxy that can call all
//! services, and a headless Service has its ports once for each Pod. A few thousand exhaust the memory of a sidecar.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::labels::NAMESPACE;
use model::{Key, Kri, registry};

use super::destinations::Destination;
use super::{DataplaneEntry, MeshView, ViewSettings};
use crate::proxy_config::PolicyFault;

/// A zone, and a namespace in it.
pub(crate) type Namespace = (Arc<str>, Arc<str>);

/// The services of one namespace that are beyond its limit.
#[derive(Debug)]
pub(super) struct BeyondLimit {
    pub(super) services: BTreeSet<Key>,
    /// Names one of them.
    pub(super) fault: PolicyFault,
}

impl ViewSettings {
    /// Who decides about a destination: a namespace of this zone, or another zone as a whole, because that can invent namespaces.
    pub(crate) fn owner_of(&self, destination: &Kri) -> Namespace {
        if destination.zone.is_empty() || destination.zone == self.zone {
            return (Arc::clone(&self.zone), Arc::clone(&destination.namespace));
        }
        (Arc::clone(&destination.zone), Arc::default())
    }
}

impl MeshView {
    /// The namespace of a destination, if it has one.
    pub(crate) fn namespace_of(&self, destination: &Kri) -> Option<Namespace> {
        let zone = if destination.zone.is_empty() { &self.settings.zone } else { &destination.zone };
        (!destination.namespace.is_empty()).then(|| (Arc::clone(zone), Arc::clone(&destination.namespace)))
    }

    /// The namespace of a proxy. Its name is empty on Universal.
    pub(crate) fn namespace_of_proxy(&self, entry: &DataplaneEntry) -> Namespace {
        (Arc::clone(&self.settings.zone), entry.resource.label(NAMESPACE).unwrap_or_default().into())
    }

    /// The namespaces with too many ports. Their oldest services stay.
    pub(super) fn beyond_port_limit(&self) -> BTreeMap<Namespace, BeyondLimit> {
        let Some(limit) = self.settings.ports_of_namespace_max else { return BTreeMap::new() };
        let mut by_namespace: BTreeMap<Namespace, Vec<&Destination>> = BTreeMap::new();
        let services = self.destinations.of_kind(&self.mesh, registry::MESH_SERVICE);
        for (namespace, service) in services.filter_map(|service| Some((self.namespace_of(&service.kri)?, service))) {
            by_namespace.entry(namespace).or_default().push(service);
        }
        let beyond = |(namespace, services)| Some((namespace, BeyondLimit::of(services, limit.get())?));
        by_namespace.into_iter().filter_map(beyond).collect()
    }
}

impl BeyondLimit {
    fn of(mut services: Vec<&Destination>, limit: usize) -> Option<Self> {
        services.sort_by_key(|service| service.creation_time);
        let (mut room, mut beyond) = (limit, BTreeSet::new());
        for service in services {
            match room.checked_sub(service.ports.len() * service.vips.len().max(1)) {
                Some(rest) => room = rest,
                None => drop(beyond.insert(service.key.clone())),
            }
        }
        let key = beyond.first()?.clone();
        let message = format!(
            "MeshService {} and maybe others are left out, because their namespace has more than {limit} ports \
             (policies.maxPortsPerNamespace). Other namespaces need reachableBackends to call them, and other zones cannot call them",
            key.name
        );
        Some(Self { fault: PolicyFault { key, message }, services: beyond })
    }
}
