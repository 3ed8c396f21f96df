//! The node and the availability zone of a caller, by which a Kubernetes Service can choose its endpoints.

use model::Labels;
use model::labels::topology::{TOPOLOGY_ZONE, node_of};

/// How much of its location decides about the endpoints of a caller. Callers that are equal in this share them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum TopologyLevel {
    #[default]
    Cluster,
    Zone,
    Node,
}

/// Where a caller runs.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct CallerLocation<'a> {
    pub(crate) zone: Option<&'a str>,
    pub(crate) node: Option<&'a str>,
}

impl<'a> CallerLocation<'a> {
    /// The location of a Dataplane with these labels, down to `level`.
    pub(crate) fn new(labels: &'a Labels, level: TopologyLevel) -> Self {
        Self {
            zone: labels.get(TOPOLOGY_ZONE).map(String::as_str).filter(|_| level >= TopologyLevel::Zone),
            node: node_of(labels).filter(|_| level >= TopologyLevel::Node),
        }
    }
}
