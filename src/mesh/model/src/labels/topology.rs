//! Labels by which Kubernetes chooses the endpoints of a Service for each caller.

use std::borrow::Cow;

use sha2::{Digest, Sha256};

use crate::meta::Labels;

/// `ClientIP` on a MeshService whose Service has that `sessionAffinity`.
pub const SESSION_AFFINITY: &str = "k8s.kuma.io/session-affinity";
/// `Local` on a MeshService whose Service has that `internalTrafficPolicy`.
pub const INTERNAL_TRAFFIC_POLICY: &str = "k8s.kuma.io/internal-traffic-policy";
/// The Node of a Dataplane as [`node_label_value`], unless `kubernetes.io/hostname` has the same value.
pub const NODE_NAME: &str = "k8s.kuma.io/node-name";
/// The availability zone of a Node and its Dataplanes. It is unrelated to the zones of Kuma.
pub const TOPOLOGY_ZONE: &str = "topology.kubernetes.io/zone";

/// The Node of a Dataplane with these labels, as [`node_label_value`].
pub fn node_of(labels: &Labels) -> Option<&str> {
    labels.get(NODE_NAME).or_else(|| labels.get("kubernetes.io/hostname")).map(String::as_str)
}

/// The name of a Node, or its hash if it is longer than the 63 bytes of a label value.
pub fn node_label_value(name: &str) -> Cow<'_, str> {
    if name.len() <= 63 {
        return name.into();
    }
    format!("{:032x}", Sha256::digest(name).first_chunk().copied().map_or(0, u128::from_be_bytes)).into()
}
