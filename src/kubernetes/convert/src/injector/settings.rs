//! What the operator sets: `runtime.kubernetes.injector`, and what the control plane tells its proxies.

use std::collections::BTreeMap;

use model::kinds::duration::GoDuration;
use serde::Deserialize;
use serde_json::Value;

use crate::objects::Quantity;

/// `runtime.kubernetes.injector`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, rename_all = "camelCase")]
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

impl Default for InjectorSettings {
    fn default() -> Self {
        Self {
            cni_enabled: false,
            application_probe_proxy_port: 9001,
            container_patches: Vec::new(),
            exceptions: InjectionExceptions::default(),
            sidecar_container: SidecarSettings::default(),
            init_container: InitContainerSettings::default(),
            validation_container: ValidationContainerSettings::default(),
            sidecar_traffic: SidecarTrafficSettings::default(),
            builtin_dns: BuiltinDnsSettings::default(),
            spire: SpireSettings::default(),
        }
    }
}

/// Labels of Pods that get no sidecar.
#[derive(Clone, Debug, Deserialize)]
#[serde(default)]
pub struct InjectionExceptions {
    /// Values by key; `*` stands for any.
    pub labels: BTreeMap<String, String>,
}

impl Default for InjectionExceptions {
    fn default() -> Self {
        // The Pods by which OpenShift builds images and rolls out.
        let keys = ["openshift.io/build.name", "openshift.io/deployer-pod-for.name"];
        Self { labels: keys.map(|key| (key.to_owned(), "*".to_owned())).into() }
    }
}

/// The sidecar.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SidecarSettings {
    pub image: String,
    /// As whom it runs; traffic of this user is not redirected.
    pub uid: i64,
    /// Its group.
    pub gid: i64,
    /// How long it serves after the end of its Pod was asked for.
    pub drain_time: GoDuration,
    /// More variables of its environment.
    pub env_vars: BTreeMap<String, String>,
    /// Port to which inbound traffic is redirected.
    pub redirect_port_inbound: u16,
    /// Port to which outbound traffic is redirected.
    pub redirect_port_outbound: u16,
    /// Address families whose traffic is redirected.
    pub ip_family_mode: String,
    /// Whether the application starts after the proxy is ready.
    pub wait_for_dataplane_ready: bool,
    /// Whether it takes requests.
    pub readiness_probe: ProbeSettings,
    /// Whether it has to be restarted.
    pub liveness_probe: ProbeSettings,
    /// Whether it has started.
    pub startup_probe: ProbeSettings,
    /// Its requests and limits.
    pub resources: ContainerResources,
}

impl Default for SidecarSettings {
    fn default() -> Self {
        let soon = ProbeSettings {
            initial_delay_seconds: 1,
            timeout_seconds: 3,
            period_seconds: 5,
            success_threshold: 1,
            failure_threshold: 12,
        };
        Self {
            image: "kuma/kuma-dp:latest".to_owned(),
            uid: 5678,
            gid: 5678,
            drain_time: GoDuration::from_secs(30),
            env_vars: BTreeMap::new(),
            redirect_port_inbound: 15006,
            redirect_port_outbound: 15001,
            ip_family_mode: "dualstack".to_owned(),
            wait_for_dataplane_ready: false,
            liveness_probe: ProbeSettings { initial_delay_seconds: 60, ..soon.clone() },
            startup_probe: ProbeSettings { failure_threshold: 360, ..soon.clone() },
            readiness_probe: soon,
            resources: ContainerResources::new(["50m", "64Mi"], ["0", "512Mi"]),
        }
    }
}

/// How often a probe asks, and what its answers mean.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProbeSettings {
    /// Seconds before the first.
    pub initial_delay_seconds: u32,
    /// Seconds that an answer may take.
    pub timeout_seconds: u32,
    /// Seconds between two.
    pub period_seconds: u32,
    /// Successes after which a container is ready.
    pub success_threshold: u32,
    /// Failures after which it is not.
    pub failure_threshold: u32,
}

/// What a container is promised, and what it may use.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ContainerResources {
    /// The amounts that are reserved for the container.
    pub requests: ResourceAmounts,
    /// The amounts that the container may use at most.
    pub limits: ResourceAmounts,
}

impl ContainerResources {
    fn new([cpu, memory]: [&str; 2], [cpu_max, memory_max]: [&str; 2]) -> Self {
        let amounts = |cpu: &str, memory: &str| ResourceAmounts {
            cpu: Quantity(cpu.to_owned()),
            memory: Quantity(memory.to_owned()),
        };
        Self { requests: amounts(cpu, memory), limits: amounts(cpu_max, memory_max) }
    }
}

/// Processors and memory.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ResourceAmounts {
    /// Processors; 0 for no limit.
    pub cpu: Quantity,
    /// Memory.
    pub memory: Quantity,
}

/// The container that redirects traffic.
#[derive(Clone, Debug, Deserialize)]
#[serde(default)]
pub struct InitContainerSettings {
    pub image: String,
    /// Its requests and limits.
    pub resources: ContainerResources,
}

impl Default for InitContainerSettings {
    fn default() -> Self {
        Self {
            image: "kuma/kuma-init:latest".to_owned(),
            resources: ContainerResources::new(["20m", "20M"], ["0", "50M"]),
        }
    }
}

/// The container that checks what the CNI plugin did.
#[derive(Clone, Debug, Deserialize)]
#[serde(default)]
pub struct ValidationContainerSettings {
    /// Its requests and limits.
    pub resources: ContainerResources,
}

impl Default for ValidationContainerSettings {
    fn default() -> Self {
        Self { resources: ContainerResources::new(["20m", "20M"], ["0", "50M"]) }
    }
}

/// Traffic that is left alone where neither the Pod nor the ConfigMap says so.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SidecarTrafficSettings {
    /// Ports of the workload.
    pub exclude_inbound_ports: Vec<u16>,
    /// Ports that the workload calls.
    pub exclude_outbound_ports: Vec<u16>,
    /// Addresses that call the workload.
    #[serde(rename = "excludeInboundIPs")]
    pub exclude_inbound_ips: Vec<String>,
    /// Addresses that the workload calls.
    #[serde(rename = "excludeOutboundIPs")]
    pub exclude_outbound_ips: Vec<String>,
}

/// The name server in the sidecar.
#[derive(Clone, Debug, Deserialize)]
#[serde(default)]
pub struct BuiltinDnsSettings {
    /// Whether there is one.
    pub enabled: bool,
    pub port: u16,
}

impl Default for BuiltinDnsSettings {
    fn default() -> Self {
        Self { enabled: true, port: 15053 }
    }
}

/// Identities of SPIRE.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SpireSettings {
    /// Whether sidecars reach its agent where their Pods do not say.
    pub enabled: bool,
    /// Where the socket of the agent appears.
    pub mount_path: String,
}

impl Default for SpireSettings {
    fn default() -> Self {
        Self { enabled: false, mount_path: "/run/spire/sockets".to_owned() }
    }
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
