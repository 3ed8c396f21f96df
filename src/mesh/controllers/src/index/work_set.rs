//! The resources that a pass of the controllers handles.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::Key;

/// Resources that changes since the last pass can affect, by controller. The [`Index`](super::Index)
/// fills it while it applies changes, including those of the pass itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkSet {
    /// Meshes with changed MeshIdentities, MeshTrusts or Secrets.
    pub identities: BTreeSet<Arc<str>>,
    /// Further meshes whose transition may have to start, or to take its next step.
    pub transitions: BTreeSet<Arc<str>>,
    /// Workloads with a changed Dataplane, MeshService or Workload, each with its mesh.
    pub workloads: BTreeSet<(Arc<str>, String)>,
    /// MeshMultiZoneServices whose matched services may have changed.
    pub multi_zone: BTreeSet<Key>,
    /// Destinations whose hostnames may have changed.
    pub hostnames: BTreeSet<Key>,
    /// MeshServices whose dataplanes may have changed.
    pub services: BTreeSet<Key>,
    /// Workloads whose number of dataplanes may have changed.
    pub counts: BTreeSet<Key>,
    /// Meshes in which a reference to an OpenTelemetry backend may have been made or broken.
    pub backend_refs: BTreeSet<Arc<str>>,
    /// Meshes with a changed zone ingress or MeshZoneAddress.
    pub zone_addresses: BTreeSet<Arc<str>>,
    /// Whether destinations may lack a virtual address.
    pub addresses: bool,
    /// Whether a list of revoked dataplane tokens may have changed.
    pub token_secrets: bool,
    /// Insights of proxies that connected.
    pub came: BTreeSet<Key>,
    /// Dataplanes that have changed, or whose proxies have disconnected.
    pub presences: BTreeSet<Key>,
    /// Whether a proxy has disconnected.
    pub left: bool,
    /// Whether everything was indexed again, so that the work says nothing about the rate of changes.
    pub is_everything: bool,
}

impl WorkSet {
    /// Keeps only the meshes that `keeps` selects.
    pub fn retain(&mut self, keeps: impl Fn(&Arc<str>) -> bool) {
        self.identities.retain(&keeps);
        self.transitions.retain(&keeps);
        self.zone_addresses.retain(&keeps);
        self.backend_refs.retain(&keeps);
        self.workloads.retain(|(mesh, _)| keeps(mesh));
        for keys in [&mut self.multi_zone, &mut self.hostnames, &mut self.services, &mut self.counts] {
            keys.retain(|key| keeps(&key.mesh));
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
