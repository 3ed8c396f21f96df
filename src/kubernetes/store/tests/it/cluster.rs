//! The API server of a test.

use std::borrow::Borrow;
use std::time::Duration;

use http::Method;
use kubernetes_client::KubernetesApi;
use kubernetes_store::{ElectionSettings, KubernetesStore};
use serde_json::{Value, json};
use test_cluster::TestCluster;

/// The namespace of the control plane.
pub(crate) const SYSTEM: &str = "kuma-system";

/// An API server with the system namespace and the CRDs.
pub(crate) struct Fixture {
    pub(crate) cluster: TestCluster,
}

impl Borrow<TestCluster> for Fixture {
    fn borrow(&self) -> &TestCluster {
        &self.cluster
    }
}

impl Fixture {
    /// `None` if the test is skipped.
    pub(crate) async fn start() -> Option<Self> {
        let cluster = TestCluster::start_or_skip().await?;
        cluster.create_namespace(SYSTEM, json!({})).await.unwrap();
        cluster.install_definitions().await.unwrap();
        Some(Self { cluster })
    }

    /// Deletes the resources that tests create.
    pub(crate) async fn clean(&self) {
        let custom = ["meshes", "meshtrusts", "dataplanes", "dataplaneinsights", "meshtimeouts"];
        let custom = custom.map(|plural| format!("/apis/kuma.io/v1alpha1/{plural}"));
        let core = ["secrets", "configmaps"].map(|plural| format!("/api/v1/namespaces/{SYSTEM}/{plural}"));
        for path in custom.iter().chain(&core) {
            let all = self.get(path).await;
            for object in all["items"].as_array().unwrap() {
                let name = &object["metadata"]["name"];
                let namespace = &object["metadata"]["namespace"];
                let directory = match namespace.as_str().filter(|_| path.starts_with("/apis")) {
                    Some(namespace) => path.replace("/v1alpha1/", &format!("/v1alpha1/namespaces/{namespace}/")),
                    None => path.clone(),
                };
                self.request(Method::DELETE, &format!("{directory}/{}", name.as_str().unwrap()), Value::Null).await;
            }
        }
    }

    /// A client of the administrator.
    pub(crate) async fn api(&self) -> KubernetesApi {
        kubernetes_client::connect(Some(self.cluster.config().await.unwrap())).await.unwrap()
    }

    /// Opens the store as one of several processes.
    pub(crate) async fn open(&self, identity: &str) -> KubernetesStore {
        KubernetesStore::open(self.api().await, SYSTEM, "zone", election(identity)).await.unwrap()
    }

    /// A request of somebody else.
    pub(crate) async fn request(&self, method: Method, path: &str, object: Value) -> Value {
        self.cluster.request(method, path, &object).await.unwrap()
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        self.request(Method::GET, path, Value::Null).await
    }
}

/// Short times, so that an election takes no longer than a test may.
pub(crate) fn election(identity: &str) -> ElectionSettings {
    ElectionSettings {
        identity: identity.to_owned(),
        lease_duration: Duration::from_secs(3),
        renew_deadline: Duration::from_secs(2),
    }
}
