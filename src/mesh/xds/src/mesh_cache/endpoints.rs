//! The clusters that need endpoints, and their encoded endpoints.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Fault, Kri};

use super::{Affinity, EndpointsVersion, SharedParts};
use crate::generators::outbound::EndpointLabels;
use crate::policies::locality::TopologyLevel;
use crate::proxy_config::Layer;
use crate::proxy_config::digest::{InputsHash, digest};

/// A cluster that gets its endpoints from the control plane.
#[derive(Clone, Debug)]
pub(crate) struct EdsCluster {
    pub(crate) name: Arc<str>,
    pub(crate) destination: Kri,
    /// The labels that it or its listeners read.
    pub(crate) labels: EndpointLabels,
    pub(crate) topology: TopologyLevel,
}

/// Clusters that need endpoints, ordered by their unique names.
#[derive(Clone, Debug, Default)]
pub(crate) struct EdsClusters {
    pub(crate) list: Vec<Arc<EdsCluster>>,
    pub(crate) hash: InputsHash,
    /// The finest level among them.
    pub(crate) topology: TopologyLevel,
}

/// If a name occurs twice, the later cluster wins, with the labels of both.
impl FromIterator<Arc<EdsCluster>> for EdsClusters {
    fn from_iter<I: IntoIterator<Item = Arc<EdsCluster>>>(clusters: I) -> Self {
        let mut by_name = BTreeMap::<_, Arc<EdsCluster>>::new();
        for mut eds in clusters {
            if let Some(former) = by_name.get(&eds.name).filter(|former| former.labels != eds.labels) {
                Arc::make_mut(&mut eds).labels.add(&former.labels);
            }
            by_name.insert(Arc::clone(&eds.name), eds);
        }
        let inputs = by_name.iter().map(|(name, eds)| (name, &eds.destination, &eds.labels));
        let topology = by_name.values().map(|eds| eds.topology).max().unwrap_or_default();
        Self { topology, hash: digest(inputs.collect::<Vec<_>>()), list: by_name.into_values().collect() }
    }
}

/// The endpoints of a list of clusters.
#[derive(Debug)]
pub(crate) struct EndpointsPart {
    /// In the order of the clusters.
    pub(crate) layer: Layer,
    /// By the index of the cluster.
    pub(crate) unapplied: BTreeMap<usize, Fault>,
    /// A hash of all inputs except the endpoints of the view.
    pub(crate) class: InputsHash,
    pub(crate) version: EndpointsVersion,
    pub(crate) _affinity: Option<Arc<Affinity>>,
}

impl EndpointsPart {
    /// The same part with another version of the endpoints, if a proxy has generated it.
    pub(crate) fn successor(&self, shared: &SharedParts, version: EndpointsVersion) -> Option<Arc<Self>> {
        shared.endpoint_lists.get(digest((self.class, version)))
    }
}
