//! Controllers on a real API server.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use http::Method;
use kubernetes_client::KubernetesApi;
use kubernetes_controllers::{KubernetesControllerSettings, SidecarAway, Sidecars};
use kubernetes_convert::controllers::gateway_api::gateways::GatewayPodSettings;
use kubernetes_convert::controllers::{CniPods, DataplaneSettings};
use kubernetes_store::{ElectionSettings, KubernetesStore};
use model::Resource;
use model::labels::Site;
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::eventually;
use tokio::sync::mpsc;

pub(crate) const KUMA: &str = "/apis/kuma.io/v1alpha1/namespaces/shop";

pub(crate) fn settings() -> KubernetesControllerSettings {
    KubernetesControllerSettings {
        errors: Default::default(),
        protocol_from_port_name: None,
        dataplane: DataplaneSettings {
            site: Site::Zone { name: "east".to_owned(), federated: false, kubernetes: true },
            system_namespace: "kuma-system".to_owned(),
            ignored_selector_labels: Vec::new(),
            node_labels_to_copy: Vec::new(),
            workload_labels: Vec::new(),
        },
        allowed_namespaces: Vec::new(),
        zone: "east".to_owned(),
        concurrency: 10,
        instance: "test".to_owned(),
        gateway_pods: GatewayPodSettings { image: "kuma-dp".to_owned(), reserved_ports: Vec::new() },
        has_cni_plugin: true,
        cni_pods: Some(CniPods { namespace: "shop".to_owned(), app: "kuma-cni".to_owned() }),
    }
}

/// Tells which sidecars are asked to end. The first one that is asked refuses, and one with the name `silent` never answers.
struct AskedSidecars {
    names: mpsc::UnboundedSender<String>,
    has_answered: AtomicBool,
}

#[async_trait]
impl Sidecars for AskedSidecars {
    async fn end(&self, dataplane: &Arc<Resource>) -> Result<(), SidecarAway> {
        self.names.send(dataplane.key.name.to_string()).unwrap();
        if dataplane.key.name.starts_with("silent") {
            std::future::pending::<()>().await;
        }
        let answers = self.has_answered.swap(true, Ordering::Relaxed);
        answers.then_some(()).ok_or_else(|| SidecarAway("no answer".to_owned()))
    }
}

/// An API server with the definitions and the namespaces that controllers need. `None` where there is none.
pub(crate) async fn cluster() -> Option<TestCluster> {
    let cluster = TestCluster::start_or_skip().await?;
    cluster.create_namespace("kuma-system", json!({})).await.unwrap();
    cluster.create_namespace("shop", json!({"kuma.io/sidecar-injection": "enabled"})).await.unwrap();
    cluster.install_definitions().await.unwrap();
    Some(cluster)
}

/// Creates the mesh `default`.
pub(crate) async fn create_mesh(cluster: &TestCluster) {
    let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": "default"}});
    request(cluster, Method::POST, "/apis/kuma.io/v1alpha1/meshes", mesh).await;
}

/// The store of running controllers, and the names of Dataplanes whose sidecars they ask to end.
pub(crate) async fn start(cluster: &TestCluster) -> (KubernetesStore, mpsc::UnboundedReceiver<String>) {
    start_with(cluster, settings()).await
}

/// The same with other settings.
pub(crate) async fn start_with(
    cluster: &TestCluster,
    settings: KubernetesControllerSettings,
) -> (KubernetesStore, mpsc::UnboundedReceiver<String>) {
    start_as(kubernetes_client::connect(Some(cluster.config().await.unwrap())).await.unwrap(), settings).await
}

/// The same with the rights of another client.
pub(crate) async fn start_as(
    api: KubernetesApi,
    settings: KubernetesControllerSettings,
) -> (KubernetesStore, mpsc::UnboundedReceiver<String>) {
    let election = ElectionSettings {
        identity: "test".to_owned(),
        lease_duration: Duration::from_secs(15),
        renew_deadline: Duration::from_secs(10),
    };
    let store = KubernetesStore::open(api.clone(), "kuma-system", "zone", election).await.unwrap();
    let (names, asked) = mpsc::unbounded_channel();
    let sidecars = Arc::new(AskedSidecars { names, has_answered: AtomicBool::new(false) });
    let leadership = store::Store::leadership(&store);
    let controlled = store.clone();
    let run = move |_| kubernetes_controllers::run(api.clone(), controlled.clone(), sidecars.clone(), settings.clone());
    tokio::spawn(store::while_leading(leadership, run));
    (store, asked)
}

pub(crate) async fn request(cluster: &TestCluster, method: Method, path: &str, object: Value) -> Value {
    cluster.request(method, path, &object).await.unwrap()
}

/// Waits until an object is there and has what is expected at a place.
pub(crate) async fn until(cluster: &TestCluster, path: &str, pointer: &str, expected: Value) {
    let what = format!("{path} has {expected} at {pointer}");
    let read = async || {
        let object = cluster.request(Method::GET, path, &Value::Null).await.unwrap_or_default();
        Ok(object.pointer(pointer).cloned().unwrap_or_default())
    };
    test_support::until(&what, read, |found| *found == expected).await.unwrap();
}

/// Defines a type of others, without its schema. Waits until it is served.
pub(crate) async fn define(cluster: &TestCluster, group: &str, version: &str, kind: &str, plural: &str) {
    let anything = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": format!("{plural}.{group}"),
            "annotations": {"api-approved.kubernetes.io": "unapproved, for tests"},
        },
        "spec": {
            "group": group,
            "scope": if kind == "GatewayClass" { "Cluster" } else { "Namespaced" },
            "names": {"kind": kind, "listKind": format!("{kind}List"), "plural": plural, "singular": kind.to_lowercase()},
            "versions": [{"name": version, "served": true, "storage": true, "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": anything}}],
        },
    });
    request(cluster, Method::POST, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition).await;
    let served = eventually("the type is served", async || {
        let served = cluster.request(Method::GET, &format!("/apis/{group}/{version}"), &Value::Null).await;
        let names = served.map(|served| served["resources"].clone()).unwrap_or_default();
        names.as_array().into_iter().flatten().any(|resource| resource["name"] == format!("{plural}/status"))
    });
    served.await.unwrap();
}
