//! The encoded resources of a part of a configuration, and what could not be applied to them.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::Fault;

use super::EdsClusters;
use crate::generators::dns::DnsRecords;
use crate::generators::outbound::EndpointLabels;
use crate::proxy_config::{ChainGrants, EncodedResource, Layer, ResourceType};
use crate::split::AcceptedIdentities;

/// An encoded part of the configuration.
#[derive(Clone, Debug, Default)]
pub(crate) struct EncodedPart {
    pub(crate) clusters: Layer,
    pub(crate) listeners: Layer,
    pub(crate) secrets: Layer,
    /// The routes, filters, identities and grants were split from the listeners.
    pub(crate) routes: Layer,
    pub(crate) filters: Layer,
    pub(crate) identities: Vec<AcceptedIdentities>,
    pub(crate) grants: Vec<Arc<ChainGrants>>,
    /// Whether the listeners are sent with their tags.
    pub(crate) needs_tags: bool,
    /// The clusters that need endpoints.
    pub(crate) eds: EdsClusters,
    /// The labels of endpoints that its resources refer to.
    pub(crate) labels: EndpointLabels,
    pub(crate) problems: Problems,
}

/// The policies and patches that could not be applied to a part.
#[derive(Clone, Debug, Default)]
pub(crate) struct Problems {
    pub(crate) unapplied: Vec<Fault>,
    /// Resources that Envoy would reject, by their names.
    pub(crate) left_out: Vec<(ResourceType, String)>,
    /// The modifications of patches that match nothing in the part; `None` if it is not patched.
    pub(crate) unmatched: Option<BTreeSet<usize>>,
    /// How much patches have added, in bytes.
    pub(crate) patched_len: usize,
}

impl Problems {
    /// Adds the problems of another part.
    pub(crate) fn add(&mut self, other: &Self) {
        self.unapplied.extend_from_slice(&other.unapplied);
        self.left_out.extend_from_slice(&other.left_out);
        self.patched_len += other.patched_len;
        if let Some(others) = &other.unmatched {
            self.unmatched.get_or_insert_with(|| others.clone()).retain(|index| others.contains(index));
        }
    }
}

/// The accepted identities and the runtime keys of split listeners.
#[derive(Debug)]
pub(crate) struct AccessPart {
    pub(crate) secrets: Layer,
    pub(crate) runtime: Layer,
    pub(crate) grants: Arc<[Arc<ChainGrants>]>,
    /// The key has its address and those of the grants, so they must not be reused.
    pub(crate) _bundle: Option<Arc<EncodedResource>>,
}

/// The listener from which kuma-dp reads DNS names and its telemetry settings.
#[derive(Debug, Default)]
pub(crate) struct DocumentsPart {
    pub(crate) encoded: EncodedPart,
    /// Kept for other workloads.
    pub(crate) _records: Option<Arc<DnsRecords>>,
}
