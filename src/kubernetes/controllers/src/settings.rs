//! Settings of the Kubernetes controllers.

use kubernetes_convert::controllers::gateway_api::gateways::GatewayPodSettings;
use kubernetes_convert::controllers::{CniPods, DataplaneSettings};

use crate::errors::GenerationErrors;

/// The settings that all Kubernetes controllers share.
#[derive(Clone, Debug)]
pub struct KubernetesControllerSettings {
    /// How Dataplanes are made.
    pub dataplane: DataplaneSettings,
    /// The only namespaces whose Pods and Services get resources, beside that of the control plane. Empty means all.
    pub allowed_namespaces: Vec<String>,
    /// `runtime.kubernetes.protocolFromPortName`, if it is set.
    pub protocol_from_port_name: Option<bool>,
    /// Name of the zone.
    pub zone: String,
    /// At most this many objects are written at the same time, and one more for each namespace that would have to wait.
    pub concurrency: usize,
    /// Names this process in events.
    pub instance: String,
    /// Whether a CNI plugin redirects the traffic of Pods.
    pub has_cni_plugin: bool,
    /// The Pods without which a node takes no others. `None` leaves nodes alone.
    pub cni_pods: Option<CniPods>,
    /// How Gateways are run.
    pub gateway_pods: GatewayPodSettings,
    /// Where errors are reported.
    pub errors: GenerationErrors,
}
