//! Pods.

use serde::Deserialize;
use serde_json::Value;

use super::metadata::{ObjectMeta, or_default};

/// A Pod.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodView {
    /// Its metadata.
    #[serde(deserialize_with = "or_default")]
    pub metadata: ObjectMeta,
    /// What it runs.
    #[serde(deserialize_with = "or_default")]
    pub spec: PodSpec,
    /// How it fares.
    #[serde(deserialize_with = "or_default")]
    pub status: PodStatus,
}

/// What a Pod runs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodSpec {
    /// Its containers.
    #[serde(deserialize_with = "or_default")]
    pub containers: Vec<ContainerView>,
    /// Containers that start before those; native sidecars are among them.
    #[serde(deserialize_with = "or_default")]
    pub init_containers: Vec<ContainerView>,
    /// Its volumes.
    #[serde(deserialize_with = "or_default")]
    pub volumes: Vec<VolumeView>,
    /// Resources for all containers together.
    pub resources: Option<Value>,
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
}

/// A container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerView {
    /// Its name.
    pub name: String,
    /// `Always` makes an init container a native sidecar.
    pub restart_policy: Option<String>,
    /// The ports that it names.
    #[serde(deserialize_with = "or_default")]
    pub ports: Vec<ContainerPort>,
    /// Where volumes appear in it.
    #[serde(deserialize_with = "or_default")]
    pub volume_mounts: Vec<Value>,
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
    /// Its name.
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
    /// By a request.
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

/// How a Pod fares.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodStatus {
    /// `Pending`, `Running`, `Succeeded`, `Failed` or `Unknown`.
    #[serde(deserialize_with = "or_default")]
    pub phase: String,
    /// Its first address; empty before it has one.
    #[serde(rename = "podIP", deserialize_with = "or_default")]
    pub pod_ip: String,
    /// All its addresses.
    #[serde(rename = "podIPs", deserialize_with = "or_default")]
    pub pod_ips: Vec<PodAddress>,
    /// When its node took it on, in RFC 3339 and UTC.
    pub start_time: Option<String>,
    /// Why it is in its phase.
    #[serde(deserialize_with = "or_default")]
    pub reason: String,
    /// What holds for it.
    #[serde(deserialize_with = "or_default")]
    pub conditions: Vec<PodCondition>,
    /// Of its containers.
    #[serde(deserialize_with = "or_default")]
    pub container_statuses: Vec<ContainerStatus>,
    /// Of its init containers.
    #[serde(deserialize_with = "or_default")]
    pub init_container_statuses: Vec<ContainerStatus>,
}

/// Something that holds for a Pod, or not.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodCondition {
    /// `Ready` or another type.
    #[serde(rename = "type")]
    pub kind: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// Since when, in RFC 3339 and UTC.
    #[serde(rename = "lastTransitionTime")]
    pub since: Option<String>,
}

/// An address of a Pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct PodAddress {
    /// The address.
    pub ip: String,
}

impl PodView {
    /// The container or init container with this name.
    pub fn container(&self, name: &str) -> Option<&ContainerView> {
        self.spec.containers.iter().chain(&self.spec.init_containers).find(|container| container.name == name)
    }

    /// False if it is being deleted, or its condition `Ready` is not true. The kubelet reports that together with the address.
    pub fn is_ready(&self) -> bool {
        self.metadata.deletion_timestamp.is_none()
            && self.status.conditions.iter().all(|condition| condition.kind != "Ready" || condition.status == "True")
    }
}

impl PodStatus {
    /// Whether the Pod has ended. Its status still has its addresses, but Kubernetes gives them to other Pods.
    pub fn has_ended(&self) -> bool {
        self.phase == "Succeeded" || self.phase == "Failed" || self.reason == "Evicted"
    }

    /// The latest time at which its node has started the Pod, its network or one of its containers. These texts sort by time.
    pub fn last_start(&self) -> Option<&str> {
        let network = self.conditions.iter().filter(|it| it.kind == "PodReadyToStartContainers" && it.status == "True");
        let containers = self.container_statuses.iter().chain(&self.init_container_statuses);
        let of_containers = containers.filter_map(|container| Some(&container.state.running.as_ref()?.started_at));
        network.map(|it| &it.since).chain(of_containers).chain([&self.start_time]).filter_map(Option::as_deref).max()
    }

    /// Whether this is an address of the Pod now.
    pub fn has_address(&self, ip: &str) -> bool {
        self.addresses().any(|own| own == ip)
    }

    /// The addresses that the Pod has now. The first one can come twice.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        let all = std::iter::once(&self.pod_ip).chain(self.pod_ips.iter().map(|own| &own.ip));
        all.map(String::as_str).filter(|ip| !ip.is_empty() && !self.has_ended())
    }
}

/// How a container fares.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ContainerStatus {
    /// Its name.
    pub name: String,
    /// Whether it takes requests.
    pub ready: bool,
    /// Whether it runs.
    #[serde(deserialize_with = "or_default")]
    pub state: ContainerState,
}

/// Whether a container runs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ContainerState {
    /// How it ended; absent while it waits or runs.
    pub terminated: Option<ContainerEnd>,
    /// Absent unless it runs.
    pub running: Option<ContainerRun>,
}

/// A container that runs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerRun {
    /// Since when, in RFC 3339 and UTC.
    pub started_at: Option<String>,
}

/// How a container ended.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerEnd {
    /// 0 when it succeeded.
    pub exit_code: i32,
}
