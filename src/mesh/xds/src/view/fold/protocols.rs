//! Keeps the inbounds of a generated service HTTP for as long as its callers may use HTTP.
//!
//! On Kubernetes a controller writes that into the Dataplanes. Those of machines are stored as their users or proxies wrote them.

use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, Inbound};
use model::kinds::mesh_service::{MeshService, ProtocolChange, is_generated};
use model::kinds::protocol::Protocol;
use model::labels::WORKLOAD;
use model::registry::MESH_SERVICE;
use model::{Key, Resource};

use super::Fold;
use crate::view::DataplaneEntry;

/// The HTTP protocol that an inbound gets from its service; `None` if its own applies.
fn find_kept(service: &Resource, inbound: &Inbound) -> Option<Protocol> {
    let port = u16::try_from(inbound.port).ok().filter(|_| !inbound.parsed_protocol().is_http())?;
    ProtocolChange::find_kept(service, port)
}

impl Fold<'_> {
    /// The entry with the protocols that its service asks for.
    pub(super) fn keep_protocols(&self, mut entry: DataplaneEntry) -> DataplaneEntry {
        let key = entry.labels.get(WORKLOAD).map(|workload| Key::new(MESH_SERVICE, &self.view.mesh, workload));
        let selects = |service: &Resource| {
            let selector = service.spec::<MeshService>().and_then(|spec| spec.selector.dataplane_labels.as_ref());
            is_generated(service) && selector.is_some_and(|selector| selector.matches(&entry.labels))
        };
        let Some(service) = key.and_then(|key| self.view.resource(&key)).filter(|it| selects(it)) else { return entry };
        if entry.spec.inbounds().iter().any(|inbound| find_kept(service, inbound).is_some()) {
            for inbound in Arc::make_mut(&mut entry.spec).networking.iter_mut().flat_map(|it| &mut it.inbound) {
                if let Some(protocol) = find_kept(service, inbound) {
                    inbound.protocol = protocol.to_string();
                }
            }
        }
        entry
    }

    /// Reads the Dataplanes again whose protocols differ between the old and the new version of a service.
    pub(super) fn refresh_protocols(&mut self, versions: [Option<&Arc<Resource>>; 2]) {
        let versions = versions.map(|service| service.filter(|it| it.key.kind == MESH_SERVICE && is_generated(it)));
        let [old, new] = versions.map(|service| service.map(|it| (&it.spec, ProtocolChange::list(it))));
        let specs = versions.into_iter().flatten().filter(|_| old != new).filter_map(|it| it.spec::<MeshService>());
        let differs = |inbound: &Inbound| {
            let [old, new] = versions.map(|service| find_kept(service?, inbound));
            old != new
        };
        let instances = specs.flat_map(|spec| self.view.selected_dataplanes(&spec.selector)).map(|it| &it.resource);
        let stale =
            instances.filter(|it| it.spec::<Dataplane>().is_some_and(|spec| spec.inbounds().iter().any(differs)));
        for instance in Vec::from_iter(stale.cloned()) {
            self.dataplane(&instance.key, Some(&instance));
        }
    }
}
