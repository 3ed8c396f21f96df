//! `kuma-cp run` beside a real API server. Skipped without one.
#![allow(clippy::unwrap_used, reason = "a test that unwraps nothing fails, as it should")]

mod slow_api_server;
mod throttle;

use std::time::Duration;

use http::Method;
use sandbox::{Process, Sandbox, free_ports};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::eventually;

const MESHES: &str = "/apis/kuma.io/v1alpha1/meshes";

/// A control plane and the address of its API.
fn start(sandbox: &Sandbox, cluster: &TestCluster, name: &str) -> (Process, String) {
    start_with(sandbox, cluster, name, &[])
}

fn start_with(sandbox: &Sandbox, cluster: &TestCluster, name: &str, more: &[(&str, String)]) -> (Process, String) {
    let ports = free_ports::<5>().unwrap();
    let [api, https, proxies, diagnostics, webhooks] = ports.map(|port| port.to_string());
    let directory = sandbox.dir().join(name);
    let mut variables = vec![
        ("KUBECONFIG", cluster.kubeconfig().unwrap().display().to_string()),
        ("KUMA_ENVIRONMENT", "kubernetes".to_owned()),
        ("KUMA_GENERAL_WORK_DIR", directory.display().to_string()),
        ("KUMA_API_SERVER_HTTP_PORT", api.clone()),
        ("KUMA_API_SERVER_HTTPS_PORT", https),
        ("KUMA_DP_SERVER_PORT", proxies),
        ("KUMA_DIAGNOSTICS_SERVER_PORT", diagnostics),
        ("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT", webhooks),
    ];
    // The last one of a name counts.
    variables.extend(more.iter().cloned());
    let log = sandbox.dir().join(format!("{name}.log"));
    let process = Process::start(name, &sandbox.bin("kuma-cp"), &["run"], &variables, log).unwrap();
    (process, format!("http://127.0.0.1:{api}"))
}

async fn get(url: String) -> reqwest::Result<reqwest::Response> {
    sandbox::http_client().build()?.get(url).send().await
}

async fn total(api: &str, path: &str) -> Option<u64> {
    let answer = get(format!("{api}{path}")).await.ok()?;
    answer.json::<Value>().await.ok()?["total"].as_u64()
}

#[tokio::test]
async fn a_control_plane_starts_on_an_empty_cluster_and_another_takes_over() {
    let Some(cluster) = TestCluster::start_or_skip().await else { return };
    let sandbox = Sandbox::for_control_planes().unwrap();
    cluster.create_namespace("kuma-system", json!({})).await.unwrap();

    // Without definitions it says what to do.
    let (mut lost, _) = start(&sandbox, &cluster, "lost");
    assert!(!lost.ended(Duration::from_secs(60)).await.unwrap().success());
    assert!(lost.log().contains("kumactl install crds | kubectl apply -f -"), "{}", lost.log_tail());

    cluster.install_definitions().await.unwrap();
    let exported = json!({"metadata": {"creationTimestamp": "2020-01-01T00:00:00Z"}}).to_string();
    for (name, annotations) in [
        ("of-kuma", json!({"k8s.kuma.io/mesh-defaults-generated": "true"})),
        ("exported", json!({"kubectl.kubernetes.io/last-applied-configuration": exported})),
    ] {
        let metadata = json!({"name": name, "annotations": annotations});
        let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": metadata});
        cluster.request(Method::POST, MESHES, &mesh).await.unwrap();
    }
    let (mut first, api) = start(&sandbox, &cluster, "first");
    let has_defaults = async || total(&api, "/meshes/default/meshtimeouts").await == Some(2);
    first.wait_until("the default mesh has its policies", Duration::from_secs(60), has_defaults).await.unwrap();

    // A mesh of a user gets the same, once.
    let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": "own"}});
    cluster.request(Method::POST, MESHES, &mesh).await.unwrap();
    let has_defaults = async || total(&api, "/meshes/own/meshretries").await == Some(1);
    first.wait_until("the new mesh has its policies", Duration::from_secs(60), has_defaults).await.unwrap();
    let is_marked = eventually("the mesh is marked", async || {
        let mesh = cluster.request(Method::GET, &format!("{MESHES}/own"), &Value::Null).await.unwrap();
        mesh["metadata"]["annotations"]["k8s.kuma.io/mesh-defaults-generated"] == "true"
    });
    is_marked.await.unwrap();
    for (mesh, expected) in [("default", 1), ("own", 1), ("of-kuma", 0), ("exported", 0)] {
        for kind in ["meshscopes", "meshpassthroughs", "meshidentities", "meshtrafficpermissions"] {
            assert_eq!(total(&api, &format!("/meshes/{mesh}/{kind}")).await, Some(expected), "{kind} of {mesh}");
        }
        let stored = cluster.request(Method::GET, &format!("{MESHES}/{mesh}"), &Value::Null).await.unwrap();
        assert_eq!(stored["spec"]["mode"], json!((expected == 1).then_some("Encrypted")), "{mesh}");
    }
    let retry = "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshretries/mesh-retry-all-own";
    cluster.request(Method::DELETE, retry, &Value::Null).await.unwrap();

    // The second one follows, and leads as soon as the first one has ended.
    let (mut second, api) = start(&sandbox, &cluster, "second");
    let follows = async || total(&api, "/meshes").await == Some(4);
    second.wait_until("it serves", Duration::from_secs(60), follows).await.unwrap();
    assert!(first.stop().await.unwrap().success());
    let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": "later"}});
    cluster.request(Method::POST, MESHES, &mesh).await.unwrap();
    let has_defaults = async || total(&api, "/meshes/later/meshretries").await == Some(1);
    second.wait_until("it leads", Duration::from_secs(30), has_defaults).await.unwrap();
    assert_eq!(total(&api, "/meshes/own/meshretries").await, Some(0), "what was deleted does not come back");
    second.stop().await.unwrap();
}

#[tokio::test]
async fn a_zone_on_kubernetes_takes_policies_of_its_global_control_plane() {
    let Some(cluster) = TestCluster::start_or_skip().await else { return };
    let sandbox = Sandbox::for_control_planes().unwrap();
    cluster.create_namespace("kuma-system", json!({})).await.unwrap();
    cluster.install_definitions().await.unwrap();
    let port = sandbox::free_port().unwrap().to_string();
    let of_global = [
        ("KUMA_ENVIRONMENT", "universal".to_owned()),
        ("KUMA_STORE_TYPE", "memory".to_owned()),
        ("KUMA_MODE", "global".to_owned()),
        ("KUMA_MULTIZONE_GLOBAL_KDS_GRPC_PORT", port.clone()),
        ("KUMA_MULTIZONE_GLOBAL_KDS_AUTH_TYPE", "none".to_owned()),
    ];
    let (mut global, api) = start_with(&sandbox, &cluster, "global", &of_global);
    let serves = async || total(&api, "/meshes").await == Some(1);
    global.wait_until("it serves", Duration::from_secs(60), serves).await.unwrap();
    let of_zone = [
        ("KUMA_MULTIZONE_ZONE_NAME", "east".to_owned()),
        ("KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS", format!("grpcs://127.0.0.1:{port}")),
        ("KUMA_MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY", "true".to_owned()),
    ];
    let (mut zone, of_zone) = start_with(&sandbox, &cluster, "zone", &of_zone);
    let has_policies = async || total(&of_zone, "/meshes/default/meshtimeouts").await == Some(2);
    zone.wait_until("it has the policies", Duration::from_secs(60), has_policies).await.unwrap();
    let timeouts = "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshtimeouts";
    let stored = cluster.request(Method::GET, timeouts, &Value::Null).await.unwrap();
    let labels = &stored["items"][0]["metadata"]["labels"];
    assert_eq!(labels["kuma.io/origin"], "global", "{stored}");

    // And the other way round: what runs in the zone is known at the global control plane.
    let service = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshService",
        "metadata": {"name": "web", "labels": {"kuma.io/mesh": "default", "kuma.io/origin": "zone"}},
        "spec": {"ports": [{"port": 80, "appProtocol": "http"}]}});
    let services = "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshservices";
    cluster.request(Method::POST, services, &service).await.unwrap();
    let is_known = async || total(&api, "/meshes/default/meshservices").await == Some(1);
    global.wait_until("it knows the service", Duration::from_secs(60), is_known).await.unwrap();
    global.stop().await.unwrap();

    // The memory store is lost, so this one has another cluster ID, and no mesh.
    let without_mesh = [&of_global[..], &[("KUMA_DEFAULTS_SKIP_MESH_CREATION", "true".to_owned())]].concat();
    let (mut global, api) = start_with(&sandbox, &cluster, "new-global", &without_mesh);
    let read = async |url: String| get(url).await.ok()?.json::<Value>().await.ok();
    let has_id = async || read(api.clone()).await.is_some_and(|index| index["clusterId"] != "");
    global.wait_until("it has an ID", Duration::from_secs(60), has_id).await.unwrap();
    let cluster_id = read(api.clone()).await.unwrap()["clusterId"].take();
    let command = format!("confirm-global {}", cluster_id.as_str().unwrap());
    let asks = async || read(format!("{of_zone}/faults")).await.is_some_and(|it| it.to_string().contains(&command));
    zone.wait_until("it asks for a confirmation", Duration::from_secs(60), asks).await.unwrap();
    assert_eq!(total(&of_zone, "/meshes/default/meshtimeouts").await, Some(2));
    let confirmation = sandbox::http_client().build().unwrap().post(format!("{of_zone}/confirm-global"));
    confirmation.json(&json!({"clusterId": cluster_id})).send().await.unwrap().error_for_status().unwrap();
    let is_empty = async || total(&of_zone, "/meshes").await == Some(0);
    zone.wait_until("it follows the new one", Duration::from_secs(60), is_empty).await.unwrap();
    zone.stop().await.unwrap();
    global.stop().await.unwrap();
}
