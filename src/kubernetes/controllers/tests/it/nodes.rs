//! Nodes with the CNI plugin.

use http::Method;
use serde_json::{Value, json};
use test_cluster::{SharedCluster, TestCluster};

use crate::running::{cluster, define, request, start, until};

#[test]
fn nodes_and_namespaces_follow_the_cni_plugin() {
    let Some(shared) = SharedCluster::start(cluster()) else { return };
    shared.run(a_node_takes_pods_while_the_cni_plugin_is_there);
    // Last, because it changes the namespace.
    shared.run(multus_calls_the_cni_plugin_in_namespaces_with_sidecars);
}

async fn a_node_takes_pods_while_the_cni_plugin_is_there(cluster: &TestCluster) {
    // Kubernetes adds a taint of its own to a new node.
    request(cluster, Method::POST, "/api/v1/nodes", json!({"metadata": {"name": "a"}})).await;
    let _running = start(cluster).await;
    let node = "/api/v1/nodes/a";
    let pods = "/api/v1/namespaces/shop/pods";
    for name in ["a", "b"] {
        let pod = json!({"metadata": {"name": name, "labels": {"app": "kuma-cni"}},
            "spec": {"nodeName": name, "containers": [{"name": "install-cni", "image": "cni"}]}});
        request(cluster, Method::POST, pods, pod).await;
    }
    let tainted = || json!("NodeReadiness");
    // At the end the plugin works on no node.
    for (pod, is_ready, taint) in
        [("b", "True", tainted()), ("a", "True", Value::Null), ("a", "False", tainted()), ("b", "False", Value::Null)]
    {
        let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": is_ready}]});
        request(cluster, Method::PATCH, &format!("{pods}/{pod}/status"), json!({"status": status})).await;
        until(cluster, node, "/spec/taints/1/key", taint).await;
    }
}

async fn multus_calls_the_cni_plugin_in_namespaces_with_sidecars(cluster: &TestCluster) {
    let group = "k8s.cni.cncf.io";
    let plural = "network-attachment-definitions";
    define(cluster, group, "v1", "NetworkAttachmentDefinition", plural).await;
    let _running = start(cluster).await;
    let definition = format!("/apis/{group}/v1/namespaces/shop/{plural}/kuma-cni");
    until(cluster, &definition, "/spec/config", json!("")).await;
    let label = json!({"metadata": {"labels": {"kuma.io/sidecar-injection": null}}});
    request(cluster, Method::PATCH, "/api/v1/namespaces/shop", label).await;
    until(cluster, &definition, "/metadata", Value::Null).await;
}
