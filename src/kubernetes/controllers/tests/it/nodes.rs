//! Nodes with the CNI plugin.

use http::Method;
use serde_json::{Value, json};

use crate::running::{cluster, define, request, start, until};

#[tokio::test]
async fn a_node_takes_pods_while_the_cni_plugin_is_there() {
    let Some(cluster) = cluster().await else { return };
    // Kubernetes adds a taint of its own to a new node.
    request(&cluster, Method::POST, "/api/v1/nodes", json!({"metadata": {"name": "a"}})).await;
    let _running = start(&cluster).await;
    let node = "/api/v1/nodes/a";
    until(&cluster, node, "/spec/taints/1/key", json!("NodeReadiness")).await;
    let pods = "/api/v1/namespaces/shop/pods";
    let pod = json!({"metadata": {"name": "cni", "labels": {"app": "kuma-cni"}},
        "spec": {"nodeName": "a", "containers": [{"name": "install-cni", "image": "cni"}]}});
    request(&cluster, Method::POST, pods, pod).await;
    for (is_ready, taint) in [("True", Value::Null), ("False", json!("NodeReadiness"))] {
        let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": is_ready}]});
        request(&cluster, Method::PATCH, &format!("{pods}/cni/status"), json!({"status": status})).await;
        until(&cluster, node, "/spec/taints/1/key", taint).await;
    }
}

#[tokio::test]
async fn multus_calls_the_cni_plugin_in_namespaces_with_sidecars() {
    let Some(cluster) = cluster().await else { return };
    let (group, plural) = ("k8s.cni.cncf.io", "network-attachment-definitions");
    define(&cluster, group, "v1", "NetworkAttachmentDefinition", plural).await;
    let _running = start(&cluster).await;
    let definition = format!("/apis/{group}/v1/namespaces/shop/{plural}/kuma-cni");
    until(&cluster, &definition, "/spec/config", json!("")).await;
    let label = json!({"metadata": {"labels": {"kuma.io/sidecar-injection": null}}});
    request(&cluster, Method::PATCH, "/api/v1/namespaces/shop", label).await;
    until(&cluster, &definition, "/metadata", Value::Null).await;
}
