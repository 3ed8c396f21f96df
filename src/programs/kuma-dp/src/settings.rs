//! The settings of `kuma-dp run`: defaults, then flags, then environment (Kuma's order:
//! a variable that is set wins over a flag).

pub(crate) mod env;
pub(crate) mod flags;
pub(crate) mod join_flags;
pub(crate) mod removed;
pub(crate) mod transparent_proxy;
mod validate;

use std::collections::BTreeMap;
use std::time::Duration;

use control_plane_client::ControlPlaneAccess;
use dns_server::DnsSettings;
use serde::{Serialize, Serializer};

pub(crate) use transparent_proxy::TransparentProxy;

/// Everything that `kuma-dp run` can be told. Serialised for the log, with secrets masked.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Settings {
    pub(crate) control_plane: ControlPlaneAccess,
    pub(crate) dataplane: Dataplane,
    pub(crate) dataplane_runtime: Runtime,
    pub(crate) dns: DnsSettings,
    /// Port of the application probe proxy; 0 is off.
    pub(crate) application_probe_proxy_port: u32,
    /// Which probes of the workload are answered on that port: a path on each line, or `*`.
    /// The list is not logged, because headers can have credentials.
    #[serde(skip)]
    pub(crate) application_probes: String,
}

/// Which proxy this is.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Dataplane {
    pub(crate) mesh: String,
    pub(crate) name: String,
    pub(crate) proxy_type: String,
    #[serde(serialize_with = "span")]
    pub(crate) drain_time: Duration,
    #[serde(serialize_with = "span")]
    pub(crate) reload_drain_time: Duration,
    pub(crate) readiness_port: u32,
    #[serde(serialize_with = "span")]
    pub(crate) resilient_component_base_backoff: Duration,
    #[serde(serialize_with = "span")]
    pub(crate) resilient_component_max_backoff: Duration,
}

/// How the proxy runs on this machine.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Runtime {
    pub(crate) binary_path: String,
    /// Empty: a fresh temporary directory.
    pub(crate) work_dir: String,
    /// Envoy's worker threads; 0 leaves it to the cpuset.
    pub(crate) concurrency: u32,
    pub(crate) dataplane_token_path: String,
    #[serde(serialize_with = "masked")]
    pub(crate) dataplane_token: String,
    pub(crate) resource: String,
    pub(crate) resource_path: String,
    pub(crate) resource_vars: BTreeMap<String, String>,
    pub(crate) envoy_log_level: String,
    pub(crate) envoy_component_log_level: String,
    /// Names of further environment variables for Envoy, separated by commas. A `*` stands for any ending.
    pub(crate) envoy_variables: String,
    /// Whether Landlock keeps Envoy away from the credentials and the cache.
    pub(crate) confine_envoy: bool,
    /// Whether a transparent proxy gives Envoy a service only at its first use.
    pub(crate) load_on_demand: bool,
    /// Heap limit told to the control plane; 0 takes the cgroup's.
    pub(crate) max_memory_bytes: u64,
    /// Connections that Envoy accepts at the same time; 0 is no limit. Unset, it follows from the limits of files and memory.
    pub(crate) max_connections: Option<u64>,
    pub(crate) metrics_cert_path: String,
    pub(crate) metrics_key_path: String,
    #[serde(serialize_with = "span")]
    pub(crate) dynamic_configuration_refresh_interval: Duration,
    pub(crate) system_ca_path: String,
    pub(crate) transparent_proxy: Option<TransparentProxy>,
    pub(crate) bind_outbounds: bool,
    #[serde(rename = "IPv6Enabled")]
    pub(crate) ipv6_enabled: bool,
    pub(crate) spire_supported: bool,
    pub(crate) spire_socket_path: String,
    pub(crate) spire_agent_user: String,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            control_plane: ControlPlaneAccess::default(),
            dataplane: Dataplane {
                mesh: String::new(),
                name: String::new(),
                proxy_type: "dataplane".to_owned(),
                drain_time: Duration::from_secs(30),
                reload_drain_time: Duration::from_hours(1),
                readiness_port: 9902,
                resilient_component_base_backoff: Duration::from_secs(5),
                resilient_component_max_backoff: Duration::from_secs(60),
            },
            dataplane_runtime: Runtime {
                binary_path: "envoy".to_owned(),
                work_dir: String::new(),
                concurrency: 0,
                dataplane_token_path: String::new(),
                dataplane_token: String::new(),
                resource: String::new(),
                resource_path: String::new(),
                resource_vars: BTreeMap::new(),
                envoy_log_level: String::new(),
                envoy_component_log_level: String::new(),
                envoy_variables: String::new(),
                confine_envoy: true,
                load_on_demand: true,
                max_memory_bytes: 0,
                max_connections: None,
                metrics_cert_path: String::new(),
                metrics_key_path: String::new(),
                dynamic_configuration_refresh_interval: Duration::from_secs(1),
                system_ca_path: String::new(),
                transparent_proxy: None,
                bind_outbounds: false,
                ipv6_enabled: true,
                spire_supported: false,
                spire_socket_path: String::new(),
                spire_agent_user: "spire".to_owned(),
            },
            dns: DnsSettings::default(),
            application_probe_proxy_port: 0,
            application_probes: "*".to_owned(),
        }
    }
}

impl Settings {
    /// Whether the settings of transparent proxying have `preserveSourceAddress`.
    pub(crate) fn preserves_source_address(&self) -> bool {
        self.dataplane_runtime.transparent_proxy.as_ref().is_some_and(|proxy| proxy.preserve_source_address)
    }

    /// Whether the operator gave a Dataplane to register.
    pub(crate) fn has_resource(&self) -> bool {
        !self.dataplane_runtime.resource.is_empty() || !self.dataplane_runtime.resource_path.is_empty()
    }

    /// The memory of the proxy: as configured, or less if its machine or its control group has less.
    pub(crate) fn memory_bytes(&self) -> Option<u64> {
        let configured = Some(self.dataplane_runtime.max_memory_bytes).filter(|bytes| *bytes > 0);
        configured.into_iter().chain(server::limits::process_memory()).min()
    }

    /// How many connections Envoy accepts at the same time, if there is a limit.
    pub(crate) fn connection_limit(&self) -> Option<u64> {
        self.dataplane_runtime.max_connections.filter(|limit| *limit > 0)
    }

    /// On Kubernetes an unusable name becomes `<pod>.<namespace>`.
    pub(crate) fn complete_name(&mut self, lookup: impl Fn(&str) -> Option<String>) {
        let name = &self.dataplane.name;
        let unusable = name.is_empty() || name.contains(['$', '(', ')', '{', '}']);
        if let (true, Some(pod), Some(namespace)) = (unusable, lookup("POD_NAME"), lookup("POD_NAMESPACE"))
            && !pod.is_empty()
        {
            self.dataplane.name = format!("{pod}.{namespace}");
        }
    }
}

fn masked<S: Serializer>(secret: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(if secret.is_empty() { "" } else { "*****" })
}

fn span<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{duration:?}"))
}
