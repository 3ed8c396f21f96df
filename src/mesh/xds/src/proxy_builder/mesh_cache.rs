//! The parts that the proxies of a mesh share, across its views.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use model::Key;

use super::assemble::EncodedPart;
use super::base_resources::{AccessPart, DocumentsPart};
use super::endpoints::{Affinity, EndpointsPart};
use super::gateway::GatewayRoute;
use super::outbound_resources::OutboundResources;
use super::outbounds::OutboundPart;
use crate::MeshView;
use crate::generators::dns::DnsRecords;
use crate::policies::mesh_proxy_patch::Patches;
pub(super) use crate::proxy_config::digest::{InputsHash, digest};
use crate::proxy_config::{EncodedResource, Layer};

macro_rules! counters {
    ($($(#[$doc:meta])* $field:ident,)*) => {
        /// Counts work since the first view of the mesh. Tests use differences to check the cost of a change.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Counters { $($(#[$doc])* pub $field: u64),* }

        impl Counters {
            /// The work since an earlier count.
            #[must_use]
            pub fn since(self, earlier: Self) -> Self {
                Self { $($field: self.$field - earlier.$field),* }
            }
        }
    };
}

counters! {
    /// Dataplanes for which policies were matched.
    matched,
    /// Generated base parts.
    generated_proxies,
    /// Generated inbounds.
    generated_inbounds,
    /// Generated passthroughs.
    generated_passthroughs,
    /// Generated listeners with DNS names and other documents.
    generated_documents,
    /// Generated outbounds.
    generated_outbounds,
    /// Lists of all outbounds of a proxy that were put together.
    assembled_outbounds,
    /// Encoded clusters.
    encoded_clusters,
    /// Encoded endpoint sets.
    encoded_endpoints,
    /// Encoded listeners.
    encoded_listeners,
    /// Encoded secrets.
    encoded_secrets,
    /// Dataplanes, services and policies that were checked for being in effect.
    checked_resources,
}

type Memo<V> = policy::Memo<InputsHash, V>;

/// What proxies share, by the hash of its inputs.
#[derive(Default)]
pub(super) struct SharedParts {
    counters: Mutex<Counters>,
    pub(super) inbounds: Memo<EncodedPart>,
    pub(super) passthroughs: Memo<EncodedPart>,
    pub(super) other_ports: Memo<EncodedPart>,
    pub(super) access: Memo<AccessPart>,
    pub(super) address_shards: Memo<EncodedResource>,
    pub(super) address_tables: Memo<Layer>,
    pub(super) documents: Memo<DocumentsPart>,
    pub(super) dns_records: Memo<DnsRecords>,
    pub(super) outbounds: Memo<OutboundResources>,
    pub(super) gateway_routes: Memo<GatewayRoute>,
    pub(super) outbound_lists: Memo<OutboundPart>,
    pub(super) endpoint_sets: Memo<EncodedResource>,
    pub(super) endpoint_lists: Memo<EndpointsPart>,
    pub(super) affinities: Memo<Affinity>,
    pub(super) patches: Memo<Patches>,
    /// Hashes of the backends that routes lead to.
    pub(super) backends: Memo<InputsHash>,
    /// By their content: different parts have many equal resources.
    resources: Memo<EncodedResource>,
}

impl SharedParts {
    pub(super) fn count(&self, counter: fn(&mut Counters) -> &mut u64) {
        *counter(&mut lock(&self.counters)) += 1;
    }

    /// Deduplicates a resource. Its version can be forged, so the content decides.
    pub(super) fn intern(&self, resource: EncodedResource) -> Arc<EncodedResource> {
        let key = digest((resource.ty, &resource.name, resource.body.bytes()));
        self.resources.get_or_make(key, || resource)
    }
}

type ReducedViews = BTreeMap<BTreeSet<Key>, Arc<OnceLock<Arc<MeshView>>>>;

/// A proxy chooses a reduced view by what it rejects, and the full view may stay for hours.
const REDUCED_VIEWS_MAX: usize = 8;

/// The cache of one view.
#[derive(Clone, Default)]
pub(crate) struct MeshCache {
    pub(super) shared: Arc<SharedParts>,
    /// The same view without some resources.
    reduced: Arc<Mutex<ReducedViews>>,
}

impl fmt::Debug for MeshCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MeshCache").finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MeshCache {
    /// The cache of the next view.
    pub(crate) fn next(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), reduced: Arc::default() }
    }

    pub(crate) fn count_checked(&self, resources: usize) {
        lock(&self.shared.counters).checked_resources += resources as u64;
    }

    /// The view without these resources, made by the first that asks.
    pub(crate) fn reduced(&self, without: &BTreeSet<Key>, make: impl FnOnce() -> MeshView) -> Arc<MeshView> {
        let cell = {
            let mut views = lock(&self.reduced);
            if views.len() == REDUCED_VIEWS_MAX && !views.contains_key(without) {
                views.clear();
            }
            Arc::clone(views.entry(without.clone()).or_default())
        };
        Arc::clone(cell.get_or_init(|| Arc::new(make())))
    }
}

impl MeshView {
    /// Counts the work done so far for the proxies of this mesh.
    pub fn counters(&self) -> Counters {
        *lock(&self.cache.shared.counters)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proxy_config::{ContentHash, ResourceType};

    #[test]
    fn a_forged_version_gets_no_resource_of_another_proxy() {
        let shared = SharedParts::default();
        let hash = ContentHash(1);
        let [own, forged, equal] = ["private key", "forged", "private key"].map(|body| {
            shared.intern(EncodedResource { ty: ResourceType::Cluster, name: "a".into(), hash, body: body.into() })
        });
        assert_eq!(forged.body.bytes(), &b"forged"[..]);
        assert!(Arc::ptr_eq(&own, &equal), "equal ones are shared");
    }
}
