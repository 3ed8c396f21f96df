//! The body of `POST /bootstrap`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::metadata::OtelEnvInventory;
use super::transparent_proxy::{TransparentProxyConfig, nullable};
use super::version::ProxyVersion;

/// The bootstrap request of `kuma-dp`. Unknown fields are ignored.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BootstrapRequest {
    /// Mesh of the proxy.
    #[serde(deserialize_with = "nullable")]
    pub mesh: String,
    /// Name of the Dataplane.
    #[serde(deserialize_with = "nullable")]
    pub name: String,
    /// `dataplane`, or empty.
    #[serde(deserialize_with = "nullable")]
    pub proxy_type: String,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub dataplane_token: String,
    /// Path of the token file on the proxy's machine.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub dataplane_token_path: String,
    /// The inline Dataplane, JSON or YAML.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub dataplane_resource: String,
    /// Versions of `kuma-dp` and Envoy.
    #[serde(deserialize_with = "nullable")]
    pub version: ProxyVersion,
    /// PEM of the CA by which the proxy verifies the control plane.
    #[serde(deserialize_with = "nullable")]
    pub ca_cert: String,
    /// Free key-value pairs for the node metadata.
    #[serde(deserialize_with = "nullable")]
    pub dynamic_metadata: BTreeMap<String, String>,
    /// Which OpenTelemetry variables are set in the sidecar.
    pub otel_env: Option<OtelEnvInventory>,
    /// Port of the embedded DNS server.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_zero")]
    pub dns_port: u32,
    /// Port of the readiness reporter.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_zero")]
    pub readiness_port: u32,
    /// Whether application probes are proxied. The name of the field says the opposite.
    #[serde(
        rename = "appProbeProxyDisabled",
        deserialize_with = "nullable",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub app_probe_proxy_enabled: bool,
    /// Operating system of the proxy's machine.
    #[serde(deserialize_with = "nullable")]
    pub operating_system: String,
    /// Feature flags.
    #[serde(deserialize_with = "nullable")]
    pub features: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    pub resources: ProxyResources,
    /// Directory of the unix sockets.
    #[serde(deserialize_with = "nullable")]
    pub workdir: String,
    /// TLS files of the Prometheus listener.
    #[serde(deserialize_with = "nullable")]
    pub metrics_resources: MetricsResources,
    /// The operating system's CA bundle.
    #[serde(deserialize_with = "nullable")]
    pub system_ca_path: String,
    /// Transparent-proxy configuration.
    pub dataplane_config: Option<TransparentProxyConfig>,
    /// Whether the machine has IPv6.
    #[serde(deserialize_with = "nullable")]
    pub ipv6_enabled: bool,
    /// The SPIRE agent.
    #[serde(deserialize_with = "nullable")]
    pub spire_resources: SpireResources,
}

/// The limits of the proxy's container or machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProxyResources {
    /// Its memory; 0 if that is not known.
    #[serde(deserialize_with = "nullable")]
    pub max_heap_size_bytes: u64,
}

/// TLS files of the Prometheus listener.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MetricsResources {
    /// Certificate.
    #[serde(deserialize_with = "nullable")]
    pub cert_path: String,
    #[serde(deserialize_with = "nullable")]
    pub key_path: String,
}

/// The SPIRE agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SpireResources {
    #[serde(deserialize_with = "nullable")]
    pub socket_path: String,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}
