//! Gateways of the Gateway API. These cases share the cluster of `http_routes.rs`.

use http::Method;
use model::registry::{MESH_GATEWAY, MESH_HTTP_ROUTE, SECRET};
use serde_json::{Value, json};
use store::Store;
use test_cluster::TestCluster;
use test_support::eventually;

use crate::running::{request, settings, start_as, start_with, until};

const VERSION: &str = "gateway.networking.k8s.io/v1beta1";
const CORE: &str = "/api/v1/namespaces/default";

/// Creates the object `edge`, and returns its path.
async fn create(cluster: &TestCluster, kind: &str, namespace: &str, spec: Value) -> String {
    let directory = format!("/apis/{VERSION}/namespaces/{namespace}/{}s", kind.to_lowercase());
    let object = json!({"apiVersion": VERSION, "kind": kind, "metadata": {"name": "edge"}, "spec": spec});
    request(cluster, Method::POST, &directory, object).await;
    format!("{directory}/edge")
}

/// Creates the Service `web` and a route to it, and waits until that is accepted.
async fn route_to_web(cluster: &TestCluster, namespace: &str, parent: Value) {
    let spec = json!({"selector": {"app": "web"}, "ports": [{"port": 80, "appProtocol": "http"}]});
    request(
        cluster,
        Method::POST,
        &format!("/api/v1/namespaces/{namespace}/services"),
        json!({"metadata": {"name": "web"}, "spec": spec}),
    )
    .await;
    let spec = json!({"parentRefs": [parent], "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]});
    let route = create(cluster, "HTTPRoute", namespace, spec).await;
    for condition in [0, 1] {
        until(cluster, &route, &format!("/status/parents/0/conditions/{condition}/status"), json!("True")).await;
    }
}

pub(crate) async fn a_gateway_is_run_with_its_certificate_and_its_routes(cluster: &TestCluster) {
    let settings = settings();
    let errors = settings.errors.clone();
    let (store, _asked) = start_with(cluster, settings).await;
    let until_stored = async |expected: [usize; 3]| {
        let count =
            async || Ok([MESH_GATEWAY, SECRET, MESH_HTTP_ROUTE].map(|kind| store.snapshot().list_kind(kind).count()));
        test_support::until("the resources are stored", count, |it| *it == expected).await.unwrap();
    };
    let pair = rcgen::generate_simple_self_signed(["shop.example.com".to_owned()]).unwrap();
    let data = json!({"tls.crt": pair.cert.pem(), "tls.key": pair.signing_key.serialize_pem()});
    let secrets = "/api/v1/namespaces/shop/secrets";
    request(cluster, Method::POST, secrets, json!({"metadata": {"name": "tls"}, "stringData": data})).await;
    let from = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "namespace": "default"});
    let grant = create(cluster, "ReferenceGrant", "shop", json!({"from": [from], "to": [{"kind": "Secret"}]})).await;

    // The ServiceAccount of somebody else is not used.
    request(cluster, Method::POST, &format!("{CORE}/serviceaccounts"), json!({"metadata": {"name": "edge-kuma"}}))
        .await;
    let tls = json!({"certificateRefs": [{"name": "tls", "namespace": "shop"}]});
    let spec = json!({"gatewayClassName": "kuma", "listeners": [{"name": "https", "port": 443, "protocol": "HTTPS", "tls": tls}]});
    let gateway = create(cluster, "Gateway", "default", spec).await;
    let deployment = "/apis/apps/v1/namespaces/default/deployments/edge-kuma";
    until(cluster, &gateway, "/status/conditions/1/reason", json!("NoResources")).await;
    until(cluster, deployment, "/metadata", Value::Null).await;
    request(cluster, Method::DELETE, &format!("{CORE}/serviceaccounts/edge-kuma"), Value::Null).await;
    until(cluster, &gateway, "/status/conditions/1/reason", json!("Pending")).await;
    assert!(errors.unapplied()[0].message.contains("no ready Pod"));

    // Its own fields are repaired, and others are kept.
    let change = json!({"spec": {"replicas": 3, "template": {"spec": {"serviceAccountName": "other"}}}});
    request(cluster, Method::PATCH, deployment, change).await;
    until(cluster, deployment, "/spec/template/spec/serviceAccountName", json!("edge-kuma")).await;
    until(cluster, deployment, "/spec/replicas", json!(3)).await;

    // This namespace is not in the mesh.
    route_to_web(cluster, "default", json!({"name": "edge"})).await;
    until(cluster, &gateway, "/status/listeners/0/attachedRoutes", json!(1)).await;

    request(cluster, Method::PATCH, &format!("{secrets}/tls"), json!({"stringData": {"tls.key": "broken"}})).await;
    until(cluster, &gateway, "/status/listeners/0/conditions/2/reason", json!("InvalidCertificateRef")).await;
    until_stored([1, 1, 1]).await;
    request(cluster, Method::DELETE, &grant, Value::Null).await;
    until_stored([1, 0, 1]).await;
    request(cluster, Method::DELETE, &gateway, Value::Null).await;
    until_stored([0, 0, 0]).await;
    until(cluster, "/apis/kuma.io/v1alpha1/namespaces/default/meshservices/web", "/metadata", Value::Null).await;
    eventually("the errors are cleared", async || errors.unapplied().is_empty()).await.unwrap();
}

pub(crate) async fn without_the_rights_for_gateways_the_routes_of_services_work(cluster: &TestCluster) {
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let role = json!({"metadata": {"name": "mesh"}, "rules": [
        {"apiGroups": ["", "kuma.io", "coordination.k8s.io", "discovery.k8s.io"], "resources": ["*"], "verbs": ["*"]},
        {"apiGroups": ["*"], "resources": ["httproutes", "httproutes/status", "referencegrants"], "verbs": ["*"]}]});
    request(cluster, Method::POST, &format!("{rbac}/clusterroles"), role).await;
    let binding = json!({"metadata": {"name": "mesh"}, "roleRef": {"kind": "ClusterRole", "name": "mesh"},
        "subjects": [{"kind": "User", "name": "mesh"}]});
    request(cluster, Method::POST, &format!("{rbac}/clusterrolebindings"), binding).await;
    let mut config = cluster.config().await.unwrap();
    config.auth_info.impersonate = Some("mesh".to_owned());
    let api = kubernetes_client::connect(Some(config)).await.unwrap();
    eventually("the role applies", async || api.get::<Value>(CORE).await.is_ok()).await.unwrap();
    let _running = start_as(api, settings()).await;
    route_to_web(cluster, "shop", json!({"group": "", "kind": "Service", "name": "web"})).await;
}
