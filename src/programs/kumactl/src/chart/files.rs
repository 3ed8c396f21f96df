//! The chart. Its files are part of this program.

/// `Chart.yaml`.
pub(super) const CHART: &str = include_str!("../../../../../deploy/charts/kuma/Chart.yaml");
/// `values.yaml`.
pub(super) const VALUES: &str = include_str!("../../../../../deploy/charts/kuma/values.yaml");

macro_rules! templates {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../../../../deploy/charts/kuma/templates/", $name)))),*]
    };
}

/// Templates that others include.
pub(super) const PARTIALS: &[(&str, &str)] = templates![
    "_checks.tpl",
    "_control_plane_env.tpl",
    "_control_plane_pod.tpl",
    "_crds.tpl",
    "_gateways.tpl",
    "_names.tpl",
    "_values.tpl",
    "_webhooks.tpl",
];

/// Templates of manifests. Hooks of Helm, whose names begin with `pre-` or `post-`, are left out.
pub(super) const MANIFESTS: &[(&str, &str)] = templates![
    "cert-manager.yaml",
    "cni.yaml",
    "control-plane-service.yaml",
    "control-plane.yaml",
    "injector.yaml",
    "network-policies.yaml",
    "rbac-gateways.yaml",
    "rbac.yaml",
    "transparent-proxy.yaml",
    "webhooks.yaml",
    "zone-proxies.yaml",
];
