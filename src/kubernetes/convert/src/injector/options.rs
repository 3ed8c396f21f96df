//! What the annotations of a Pod ask for, read once.

use std::collections::BTreeMap;

use model::kinds::duration::GoDuration;

use super::error::InjectionError;
use super::pod_fields::ports::SidecarPorts;
use super::settings::{InjectorSettings, ProxyDefaults};
use crate::annotations::{Annotations, CONTAINER_PATCHES};
use crate::objects::PodView;

/// What the annotations of a Pod ask for, over what the operator set.
#[derive(Clone, Debug)]
pub(super) struct PodOptions {
    pub(super) ports: SidecarPorts,
    /// False for a gateway, which has no application.
    pub(super) is_transparent: bool,
    /// Threads of Envoy, when asked for; 0 leaves it to Envoy.
    pub(super) concurrency: Option<u32>,
    pub(super) drain_time: GoDuration,
    pub(super) env_vars: BTreeMap<String, String>,
    pub(super) envoy_log_level: Option<String>,
    pub(super) envoy_component_log_level: Option<String>,
    pub(super) container_patches: Vec<String>,
    pub(super) is_init_first: bool,
    pub(super) waits_for_dataplane: bool,
    /// Volume with the token by which the sidecar authenticates.
    pub(super) token_volume: Option<String>,
    pub(super) has_spire: bool,
    /// ConfigMap with more settings of transparent proxying.
    pub(super) transparent_proxy_config_map: Option<String>,
}

impl PodOptions {
    pub(super) fn read(
        pod: &PodView,
        settings: &InjectorSettings,
        defaults: &ProxyDefaults,
    ) -> Result<Self, InjectionError> {
        let annotations = Annotations(&pod.metadata.annotations);
        let text = |key| annotations.text(key).filter(|text| !text.is_empty()).map(str::to_owned);
        let sidecar = &settings.sidecar_container;
        let mut container_patches = settings.container_patches.clone();
        container_patches.extend(annotations.list(CONTAINER_PATCHES));
        let waits = annotations.enabled("kuma.io/wait-for-dataplane-ready")?;
        Ok(Self {
            ports: SidecarPorts::choose(pod, settings, defaults)?,
            is_transparent: !pod.is_gateway(),
            concurrency: annotations.number("kuma.io/sidecar-proxy-concurrency")?,
            drain_time: annotations.duration("kuma.io/sidecar-drain-time")?.unwrap_or(sidecar.drain_time),
            env_vars: annotations.map("kuma.io/sidecar-env-vars")?,
            envoy_log_level: annotations.text("kuma.io/envoy-log-level").map(str::to_owned),
            envoy_component_log_level: annotations.text("kuma.io/envoy-component-log-level").map(str::to_owned),
            container_patches,
            is_init_first: annotations.enabled("kuma.io/init-first")?.unwrap_or_default(),
            waits_for_dataplane: waits.unwrap_or(sidecar.wait_for_dataplane_ready),
            token_volume: annotations.text("kuma.io/service-account-token-volume").map(str::to_owned),
            has_spire: annotations.enabled("k8s.kuma.io/spire-support")?.unwrap_or(settings.spire.enabled),
            transparent_proxy_config_map: text("traffic.kuma.io/transparent-proxy-configmap-name"),
        })
    }
}
