//! What the operator sets: `runtime.kubernetes.injector`, and what the control plane tells its proxies.

use std::collections::BTreeMap;

use model::Labels;
use model::kinds::duration::GoDuration;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use settings::{SettingsError, SettingsTree, keys};

use crate::objects::Quantity;

/// `runtime.kubernetes.injector`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InjectorSettings {
    /// Whether a CNI plugin redirects traffic, instead of an init container.
    pub cni_enabled: bool,
    /// Port on which the proxy answers the probes of applications; 0 turns that off.
    pub application_probe_proxy_port: u16,
    /// ContainerPatches that all sidecars get.
    pub container_patches: Vec<String>,
    /// Labels of Pods that get no sidecar.
    pub exceptions: InjectionExceptions,
    /// The sidecar.
    pub sidecar_container: SidecarSettings,
    /// The container that redirects traffic.
    pub init_container: InitContainerSettings,
    /// The container that checks what the CNI plugin did.
    pub validation_container: ValidationContainerSettings,
    /// Traffic that is left alone.
    pub sidecar_traffic: SidecarTrafficSettings,
    /// The name server in the sidecar.
    #[serde(rename = "builtinDNS")]
    pub builtin_dns: BuiltinDnsSettings,
    /// Identities of SPIRE.
    pub spire: SpireSettings,
}

impl InjectorSettings {
    /// Reads the section from the settings of a control plane.
    ///
    /// # Errors
    /// If the injector cannot use a value.
    pub fn from_tree(tree: &SettingsTree) -> Result<Self, SettingsError> {
        Self::deserialize(tree.json(keys::INJECTOR_SECTION))
            .map_err(|error| SettingsError::Invalid(format!("{}: {error}", keys::INJECTOR_SECTION)))
    }
}

impl Default for InjectorSettings {
    fn default() -> Self {
        Self::from_tree(SettingsTree::defaults()).expect("the defaults are valid")
    }
}

/// Labels of Pods that get no sidecar.
#[derive(Clone, Debug, Deserialize)]
pub struct InjectionExceptions {
    /// Values by key; `*` stands for any.
    pub labels: Labels,
}

/// The sidecar.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SidecarSettings {
    pub image: String,
    /// The user ID. Traffic of this user is not redirected.
    pub uid: i64,
    pub gid: i64,
    /// How long it drains connections when its Pod is deleted.
    pub drain_time: GoDuration,
    /// Additional environment variables.
    pub env_vars: BTreeMap<String, String>,
    /// Port to which inbound traffic is redirected.
    pub redirect_port_inbound: u16,
    /// Port to which outbound traffic is redirected.
    pub redirect_port_outbound: u16,
    /// Address families whose traffic is redirected.
    pub ip_family_mode: String,
    /// Whether the application starts after the proxy is ready.
    pub wait_for_dataplane_ready: bool,
    pub readiness_probe: ProbeSettings,
    pub liveness_probe: ProbeSettings,
    pub startup_probe: ProbeSettings,
    /// Its requests and limits.
    pub resources: ContainerResources,
}

/// The timing and thresholds of a probe, as in Kubernetes.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProbeSettings {
    pub initial_delay_seconds: u32,
    pub timeout_seconds: u32,
    pub period_seconds: u32,
    /// Successes after which a container is ready. Only the readiness probe has this setting.
    #[serde(default)]
    pub success_threshold: u32,
    pub failure_threshold: u32,
}

/// The resource requests and limits of a container.
#[derive(Clone, Debug, Deserialize)]
pub struct ContainerResources {
    /// The amounts that are reserved for the container.
    pub requests: ResourceAmounts,
    /// The amounts that the container may use at most.
    pub limits: ResourceAmounts,
}

/// Amounts of CPU and memory.
#[derive(Clone, Debug, Deserialize)]
pub struct ResourceAmounts {
    /// As a limit, 0 means none.
    pub cpu: Quantity,
    pub memory: Quantity,
}

/// The container that redirects traffic.
#[derive(Clone, Debug, Deserialize)]
pub struct InitContainerSettings {
    pub image: String,
    /// Its requests and limits.
    pub resources: ContainerResources,
}

/// The container that checks what the CNI plugin did.
#[derive(Clone, Debug, Deserialize)]
pub struct ValidationContainerSettings {
    /// Its requests and limits.
    pub resources: ContainerResources,
}

/// Traffic that is left alone where neither the Pod nor the ConfigMap says so.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SidecarTrafficSettings {
    /// Ports of the workload.
    #[serde(deserialize_with = "read_ports")]
    pub exclude_inbound_ports: Vec<u16>,
    /// Ports that the workload calls.
    #[serde(deserialize_with = "read_ports")]
    pub exclude_outbound_ports: Vec<u16>,
    /// Addresses that call the workload.
    #[serde(rename = "excludeInboundIPs")]
    pub exclude_inbound_ips: Vec<String>,
    /// Addresses that the workload calls.
    #[serde(rename = "excludeOutboundIPs")]
    pub exclude_outbound_ips: Vec<String>,
}

/// Reads ports from numbers, or from strings: the settings keep every list as strings.
fn read_ports<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u16>, D::Error> {
    let parse = |item: Value| {
        let port = item.as_str().map_or_else(|| item.to_string().parse(), str::parse::<u16>);
        port.map_err(|_| serde::de::Error::custom(format_args!("sidecarTraffic: expected a port, got {item}")))
    };
    Vec::<Value>::deserialize(deserializer)?.into_iter().map(parse).collect()
}

/// The name server in the sidecar.
#[derive(Clone, Debug, Deserialize)]
pub struct BuiltinDnsSettings {
    pub enabled: bool,
    pub port: u16,
}

/// Identities of SPIRE.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SpireSettings {
    /// Whether sidecars reach its agent where their Pods do not say.
    pub enabled: bool,
    /// Where the socket of the agent appears.
    pub mount_path: String,
}

/// Whether the cluster runs native sidecars: containers that start before the others of their Pod, and end after them.
/// `version` is what the API server answers at `/version`.
pub fn has_native_sidecars(version: &Value) -> bool {
    let number = |field: &str| {
        let text = version[field].as_str().unwrap_or_default();
        let digits = text.find(|c: char| !c.is_ascii_digit()).map_or(text, |end| &text[..end]);
        digits.parse::<u32>().unwrap_or_default()
    };
    (number("major"), number("minor")) >= (1, 29)
}

/// What sidecars need to know of their control plane, and of the cluster.
#[derive(Clone, Debug)]
pub struct ProxyDefaults {
    /// Where the control plane takes proxies.
    pub control_plane_url: String,
    /// The certificate authority of that address, in PEM.
    pub ca_cert: String,
    /// Port of Envoy's admin API.
    pub admin_port: u16,
    /// Port on which the sidecar tells whether it is ready.
    pub readiness_port: u16,
    /// Whether the cluster runs native sidecars: from Kubernetes 1.29 on.
    pub has_native_sidecars: bool,
}

impl ProxyDefaults {
    /// The host of [`Self::control_plane_url`]: `SERVICE.NAMESPACE`.
    pub fn control_plane_host(&self) -> &str {
        let url = &self.control_plane_url;
        url.split_once("://").map_or(&**url, |(_, rest)| rest).split([':', '/']).next().unwrap_or_default()
    }
}
