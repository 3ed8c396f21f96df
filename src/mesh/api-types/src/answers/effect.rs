//! The result of a preview for one mesh.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{AccessDecision, Excerpt, FieldChange, SeenCall};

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
    /// The calls to services that work now and would fail; the busiest are first.
    #[serde(default)]
    pub broken_calls: Excerpt<BrokenCalls>,
    /// The changed calls whose outcome is unknown, in words. They are also in `notCovered`.
    #[serde(default)]
    pub unchecked_calls: Vec<String>,
    /// The calls that become denied at a server, whether or not the caller has a route to it.
    pub denied_calls: Excerpt<CallChange>,
    /// The callers of the last weeks that become denied, the most recent first. Empty if the user may not view statistics.
    #[serde(default)]
    pub denied_callers: Excerpt<SeenCall>,
    /// The calls that become allowed.
    pub allowed_calls: Excerpt<CallChange>,
    /// The open connections that online proxies would close, by cause.
    #[serde(default)]
    pub closed_connections: Vec<ClosedConnections>,
}

/// Calls to one port of a service that would begin to fail for the same cause.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokenCalls {
    /// What the callers address, as `name[.namespace][@zone|@any|@external]:port`. A route may lead elsewhere.
    /// For the clients of a gateway, a URL.
    pub service: String,
    /// The identifier of that service or MeshGateway, without the port.
    pub service_kri: String,
    /// The requests that are affected, such as `/v2/*` or `other requests`; empty for all.
    pub requests: Excerpt<String>,
    /// The share of these requests that would fail, from 1 to 100.
    pub percent: u8,
    /// The cause, in words.
    pub message: String,
    /// Who can make these calls now; the busiest are first.
    pub callers: Excerpt<AffectedCaller>,
    /// The sum of the known rates of all callers. It is 0 only if all are known.
    pub calls_per_second: Option<f64>,
    /// Whether the calls fail because their measured durations, rates or connections exceed a new limit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub measured: bool,
}

/// A caller whose calls would fail.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AffectedCaller {
    /// `workload[.namespace]`. For a foreign caller, its SPIFFE ID or `clients without a proxy`.
    pub name: String,
    /// Whether it is not a proxy of the zone.
    pub foreign: bool,
    /// Its current rate of calls to the service, on all ports and paths. Absent if it is unknown, or if the user may not view
    /// statistics.
    pub calls_per_second: Option<f64>,
}

/// Open connections that are closed for the same cause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClosedConnections {
    /// The traffic, such as `incoming calls on port 5432`. Each of the proxies has all of these, except in the tenth item of a
    /// cause, which combines the remaining proxies.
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
    /// Whether the decision changes only for some requests. The message has examples.
    #[serde(default)]
    pub partial: bool,
    /// The new decision.
    pub decision: AccessDecision,
    /// The same in words.
    pub message: String,
}
