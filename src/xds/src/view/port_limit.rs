//! Limits the ports of one namespace in the proxies of others. Each port is a listener and a cluster in every proxy that can call all
//! services, and a headless Service has its ports once for each Pod. A few thousand exhaust the memory of a sidecar.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Key, registry};

use super::MeshView;
use super::destinations::Destination;
use crate::proxy_config::PolicyFault;

/// A zone, and a namespace in it.
pub(super) type Namespace = (Arc<str>, Arc<str>);

/// The services of one namespace that are beyond its limit.
#[derive(Debug)]
pub(super) struct BeyondLimit {
    pub(super) services: BTreeSet<Key>,
    /// Names one of them.
    pub(super) fault: PolicyFault,
}

impl MeshView {
    /// The namespaces with too many ports. Their oldest services stay.
    pub(super) fn beyond_port_limit(&self) -> BTreeMap<Namespace, BeyondLimit> {
        let Some(limit) = self.settings.ports_of_namespace_max else { return BTreeMap::new() };
        let mut by_namespace: BTreeMap<Namespace, Vec<&Destination>> = BTreeMap::new();
        let services = self.destinations.of_kind(&self.mesh, registry::MESH_SERVICE);
        for service in services.filter(|service| !service.kri.namespace.is_empty()) {
            let zone = if service.is_local { &self.settings.zone } else { &service.kri.zone };
            by_namespace.entry((Arc::clone(zone), Arc::clone(&service.kri.namespace))).or_default().push(service);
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
        let message = format!(
            "the services of its namespace have more than {limit} ports (policies.maxPortsPerNamespace), so this one and \
             maybe others are left out. Other namespaces need reachableBackends to call them, and other zones cannot"
        );
        Some(Self { fault: PolicyFault { key: beyond.first()?.clone(), message }, services: beyond })
    }
}
