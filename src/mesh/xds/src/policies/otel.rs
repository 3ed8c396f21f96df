//! OpenTelemetry collectors. A MeshOpenTelemetryBackend is found by its labels. Proxies reach it through
//! a socket of kuma-dp.

use std::sync::Arc;

use model::kinds::mesh_open_telemetry_backend::Env;
use model::kinds::otel_backend_ref::OtelBackendRef;
use model::kri::display_name;
use model::{Resource, labels};
use serde::Deserialize;

use super::ProxyTraits;
use super::edit::SOCKET_PATH_LEN_MAX;
use crate::envoy::pipe;
use crate::generators::envoy_builders::{http_options, static_cluster};
use crate::protocol::Protocol;
use crate::resource_set::{ClusterResource, Origin};

pub(crate) mod addresses;
pub(crate) mod mesh_receiver;
mod plan;

pub(crate) use plan::publish;

const SOCKET_PREFIX: &str = "kuma-otel-";
const HTTPS_PORT: u16 = 443;
const DEFAULT_PORT: u16 = 4317;
pub(super) const CONNECT_TIMEOUT_S: i64 = 5;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    endpoint: Option<Endpoint>,
    protocol: Option<String>,
    env: Option<Env>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Endpoint {
    address: Option<String>,
    port: Option<u16>,
    path: Option<String>,
}

/// A resolved collector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Collector {
    /// Display name of the backend.
    pub(super) name: String,
    /// Empty for a collector on the node: kuma-dp knows that address.
    pub(super) address: String,
    pub(super) port: u16,
    /// Path prefix of its HTTP API.
    pub(super) path: String,
    /// Whether it uses HTTP instead of gRPC.
    pub(super) is_http: bool,
    /// Which settings kuma-dp may take from its environment.
    pub(super) env: Option<Env>,
}

impl Collector {
    /// The oldest backend with these labels.
    pub(super) fn find(backends: &[Arc<Resource>], reference: &OtelBackendRef) -> Option<Self> {
        let candidates = backends.iter().filter(|backend| {
            reference.labels.iter().flatten().all(|(key, value)| match key.as_str() {
                labels::DISPLAY_NAME => display_name(backend) == value,
                key => backend.label(key) == Some(value),
            })
        });
        let backend = candidates.min_by_key(|backend| (backend.meta.creation_time, backend.key.clone()))?;
        let spec: Spec = serde_json::from_str(backend.spec.json()).ok()?;
        let endpoint = spec.endpoint.unwrap_or_default();
        Some(Self {
            name: display_name(backend).to_owned(),
            address: endpoint.address.unwrap_or_default(),
            port: endpoint.port.unwrap_or(DEFAULT_PORT),
            path: endpoint.path.unwrap_or_default(),
            is_http: spec.protocol.as_deref() == Some("http"),
            env: spec.env,
        })
    }

    /// The cluster for the socket on which kuma-dp receives telemetry for this collector.
    pub(super) fn cluster(&self, name: &str, origin: Origin, proxy: &ProxyTraits<'_>) -> ClusterResource {
        let socket = pipe(&proxy.socket(&format!("{SOCKET_PREFIX}{}", self.name)));
        let mut cluster = ClusterResource::new(origin, static_cluster(name, CONNECT_TIMEOUT_S, socket));
        cluster.http_options = http_options(Protocol::Http2);
        cluster
    }
}

/// Whether the document for kuma-dp can have a placeholder for its working directory: no path of a socket is truncated or
/// needs escaping in JSON.
pub(crate) fn can_substitute_work_dir(work_dir: &str, placeholder: &str, backends: &[Arc<Resource>]) -> bool {
    let is_plain = !work_dir.contains(|c: char| c.is_control() || matches!(c, '"' | '\\'));
    let prefix_len = work_dir.len().max(placeholder.len()) + 1 + SOCKET_PREFIX.len();
    backends.iter().all(|backend| is_plain && prefix_len + display_name(backend).len() <= SOCKET_PATH_LEN_MAX)
}

/// Makes a text valid in the name of a system resource: characters outside `[a-z0-9_-]` become `-`.
pub(super) fn clean_name(text: &str) -> String {
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '_' | '-');
    text.chars().map(|c| if allowed(c) { c } else { '-' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_keep_their_length() {
        assert_eq!(clean_name("http://a.B:9411/x"), "http---a---9411-x");
    }
}
