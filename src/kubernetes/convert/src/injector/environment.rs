//! The environment of the sidecar.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::options::PodOptions;
use super::settings::{InjectorSettings, ProxyDefaults};

/// Where the sidecar finds the token by which it authenticates.
pub(super) const TOKEN_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The variables of the sidecar, by name. Those that the operator sets win over Kuma's, those of the Pod over all.
pub(super) fn variables(
    mesh: &str,
    probes: &BTreeSet<String>,
    options: &PodOptions,
    settings: &InjectorSettings,
    defaults: &ProxyDefaults,
) -> Vec<Value> {
    let mut variables = BTreeMap::new();
    let mut set = |name: &str, value: &str| {
        variables.insert(name.to_owned(), json!({"name": name, "value": value}));
    };
    set("KUMA_CONTROL_PLANE_URL", &defaults.control_plane_url);
    set("KUMA_CONTROL_PLANE_CA_CERT", &defaults.ca_cert);
    set("KUMA_DATAPLANE_MESH", mesh);
    set("KUMA_READINESS_PORT", &options.ports.readiness.to_string());
    set("KUMA_DATAPLANE_DRAIN_TIME", &options.drain_time.to_string());
    set("KUMA_DATAPLANE_RUNTIME_TOKEN_PATH", &format!("{TOKEN_DIR}/token"));
    set("KUMA_APPLICATION_PROBE_PROXY_PORT", &options.ports.probe_proxy.to_string());
    if options.ports.probe_proxy != 0 {
        let paths: Vec<_> = probes.iter().map(String::as_str).collect();
        set("KUMA_APPLICATION_PROBES", &paths.join("\n"));
    }
    let has_dns = settings.builtin_dns.enabled && options.is_transparent;
    set("KUMA_DNS_ENABLED", if has_dns { "true" } else { "false" });
    if has_dns {
        set("KUMA_DNS_PROXY_PORT", &options.ports.dns.to_string());
    }
    if options.has_spire {
        set("KUMA_DATAPLANE_RUNTIME_SPIRE_SUPPORTED", "true");
    }
    if let Some(level) = &options.envoy_log_level {
        set("KUMA_DATAPLANE_RUNTIME_ENVOY_LOG_LEVEL", level);
    }
    if let Some(levels) = &options.envoy_component_log_level {
        set("KUMA_DATAPLANE_RUNTIME_ENVOY_COMPONENT_LOG_LEVEL", levels);
    }
    let mut refer = |name: &str, path: &str| {
        let field = json!({"fieldRef": {"apiVersion": "v1", "fieldPath": path}});
        variables.insert(name.to_owned(), json!({"name": name, "valueFrom": field}));
    };
    refer("POD_NAME", "metadata.name");
    refer("POD_NAMESPACE", "metadata.namespace");
    refer("INSTANCE_IP", "status.podIP");
    refer("HOST_IP", "status.hostIP");
    for (name, value) in settings.sidecar_container.env_vars.iter().chain(&options.env_vars) {
        variables.insert(name.clone(), json!({"name": name, "value": value}));
    }
    variables.into_values().collect()
}
