//! The parts that the proxies of a mesh share, across its views.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{
    AccessPart, Affinity, DocumentsPart, EncodedPart, EndpointsPart, GatewayRoute, OutboundPart, OutboundResources,
};
use crate::generators::dns::DnsRecords;
use crate::policies::mesh_proxy_patch::Patches;
use crate::proxy_config::digest::{InputsHash, digest};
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

/// The parts that proxies share, by the hashes of their inputs.
#[derive(Default)]
pub(crate) struct SharedParts {
    counters: Mutex<Counters>,
    pub(crate) inbounds: Memo<EncodedPart>,
    pub(crate) passthroughs: Memo<EncodedPart>,
    pub(crate) other_ports: Memo<EncodedPart>,
    pub(crate) access: Memo<AccessPart>,
    pub(crate) address_shards: Memo<EncodedResource>,
    pub(crate) address_tables: Memo<Layer>,
    pub(crate) documents: Memo<DocumentsPart>,
    pub(crate) dns_records: Memo<DnsRecords>,
    pub(crate) outbounds: Memo<OutboundResources>,
    pub(crate) gateway_routes: Memo<GatewayRoute>,
    pub(crate) outbound_lists: Memo<OutboundPart>,
    pub(crate) endpoint_sets: Memo<EncodedResource>,
    pub(crate) endpoint_lists: Memo<EndpointsPart>,
    pub(crate) affinities: Memo<Affinity>,
    pub(crate) patches: Memo<Patches>,
    /// Hashes of the backends that routes lead to.
    pub(crate) backends: Memo<InputsHash>,
    /// By their content: different parts have many equal resources.
    resources: Memo<EncodedResource>,
}

impl SharedParts {
    pub(crate) fn count(&self, counter: fn(&mut Counters) -> &mut u64) {
        *counter(&mut lock(&self.counters)) += 1;
    }

    pub(crate) fn count_checked(&self, resources: usize) {
        lock(&self.counters).checked_resources += resources as u64;
    }

    pub(crate) fn counters(&self) -> Counters {
        *lock(&self.counters)
    }

    /// Deduplicates a resource. Its version can be forged, so the content decides.
    pub(crate) fn intern(&self, resource: EncodedResource) -> Arc<EncodedResource> {
        let key = digest((resource.ty, &resource.name, resource.body.bytes()));
        self.resources.get_or_make(key, || resource)
    }
}

impl fmt::Debug for SharedParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedParts").finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
