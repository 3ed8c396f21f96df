//! The status of Pods and their containers.

use serde::Deserialize;

use super::metadata::or_default;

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
    #[serde(deserialize_with = "or_default")]
    pub container_statuses: Vec<ContainerStatus>,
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
#[serde(default, rename_all = "camelCase")]
pub struct ContainerStatus {
    pub name: String,
    #[serde(deserialize_with = "or_default")]
    pub image: String,
    /// Whether it takes requests.
    pub ready: bool,
    /// Whether it runs.
    #[serde(deserialize_with = "or_default")]
    pub state: ContainerState,
    /// How its previous run ended.
    #[serde(deserialize_with = "or_default")]
    pub last_state: ContainerState,
}

/// Whether a container runs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ContainerState {
    /// How it ended; absent while it waits or runs.
    pub terminated: Option<ContainerEnd>,
    /// Absent unless it runs.
    pub running: Option<ContainerRun>,
    /// Absent unless it waits.
    pub waiting: Option<ContainerWait>,
}

/// Why a container does not run yet.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ContainerWait {
    /// Such as `PodInitializing` or `ImagePullBackOff`.
    #[serde(deserialize_with = "or_default")]
    pub reason: String,
    /// The error of the kubelet.
    #[serde(deserialize_with = "or_default")]
    pub message: String,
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
    /// Such as `Error`, `StartError` or `OOMKilled`.
    #[serde(deserialize_with = "or_default")]
    pub reason: String,
    /// The error of the container runtime, or the end of its log.
    #[serde(deserialize_with = "or_default")]
    pub message: String,
}
