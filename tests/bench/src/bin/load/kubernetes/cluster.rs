//! Writes the objects that users, kubelets and the controllers of Kubernetes would write.

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use hyper::Method;
use serde_json::{Value, json};
use test_cluster::TestCluster;

use crate::mesh::{MESH, Mesh, PODS_PER_NODE, PORT, SYSTEM_NAMESPACE, address, pod_name, policies, workload};
use crate::plan::TIMEOUT;
use crate::proxies::{Launch, Role};

/// Concurrent requests.
const WRITERS: usize = 16;
const CORE: &str = "/api/v1";
const DISCOVERY: &str = "/apis/discovery.k8s.io/v1";
const KUMA: &str = "/apis/kuma.io/v1alpha1";

pub(crate) struct Cluster {
    pub(super) servers: TestCluster,
    pub(super) mesh: Mesh,
    /// The ready Pods. A new one takes the place of the one that it replaces.
    pub(super) pods: Vec<usize>,
    client: kube::Client,
}

/// An endpoint in addition to [`Cluster::pods`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Starting,
    Ready,
    Terminating,
}

impl Cluster {
    pub(crate) async fn start(mesh: Mesh) -> Result<Self> {
        let servers = TestCluster::start(test_cluster::programs().await?).await?;
        servers.install_definitions().await?;
        servers.create_namespace(SYSTEM_NAMESPACE, json!({})).await?;
        for service in 0..mesh.namespaces.min(mesh.services) {
            servers.create_namespace(&mesh.namespace(service), json!({"kuma.io/sidecar-injection": "enabled"})).await?;
        }
        let cluster = Self { client: servers.client().await?, servers, mesh, pods: (0..mesh.pods).collect() };
        run_all((0..mesh.pods.div_ceil(PODS_PER_NODE)).map(|node| cluster.create_node(node))).await?;
        run_all((0..mesh.services).map(|service| cluster.create_service(service))).await?;
        run_all((0..mesh.pods).map(|pod| cluster.create_pod(pod, true))).await?;
        let default = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": MESH}});
        cluster.send(Method::POST, &format!("{KUMA}/meshes"), default).await?;
        run_all(policies::generate(mesh, 5670).iter().map(|policy| cluster.create_policy(policy))).await?;
        Ok(cluster)
    }

    /// The variables of a control plane that runs in this cluster.
    pub(crate) fn list_variables(&self) -> Result<Vec<(&'static str, String)>> {
        Ok(vec![
            ("KUBECONFIG", self.servers.kubeconfig()?.display().to_string()),
            ("KUMA_ENVIRONMENT", "kubernetes".to_owned()),
            ("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT", sandbox::free_port()?.to_string()),
        ])
    }

    /// Marks all policies as applied. They would wait forever for the Pods without a proxy, which is extra work.
    pub(super) async fn confirm_policies(&self) -> Result<()> {
        let ready = json!({
            "type": "Ready", "status": "True", "reason": "Applied", "message": "it is in effect",
            "observedGeneration": 1, "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        let status = json!({"status": {"observedGeneration": 1, "conditions": [ready]}});
        for kind in model::registry::KINDS.iter().copied().filter(|kind| kind.is_policy) {
            let path = model::crd::path(kind, SYSTEM_NAMESPACE);
            let list = test_cluster::send(&self.client, Method::GET, &path, &Value::Null).await?;
            let names = list["items"].as_array().into_iter().flatten().filter_map(|it| it["metadata"]["name"].as_str());
            run_all(
                names
                    .map(async |name| self.send(Method::PATCH, &format!("{path}/{name}/status"), status.clone()).await),
            )
            .await?;
        }
        Ok(())
    }

    pub(super) async fn remove_scope(&mut self) -> Result<()> {
        self.mesh.permitted = None;
        self.send(Method::DELETE, &format!("{KUMA}/namespaces/{SYSTEM_NAMESPACE}/meshscopes/permitted"), Value::Null)
            .await
    }

    pub(super) async fn create_pod(&self, pod: usize, is_ready: bool) -> Result<()> {
        let app = workload(self.mesh.service(pod));
        let labels = json!({"app": app, "version": "v1", "pod-template-hash": format!("7d4b{}", pod / self.mesh.pods)});
        let object = json!({
            "metadata": {"name": pod_name(pod), "labels": labels, "annotations": {"kuma.io/sidecar-injected": "true"}},
            "spec": {"serviceAccountName": app, "nodeName": self.node(pod), "containers": [
                {"name": "app", "image": "app", "ports": [{"name": "main", "containerPort": PORT}]},
                {"name": "kuma-sidecar", "image": "kuma-dp"},
            ]},
        });
        self.send(Method::POST, &self.path(CORE, pod, "pods"), object).await?;
        self.write_status(pod, is_ready).await
    }

    pub(super) async fn write_status(&self, pod: usize, is_ready: bool) -> Result<()> {
        let containers =
            ["app", "kuma-sidecar"].map(|name| json!({"name": name, "ready": is_ready, "state": {"running": {}}}));
        let status = json!({"status": {
            "phase": "Running", "podIP": address(pod), "podIPs": [{"ip": address(pod)}], "containerStatuses": containers,
            "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}],
        }});
        self.send(Method::PATCH, &self.path(CORE, pod, &format!("pods/{}/status", pod_name(pod))), status).await
    }

    /// Without a grace period the Pod is removed, and otherwise it is terminating.
    pub(super) async fn delete_pod(&self, pod: usize, grace_s: u32) -> Result<()> {
        let path = self.path(CORE, pod, &format!("pods/{}?gracePeriodSeconds={grace_s}", pod_name(pod)));
        self.send(Method::DELETE, &path, Value::Null).await
    }

    /// Updates the EndpointSlice for a Pod that starts or ends. Without a phase, it is not listed.
    pub(super) async fn write_slice(&self, pod: usize, phase: Option<Phase>) -> Result<()> {
        let service = self.mesh.service(pod);
        let path = self.path(DISCOVERY, pod, &format!("endpointslices/{}", workload(service)));
        self.send(Method::PUT, &path, self.slice(service, phase.map(|phase| (pod, phase)))).await
    }

    pub(super) async fn until_dataplane_is_deleted(&self, pod: usize) -> Result<()> {
        let path = self.path(KUMA, pod, &format!("dataplanes?fieldSelector=metadata.name={}", pod_name(pod)));
        let list = async || Ok(test_cluster::send(&self.client, Method::GET, &path, &Value::Null).await?);
        test_support::poll(&path, TIMEOUT, list, |list| list["items"] == json!([])).await.map(drop)
    }

    /// Requests the token of a Pod.
    pub(crate) async fn prepare_launch(&self, pod: usize) -> Result<Launch> {
        let path = self.path(CORE, pod, &format!("serviceaccounts/{}/token", workload(self.mesh.service(pod))));
        let request = json!({"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": pod_name(pod)}}});
        let response = test_cluster::send(&self.client, Method::POST, &path, &request).await?;
        Ok(Launch { pod, role: Role::Stored, token: response["status"]["token"].as_str().context("no token")?.into() })
    }

    async fn create_node(&self, node: usize) -> Result<()> {
        let name = self.node(node * PODS_PER_NODE);
        let labels =
            json!({"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": format!("zone-{}", node % 3)});
        self.send(Method::POST, &format!("{CORE}/nodes"), json!({"metadata": {"name": name, "labels": labels}})).await
    }

    async fn create_service(&self, service: usize) -> Result<()> {
        let metadata = json!({"name": workload(service)});
        let spec = json!({"selector": {"app": workload(service)}, "ports": ports()});
        self.send(Method::POST, &self.path(CORE, service, "serviceaccounts"), json!({"metadata": metadata})).await?;
        self.send(Method::POST, &self.path(CORE, service, "services"), json!({"metadata": metadata, "spec": spec}))
            .await?;
        self.send(Method::POST, &self.path(DISCOVERY, service, "endpointslices"), self.slice(service, None)).await
    }

    async fn create_policy(&self, policy: &Value) -> Result<()> {
        let kind = policy["type"].as_str().and_then(model::registry::by_name).context("unknown kind")?;
        // The webhook would add these.
        let labels = json!({
            "kuma.io/mesh": MESH, "kuma.io/origin": "zone", "kuma.io/zone": "default", "k8s.kuma.io/namespace": SYSTEM_NAMESPACE,
        });
        let object = json!({
            "apiVersion": "kuma.io/v1alpha1", "kind": policy["type"],
            "metadata": {"name": policy["name"], "labels": labels}, "spec": policy["spec"],
        });
        self.send(Method::POST, &model::crd::path(kind, SYSTEM_NAMESPACE), object).await
    }

    fn slice(&self, service: usize, further: Option<(usize, Phase)>) -> Value {
        let ready = self.pods[service..].iter().step_by(self.mesh.services).map(|pod| (*pod, Phase::Ready));
        let endpoints = ready.chain(further).map(|(pod, phase)| {
            json!({
                "addresses": [address(pod)], "nodeName": self.node(pod),
                "targetRef": {"kind": "Pod", "namespace": self.mesh.namespace(pod), "name": pod_name(pod)},
                "conditions": {
                    "ready": phase == Phase::Ready, "serving": phase != Phase::Starting, "terminating": phase == Phase::Terminating,
                },
            })
        });
        json!({
            "metadata": {"name": workload(service), "labels": {"kubernetes.io/service-name": workload(service)}},
            "addressType": "IPv4", "ports": ports(), "endpoints": endpoints.collect::<Value>(),
        })
    }

    fn node(&self, pod: usize) -> String {
        format!("node-{}", pod % self.mesh.pods / PODS_PER_NODE)
    }

    /// A path in the namespace of a Pod or service.
    fn path(&self, group: &str, pod: usize, rest: &str) -> String {
        format!("{group}/namespaces/{}/{rest}", self.mesh.namespace(pod))
    }

    async fn send(&self, method: Method, path: &str, object: Value) -> Result<()> {
        test_cluster::send(&self.client, method, path, &object).await.map(drop).with_context(|| path.to_owned())
    }
}

fn ports() -> Value {
    json!([{"name": "main", "port": PORT, "appProtocol": "http"}])
}

pub(crate) async fn run_all<T>(requests: impl Iterator<Item = impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    stream::iter(requests).buffer_unordered(WRITERS).try_collect().await
}
