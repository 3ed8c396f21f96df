//! The labels by which proxies choose endpoints as kube-proxy does. Unlike new fields, they pass through control planes of Kuma.

use model::Labels;
use model::labels::topology::{INTERNAL_TRAFFIC_POLICY, NODE_NAME, SESSION_AFFINITY, node_label_value, node_of};

use crate::objects::ServiceSpec;

/// Sets those of a MeshService. They have no effect on a headless Service.
pub(crate) fn set_service_labels(labels: &mut Labels, spec: &ServiceSpec) {
    for (key, value, wanted) in [
        (SESSION_AFFINITY, &spec.session_affinity, "ClientIP"),
        (INTERNAL_TRAFFIC_POLICY, &spec.internal_traffic_policy, "Local"),
    ] {
        labels.remove(key);
        if value == wanted && spec.addresses().next().is_some() {
            labels.insert(key.to_owned(), value.clone());
        }
    }
}

/// Makes the labels of a Dataplane name its Node.
pub(crate) fn set_node_label(labels: &mut Labels, node: &str) {
    let node = node_label_value(node);
    if !node.is_empty() && node_of(labels) != Some(&node) {
        labels.insert(NODE_NAME.to_owned(), node.into_owned());
    }
}
