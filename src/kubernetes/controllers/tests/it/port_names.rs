//! Whether the name of a port gives its protocol, in a new installation and in an upgraded one.

use http::Method;
use kubernetes_controllers::KubernetesControllerSettings;
use model::FaultReason::PortNamesNotUsed;
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::eventually;

use crate::running::{KUMA, create_mesh, request, settings, start_with, until};

const SERVICES: &str = "/api/v1/namespaces/shop/services";

/// Runs the controllers until a new Service with the port `http` has this protocol, and is reported or not.
async fn expect_protocol(cluster: &TestCluster, setting: Option<bool>, name: &str, protocol: &str, is_reported: bool) {
    let settings = KubernetesControllerSettings { protocol_from_port_name: setting, ..settings() };
    let errors = settings.errors.clone();
    let (store, _) = start_with(cluster, settings).await;
    let spec = json!({"selector": {"app": name}, "ports": [{"name": "http", "port": 80}]});
    request(cluster, Method::POST, SERVICES, json!({"metadata": {"name": name}, "spec": spec})).await;
    until(cluster, &format!("{KUMA}/meshservices/{name}"), "/spec/ports/0/appProtocol", json!(protocol)).await;
    let is_as_expected =
        async || errors.unapplied().iter().any(|fault| fault.reason == PortNamesNotUsed) == is_reported;
    eventually("check lists the ports that would change", is_as_expected).await.unwrap();
    store.close().await;
}

pub(crate) async fn only_a_new_installation_takes_protocols_from_names_by_default(cluster: &TestCluster) {
    create_mesh(cluster).await;
    // An earlier release has left a MeshService, and no record that the installation was new.
    expect_protocol(cluster, Some(false), "earlier", "tcp", false).await;
    expect_protocol(cluster, None, "upgraded", "tcp", true).await;
    expect_protocol(cluster, Some(true), "decided", "http", false).await;
    for name in ["earlier", "upgraded", "decided"] {
        request(cluster, Method::DELETE, &format!("{SERVICES}/{name}"), Value::Null).await;
        request(cluster, Method::DELETE, &format!("{KUMA}/meshservices/{name}"), Value::Null).await;
    }
    for name in ["new", "restarted"] {
        expect_protocol(cluster, None, name, "http", false).await;
    }
}
