//! Pods.

use model::Labels;
use serde::Deserialize;
use serde_json::Value;

use super::metadata::{ObjectMeta, or_default};
use super::pod_status::PodStatus;

/// A Pod.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodView {
    #[serde(deserialize_with = "or_default")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "or_default")]
    pub spec: PodSpec,
    #[serde(deserialize_with = "or_default")]
    pub status: PodStatus,
}

/// The spec of a Pod.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodSpec {
    #[serde(deserialize_with = "or_default")]
    pub containers: Vec<ContainerView>,
    /// Containers that start before those; native sidecars are among them.
    #[serde(deserialize_with = "or_default")]
    pub init_containers: Vec<ContainerView>,
    #[serde(deserialize_with = "or_default")]
    pub volumes: Vec<VolumeView>,
    /// Resources for all containers together.
    pub resources: Value,
    /// Its service account.
    #[serde(deserialize_with = "or_default")]
    pub service_account_name: String,
    /// The node that it was put on.
    #[serde(deserialize_with = "or_default")]
    pub node_name: String,
    /// Whether containers that end are started again: `Always` when empty, `OnFailure` or `Never`.
    #[serde(deserialize_with = "or_default")]
    pub restart_policy: String,
    /// Whether it has the addresses of its node.
    #[serde(deserialize_with = "or_default")]
    pub host_network: bool,
    /// Whether it sees the processes of its node.
    #[serde(rename = "hostPID", deserialize_with = "or_default")]
    pub host_pid: bool,
    /// False gives it a user namespace of its own.
    pub host_users: Option<bool>,
    /// As whom its containers run, unless they say so themselves.
    #[serde(deserialize_with = "or_default")]
    pub security_context: SecurityContext,
    /// Its operating system.
    #[serde(deserialize_with = "or_default")]
    pub os: PodOs,
    /// Labels that its node must have.
    #[serde(deserialize_with = "or_default")]
    pub node_selector: Labels,
    /// Its container runtime; empty for the default one.
    #[serde(deserialize_with = "or_default")]
    pub runtime_class_name: String,
    /// Where its name servers come from: `ClusterFirst` when empty, `ClusterFirstWithHostNet`, `Default` or `None`.
    #[serde(deserialize_with = "or_default")]
    pub dns_policy: String,
}

impl PodSpec {
    /// Its containers and init containers.
    pub fn all_containers(&self) -> impl Iterator<Item = &ContainerView> {
        self.containers.iter().chain(&self.init_containers)
    }

    /// Whether it has requests or limits for all containers together.
    pub fn has_pod_resources(&self) -> bool {
        let has = |field| self.resources[field].as_object().is_some_and(|amounts| !amounts.is_empty());
        has("requests") || has("limits")
    }

    /// Whether it asks the name server of the cluster, with the search domains for the names of Services.
    pub fn has_cluster_dns(&self) -> bool {
        self.dns_policy != "Default" && self.dns_policy != "None"
    }
}

/// The operating system of a Pod.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodOs {
    /// `linux` or `windows`; may be empty.
    pub name: String,
}

/// A container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerView {
    pub name: String,
    /// `Always` makes an init container a native sidecar.
    pub restart_policy: Option<String>,
    /// The ports that it names.
    #[serde(deserialize_with = "or_default")]
    pub ports: Vec<ContainerPort>,
    /// Its `requests` and `limits`.
    pub resources: Value,
    /// As whom it runs.
    #[serde(deserialize_with = "or_default")]
    pub security_context: SecurityContext,
    /// Whether it has to be restarted.
    pub liveness_probe: Option<ProbeView>,
    /// Whether it takes requests.
    pub readiness_probe: Option<ProbeView>,
    /// Whether it has started.
    pub startup_probe: Option<ProbeView>,
}

/// A port of a container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerPort {
    /// Its name; may be empty.
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    /// Its number.
    pub container_port: u16,
    /// The port of the node that leads to it; 0 for none.
    #[serde(deserialize_with = "or_default")]
    pub host_port: u16,
    /// `TCP` when empty.
    #[serde(deserialize_with = "or_default")]
    pub protocol: String,
}

impl ContainerPort {
    /// Whether it takes connections of TCP.
    pub fn is_tcp(&self) -> bool {
        self.protocol.is_empty() || self.protocol == "TCP"
    }
}

/// A volume.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct VolumeView {
    pub name: String,
}

/// As whom a container runs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SecurityContext {
    /// The user.
    pub run_as_user: Option<i64>,
}

/// A probe: one of its ways is set.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProbeView {
    pub http_get: Option<HttpProbeView>,
    /// By a connection.
    pub tcp_socket: Option<TcpProbeView>,
    /// By the health service of gRPC.
    pub grpc: Option<GrpcProbeView>,
    /// Seconds that an answer may take; 1 when absent.
    pub timeout_seconds: Option<i64>,
}

/// A probe by a request.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpProbeView {
    /// Port of the container.
    pub port: PortRef,
    /// Path of the request.
    #[serde(deserialize_with = "or_default")]
    pub path: String,
    /// `HTTP` when empty.
    #[serde(deserialize_with = "or_default")]
    pub scheme: String,
    /// Headers of the request, each with `name` and `value`.
    #[serde(deserialize_with = "or_default")]
    pub http_headers: Vec<Value>,
}

/// A probe by a connection.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct TcpProbeView {
    /// Port of the container.
    pub port: PortRef,
}

/// A probe by the health service of gRPC.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct GrpcProbeView {
    /// Port of the container.
    pub port: u16,
    /// The service that is asked for.
    pub service: Option<String>,
}

/// A port by number or by name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub enum PortRef {
    /// Its number.
    Number(u16),
    /// Its name, or its number as text.
    Name(String),
}

impl Default for PortRef {
    fn default() -> Self {
        Self::Number(0)
    }
}

impl PortRef {
    /// The port of a container that is meant; `None` when none has that name.
    pub fn resolve(&self, ports: &[ContainerPort]) -> Option<u16> {
        let name = match self {
            Self::Number(number) => return Some(*number).filter(|number| *number != 0),
            Self::Name(name) => name,
        };
        let named = || ports.iter().find(|port| !name.is_empty() && port.name == *name);
        name.parse().ok().or_else(|| named().map(|port| port.container_port))
    }
}

impl PodView {
    /// The container or init container with this name.
    pub fn container(&self, name: &str) -> Option<&ContainerView> {
        self.spec.all_containers().find(|container| container.name == name)
    }

    /// Whether it is an instance of a MeshGateway. The label does not make one of a Pod whose traffic is redirected.
    pub fn is_gateway(&self) -> bool {
        self.metadata.labels.contains_key(model::labels::GATEWAY)
            && !self.metadata.annotations.contains_key(crate::annotations::TRANSPARENT_PROXY_CONFIG)
    }

    /// False if it is being deleted, or its condition `Ready` is not true. The kubelet reports that together with the address.
    pub fn is_ready(&self) -> bool {
        self.metadata.deletion_timestamp.is_none() && self.ready_condition() != Some(false)
    }

    /// Whether the kubelet has reported that it runs and is ready. That stays so for a while during its deletion.
    pub fn is_reported_ready(&self) -> bool {
        self.status.phase == "Running" && self.ready_condition() == Some(true)
    }

    fn ready_condition(&self) -> Option<bool> {
        self.status.conditions.iter().find(|condition| condition.kind == "Ready").map(|ready| ready.status == "True")
    }
}
