//! Keeps Pods away from nodes where the CNI plugin is not in place: nothing would redirect their traffic.

use serde_json::{Value, json};

use crate::objects::{NodeView, PodView};

/// Kuma's key of the taint.
const KEY: &str = "NodeReadiness";

/// The Pods that put the CNI plugin on their nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CniPods {
    /// Their namespace.
    pub namespace: String,
    /// Their label `app`.
    pub app: String,
}

impl CniPods {
    /// Whether a Pod is one of them.
    pub fn contain(&self, pod: &PodView) -> bool {
        pod.metadata.namespace == self.namespace && pod.metadata.labels.get("app") == Some(&self.app)
    }

    /// Whether the plugin works on any node. If not, it is misconfigured or being uninstalled: taints would stop the whole
    /// cluster, and might outlast the control plane.
    pub fn are_in_use(&self, pods: &[PodView]) -> bool {
        pods.iter().any(|pod| self.contain(pod) && pod.is_reported_ready() && pod.metadata.deletion_timestamp.is_none())
    }

    /// The taints that a Node should have; `None` when it has them. `pods` are those of the namespace.
    pub fn taints(&self, node: &NodeView, pods: &[PodView]) -> Option<Vec<Value>> {
        let mut there = pods.iter().filter(|pod| self.contain(pod) && pod.spec.node_name == node.metadata.name);
        let takes_pods = there.any(PodView::is_reported_ready) || !self.are_in_use(pods);
        let is_own = |taint: &Value| taint["key"] == KEY && taint["effect"] == "NoSchedule";
        if takes_pods != node.spec.taints.iter().any(is_own) {
            return None;
        }
        let mut taints: Vec<_> = node.spec.taints.iter().filter(|taint| !is_own(taint)).cloned().collect();
        taints.extend((!takes_pods).then(|| json!({"key": KEY, "effect": "NoSchedule"})));
        Some(taints)
    }
}
