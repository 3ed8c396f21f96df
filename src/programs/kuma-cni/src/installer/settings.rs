//! The settings of `install-cni`, by the names of Kuma's variables.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgAction, Parser};
use tracing_subscriber::filter::LevelFilter;

/// Puts the CNI plugin of the mesh on a node, and keeps it there until it is stopped.
#[derive(Clone, Debug, Parser)]
#[command(name = "install-cni", disable_version_flag = true)]
pub(super) struct InstallerSettings {
    /// Only tell by the exit code whether the plugin is in place.
    #[arg(long)]
    pub(super) is_ready: bool,
    /// Seconds between looks at the configuration, which other programs may write.
    #[arg(long, env = "CFGCHECK_INTERVAL", default_value = "1", value_parser = seconds)]
    pub(super) check_interval: Duration,
    /// Whether the plugin follows those that the network has. Otherwise it gets a file of its own.
    #[arg(long, env = "CHAINED_CNI_PLUGIN", default_value_t = true, action = ArgAction::Set)]
    pub(super) is_chained: bool,
    /// Name of the file with the configuration. Empty: the first one that is there.
    #[arg(long, env = "CNI_CONF_NAME", default_value = "")]
    pub(super) config_name: String,
    /// Log level: one of off|info|debug.
    #[arg(long, env = "CNI_LOG_LEVEL", default_value = "info")]
    pub(super) log_level: LevelFilter,
    /// The configuration of the plugin, as JSON.
    #[arg(long, env = "CNI_NETWORK_CONFIG", default_value = "")]
    pub(super) network_config: String,
    /// Directory of configurations on the node.
    #[arg(long, env = "CNI_NET_DIR", default_value = "/etc/cni/net.d")]
    pub(super) net_dir_of_node: PathBuf,
    /// The same directory, as this program sees it.
    #[arg(long, env = "MOUNTED_CNI_NET_DIR", default_value = "/host/etc/cni/net.d")]
    pub(super) net_dir: PathBuf,
    /// Name of the file by which the plugin reaches the API server.
    #[arg(long, env = "KUBECFG_FILE_NAME", default_value = "ZZZ-kuma-cni-kubeconfig")]
    pub(super) kubeconfig_name: String,
    /// The authority of the API server.
    #[arg(long, env = "KUBE_CA_FILE", default_value = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt")]
    pub(super) ca_file: PathBuf,
    /// The token of the service account.
    #[arg(
        long,
        env = "KUBE_SERVICE_ACCOUNT_TOKEN_PATH",
        default_value = "/var/run/secrets/kubernetes.io/serviceaccount/token"
    )]
    pub(super) token_file: PathBuf,
    /// Seconds between looks at the token, which Kubernetes renews.
    #[arg(long, env = "REFRESH_SA_TOKEN_INTERVAL", default_value = "60", value_parser = seconds)]
    pub(super) refresh_interval: Duration,
    /// Address of the API server.
    #[arg(long, env = "KUBERNETES_SERVICE_HOST", default_value = "")]
    pub(super) api_host: String,
    /// Port of the API server.
    #[arg(long, env = "KUBERNETES_SERVICE_PORT", default_value = "443")]
    pub(super) api_port: u16,
    /// Protocol of the API server.
    #[arg(long, env = "KUBERNETES_SERVICE_PROTOCOL", default_value = "https")]
    pub(super) api_protocol: String,
    /// Whether to go on after the installation. Otherwise the plugin stays when this program ends.
    #[arg(long, env = "SLEEP", default_value_t = true, action = ArgAction::Set)]
    pub(super) stays: bool,
    /// The Pod of this program. If it is set, the plugin stays on the node until this Pod is deleted.
    #[arg(long, env = "POD_NAME")]
    pub(super) pod_name: Option<String>,
    /// The namespace of that Pod.
    #[arg(long, env = "POD_NAMESPACE", default_value = "kube-system")]
    pub(super) pod_namespace: String,
    /// The plugin.
    #[arg(long, default_value = "/opt/cni/bin/kuma-cni")]
    pub(super) plugin: PathBuf,
    /// Directories for the plugin on the node: the first one where it can be written.
    #[arg(long, value_delimiter = ',', default_value = "/host/opt/cni/bin,/host/secondary-bin-dir")]
    pub(super) plugin_dirs: Vec<PathBuf>,
    /// A file that is there while the plugin is in place.
    #[arg(long, default_value = "/tmp/ready")]
    pub(super) ready_file: PathBuf,
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().filter(|seconds| *seconds > 0).map(Duration::from_secs);
    seconds.ok_or_else(|| "must be a number of seconds greater than 0".to_owned())
}
