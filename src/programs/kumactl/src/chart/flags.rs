//! Flags of `install control-plane` and `install crds`, with Kuma's names.

use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::{ArgAction, Args};
use serde_json::{Value, json};

use super::functions::merged;
use super::values;

/// `install crds`.
#[derive(Debug, Args)]
pub(crate) struct CrdFlags {
    /// apply them to the cluster of the kubeconfig instead of printing them
    #[arg(long)]
    pub(crate) apply: bool,
}

/// `install control-plane`. Most flags stand for a value of the Helm chart.
#[derive(Debug, Args)]
pub(crate) struct ControlPlaneFlags {
    /// namespace to install the control plane to
    #[arg(long, default_value = "kuma-system")]
    pub(crate) namespace: String,
    /// version of the images
    #[arg(long)]
    version: Option<String>,
    /// registry of the images
    #[arg(long)]
    registry: Option<String>,
    /// image pull policy of the control plane
    #[arg(long)]
    image_pull_policy: Option<String>,
    /// registry of the image of the control plane
    #[arg(long)]
    control_plane_registry: Option<String>,
    /// repository of the image of the control plane
    #[arg(long)]
    control_plane_repository: Option<String>,
    /// version of the image of the control plane
    #[arg(long)]
    control_plane_version: Option<String>,
    /// name of the service of the control plane
    #[arg(long)]
    control_plane_service_name: Option<String>,
    /// nodes of the control plane, as label=value
    #[arg(long, action = ArgAction::Append)]
    control_plane_node_selector: Vec<String>,
    /// environment variables of the control plane, as NAME=value
    #[arg(long, action = ArgAction::Append)]
    env_var: Vec<String>,
    /// what happens to Pods that need a sidecar while no control plane answers: Fail or Ignore
    #[arg(long)]
    injector_failure_policy: Option<String>,
    /// registry of the image of sidecars
    #[arg(long)]
    dataplane_registry: Option<String>,
    /// repository of the image of sidecars
    #[arg(long)]
    dataplane_repository: Option<String>,
    /// version of the image of sidecars
    #[arg(long)]
    dataplane_version: Option<String>,
    /// registry of the image that redirects traffic
    #[arg(long)]
    dataplane_init_registry: Option<String>,
    /// repository of the image that redirects traffic
    #[arg(long)]
    dataplane_init_repository: Option<String>,
    /// version of the image that redirects traffic
    #[arg(long)]
    dataplane_init_version: Option<String>,
    /// mode of the control plane: zone or global
    #[arg(long)]
    mode: Option<String>,
    /// name of the zone
    #[arg(long)]
    zone: Option<String>,
    /// address of the global control plane, as grpcs://HOST:PORT
    #[arg(long)]
    kds_global_address: Option<String>,
    /// secret with tls.crt, tls.key and ca.crt for all servers of the control plane
    #[arg(long)]
    tls_general_secret: Option<String>,
    /// secret with the ca.crt that signed that certificate
    #[arg(long)]
    tls_general_ca_secret: Option<String>,
    /// the CA of the certificate in --tls-general-secret, in base64
    #[arg(long)]
    tls_general_ca_bundle: Option<String>,
    /// secret with tls.crt and tls.key for the API server of the control plane
    #[arg(long)]
    tls_api_server_secret: Option<String>,
    /// secret with the ca.crt of the global control plane
    #[arg(long)]
    tls_kds_zone_client_secret: Option<String>,
    /// redirect traffic with a CNI plugin on each node
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    cni_enabled: Option<bool>,
    /// let the plugin follow those of the cluster's network
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    cni_chained: Option<bool>,
    /// directory of the nodes with configurations of networks
    #[arg(long)]
    cni_net_dir: Option<String>,
    /// directory of the nodes with programs of networks
    #[arg(long)]
    cni_bin_dir: Option<String>,
    /// file with the configuration of the plugin
    #[arg(long)]
    cni_conf_name: Option<String>,
    /// nodes with the plugin, as label=value
    #[arg(long, action = ArgAction::Append)]
    cni_node_selector: Vec<String>,
    /// file with values of the Helm chart; later files win
    #[arg(short = 'f', long = "values", action = ArgAction::Append)]
    values: Vec<PathBuf>,
    /// a value of the Helm chart, as a.b=value; it wins over files and other flags
    #[arg(long, action = ArgAction::Append)]
    set: Vec<String>,
    /// leave the custom resource definitions out
    #[arg(long)]
    pub(crate) skip_crds: bool,
    /// print the values of the Helm chart instead
    #[arg(long)]
    pub(crate) dump_values: bool,
    /// ignored, accepted for scripts that were written for Kuma: a connection is never needed
    #[arg(long, hide = true)]
    pub(crate) without_kubernetes_connection: bool,
}

impl ControlPlaneFlags {
    /// The values of the chart that these flags ask for.
    pub(crate) fn chart_values(&self) -> Result<Value> {
        let flags = [
            ("/global/image/tag", &self.version),
            ("/global/image/registry", &self.registry),
            ("/controlPlane/image/pullPolicy", &self.image_pull_policy),
            ("/controlPlane/image/registry", &self.control_plane_registry),
            ("/controlPlane/image/repository", &self.control_plane_repository),
            ("/controlPlane/image/tag", &self.control_plane_version),
            ("/controlPlane/service/name", &self.control_plane_service_name),
            ("/controlPlane/injectorFailurePolicy", &self.injector_failure_policy),
            ("/controlPlane/mode", &self.mode),
            ("/controlPlane/zone", &self.zone),
            ("/controlPlane/kdsGlobalAddress", &self.kds_global_address),
            ("/controlPlane/tls/general/secretName", &self.tls_general_secret),
            ("/controlPlane/tls/general/caSecretName", &self.tls_general_ca_secret),
            ("/controlPlane/tls/general/caBundle", &self.tls_general_ca_bundle),
            ("/controlPlane/tls/apiServer/secretName", &self.tls_api_server_secret),
            ("/controlPlane/tls/kdsZoneClient/secretName", &self.tls_kds_zone_client_secret),
            ("/dataPlane/image/registry", &self.dataplane_registry),
            ("/dataPlane/image/repository", &self.dataplane_repository),
            ("/dataPlane/image/tag", &self.dataplane_version),
            ("/dataPlane/initImage/registry", &self.dataplane_init_registry),
            ("/dataPlane/initImage/repository", &self.dataplane_init_repository),
            ("/dataPlane/initImage/tag", &self.dataplane_init_version),
            ("/cni/netDir", &self.cni_net_dir),
            ("/cni/binDir", &self.cni_bin_dir),
            ("/cni/confName", &self.cni_conf_name),
        ];
        let mut over = json!({});
        for (path, value) in flags {
            if let Some(value) = value {
                over = merged(over, &nested(path, value.as_str().into()));
            }
        }
        for (path, value) in [("/cni/enabled", self.cni_enabled), ("/cni/chained", self.cni_chained)] {
            if let Some(value) = value {
                over = merged(over, &nested(path, value.into()));
            }
        }
        for (flag, path, pairs) in [
            ("--env-var", "/controlPlane/envVars", &self.env_var),
            ("--control-plane-node-selector", "/controlPlane/nodeSelector", &self.control_plane_node_selector),
            ("--cni-node-selector", "/cni/nodeSelector", &self.cni_node_selector),
        ] {
            for pair in pairs {
                let (key, value) =
                    pair.split_once('=').with_context(|| format!("{flag} {pair}: expected NAME=value"))?;
                over = merged(over, &nested(path, json!({key: value})));
            }
        }
        values::read(&self.values, &over, &self.set)
    }
}

/// An object whose only value is at this path.
fn nested(path: &str, value: Value) -> Value {
    path.rsplit('/').filter(|key| !key.is_empty()).fold(value, |value, key| json!({key: value}))
}
