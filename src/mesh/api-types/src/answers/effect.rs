//! The result of a preview for one mesh.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{AccessDecision, Excerpt, FieldChange};

/// What would change for the proxies of a mesh in one zone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshEffect {
    /// The number of Dataplanes, including those that are created or deleted.
    pub total_proxies: usize,
    /// All Dataplanes whose configuration changes, by their names in the zone.
    pub changed_proxies: Vec<String>,
    /// The differences, grouped by the proxies that have them; the largest group is first. A proxy can be in several groups.
    pub groups: Excerpt<ProxyGroup>,
    /// The calls that become denied.
    pub denied_calls: Excerpt<CallChange>,
    /// The calls that become allowed.
    pub allowed_calls: Excerpt<CallChange>,
    /// The open connections that online proxies would close, by cause.
    #[serde(default)]
    pub closed_connections: Vec<ClosedConnections>,
}

/// Open connections that are closed for the same cause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClosedConnections {
    /// The traffic, such as `incoming calls on port 5432`. Each of the proxies has at least one of these.
    pub subjects: Excerpt<String>,
    /// The names of the Dataplanes.
    pub proxies: Excerpt<String>,
    /// Which of these connections are closed, when, and why.
    pub message: String,
}

/// Proxies and the differences that all of them have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ProxyGroup {
    /// The names of their Dataplanes.
    pub proxies: Excerpt<String>,
    /// The differences.
    pub differences: Excerpt<ConfigDifference>,
}

/// One difference in the configuration of Envoy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ConfigDifference {
    /// What differs, in words, such as `request timeout`.
    pub setting: String,
    /// The traffic that it applies to, such as `calls to orders:8080`. Each proxy of the group has at least one of these.
    pub subjects: Excerpt<String>,
    /// The field of the Envoy resource, and its values.
    #[serde(flatten)]
    pub change: FieldChange,
}

/// Each of the callers gets another decision at each of the servers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CallChange {
    /// Workloads of the zone by name, and other callers by SPIFFE ID. An ID that ends in `*` stands for further ones with that prefix.
    pub callers: Excerpt<String>,
    /// Each as `WORKLOAD:PORT`, or `SERVICE through WORKLOAD:PORT` if the decision depends on the called service.
    pub servers: Excerpt<String>,
    /// The new decision.
    pub decision: AccessDecision,
    /// The same in words.
    pub message: String,
}
