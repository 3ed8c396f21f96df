//! `_drain`, `_undrain` and `_connections` of a Dataplane: the maintenance of an instance.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The body of `POST /meshes/{mesh}/dataplanes/{name}/_drain`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DrainRequest {
    /// Why the instance is out of service, in one line of at most 200 characters.
    pub reason: String,
    /// Also drains the last ready instance of a service.
    #[serde(default)]
    pub force: bool,
}

/// The result of a drain or an undrain.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DrainOutcome {
    /// The revision of the write; absent if nothing had to be written.
    pub revision: Option<u64>,
}

/// The connections that callers have open to a proxy.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InboundConnections {
    /// One item for each inbound.
    pub ports: Vec<PortConnections>,
    /// Whether the application also has connections that bypass the proxy.
    pub has_bypassing: bool,
    /// Whether a previous process of the proxy may have further connections, because of a reload in the last hour.
    pub was_reloaded: bool,
}

/// The open connections of one inbound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PortConnections {
    /// The port on which the proxy accepts calls.
    pub port: u32,
    /// The number of connections.
    pub open: u64,
}
