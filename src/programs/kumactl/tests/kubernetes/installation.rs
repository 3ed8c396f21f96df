//! An API server with the manifests, and a control plane that serves webhooks with the rights that they give it.

use std::process::Command;

use http::Method;
use kubernetes_client::KubernetesApi;
use model::labels::Site;
use model::yaml;
use serde_json::{Value, json};
use test_cluster::TestCluster;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use webhooks::ControlPlaneWebhooks;

const ACCOUNT: &str = "system:serviceaccount:kuma-system:kuma-control-plane";

pub(crate) struct Installation {
    pub(crate) cluster: TestCluster,
    stop: CancellationToken,
    /// `None` when it was stopped.
    webhooks: Option<JoinHandle<()>>,
    _dir: tempfile::TempDir,
}

impl Installation {
    /// `None` where there is no API server.
    pub(crate) async fn start() -> Option<Self> {
        let cluster = TestCluster::start_or_skip().await?;
        let (webhook_configurations, others): (Vec<_>, Vec<_>) =
            manifests().into_iter().partition(|manifest| manifest["webhooks"].is_array());
        for manifest in others {
            apply(&cluster, &manifest).await;
        }
        let dir = tempfile::tempdir().unwrap();
        let stop = CancellationToken::new();
        let api = kubernetes_client::connect(Some(cluster.config_of(ACCOUNT, &[]).await.unwrap())).await.unwrap();
        let (port, webhooks) = serve_webhooks(&api, dir.path(), &stop).await;
        for mut configuration in webhook_configurations {
            reach_directly(&mut configuration, port);
            apply(&cluster, &configuration).await;
        }
        let installation = Self { cluster, stop, webhooks: Some(webhooks), _dir: dir };
        installation.wait_for_webhooks().await;
        Some(installation)
    }

    /// A request of a user with all rights, who is not the control plane.
    pub(crate) async fn request(&self, method: Method, path: &str, object: &Value) -> Result<Value, String> {
        self.cluster.request(method, path, object).await.map_err(|error| error.to_string())
    }

    /// The API server knows new webhooks after a moment, and their certificate when the control plane has told it.
    async fn wait_for_webhooks(&self) {
        let too_long = "a".repeat(64);
        let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": too_long}});
        test_support::eventually("the webhooks answer", async || {
            let path = "/apis/kuma.io/v1alpha1/meshes?dryRun=All";
            let answer = self.request(Method::POST, path, &mesh).await;
            answer.is_err_and(|error| error.contains("cannot be longer than 63 characters"))
        })
        .await
        .unwrap();
    }

    /// Ends the webhooks, as if no control plane was there.
    pub(crate) async fn stop_webhooks(&mut self) {
        self.stop.cancel();
        if let Some(webhooks) = self.webhooks.take() {
            webhooks.await.unwrap();
        }
    }
}

fn manifests() -> Vec<Value> {
    let output = Command::new(env!("CARGO_BIN_EXE_kumactl")).args(["install", "control-plane"]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    yaml::read_all(&String::from_utf8(output.stdout).unwrap()).unwrap()
}

async fn apply(cluster: &TestCluster, manifest: &Value) {
    let version = manifest["apiVersion"].as_str().unwrap();
    let kind = manifest["kind"].as_str().unwrap();
    let api = if version.contains('/') { format!("/apis/{version}") } else { format!("/api/{version}") };
    let namespace = manifest["metadata"]["namespace"].as_str().map(|name| format!("/namespaces/{name}"));
    let path = format!("{api}{}/{}s", namespace.unwrap_or_default(), kind.to_lowercase());
    cluster.request(Method::POST, &path, manifest).await.unwrap_or_else(|error| panic!("{path}: {error}: {manifest}"));
}

/// There is no node through which the API server could reach a Service.
fn reach_directly(configuration: &mut Value, port: u16) {
    for webhook in configuration["webhooks"].as_array_mut().unwrap() {
        let path = webhook["clientConfig"]["service"]["path"].as_str().unwrap().to_owned();
        webhook["clientConfig"] = json!({"url": format!("https://127.0.0.1:{port}{path}")});
    }
}

async fn serve_webhooks(api: &KubernetesApi, dir: &std::path::Path, stop: &CancellationToken) -> (u16, JoinHandle<()>) {
    let variable = |name: &str| match name {
        "KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_ADDRESS" => Some("127.0.0.1".to_owned()),
        "KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT" => Some("0".to_owned()),
        "KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERTIFICATE_HOSTS" => Some("127.0.0.1".to_owned()),
        "KUMA_RUNTIME_KUBERNETES_ALLOWED_USERS" => Some(ACCOUNT.to_owned()),
        _ => None,
    };
    let (tree, _) = settings::load(None, &variable, Ok).unwrap();
    let site = Site::Zone { name: "default".to_owned(), federated: false, kubernetes: true };
    let webhooks =
        ControlPlaneWebhooks::bind(api, &tree, site, |kind, document| (kind.codec.validate)(document), dir, None, None)
            .await
            .unwrap();
    webhooks.replicas.set(Box::new(EarlierReplica)).unwrap();
    (webhooks.address().unwrap().port(), tokio::spawn(webhooks.run(stop.clone())))
}

/// It supports every resource but those named `too-new`.
#[derive(Debug)]
struct EarlierReplica;

#[async_trait::async_trait]
impl webhooks::ReplicaSupport for EarlierReplica {
    async fn explain_unsupported(&self, resource: &model::Resource) -> Option<String> {
        resource.key.name.starts_with("too-new").then(|| "upgrade all replicas".to_owned())
    }
}
