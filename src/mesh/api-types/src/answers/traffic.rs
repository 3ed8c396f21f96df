//! `GET /meshes/{mesh}/_traffic`: the live traffic of services.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::UnreachablePeer;

/// Live traffic of services.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficReport {
    /// The time between the two readings of each proxy.
    pub window_seconds: u8,
    /// The number of services on all pages.
    pub total: usize,
    #[serde(flatten)]
    pub summary: TrafficSummary,
    /// The zones that did not answer.
    pub unknown: Vec<UnreachablePeer>,
}

/// The traffic of services. Lists begin with the most errors and denials, and then the most calls.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficSummary {
    /// Whether only some proxies were asked. Rates are then estimates for all of them.
    pub sampled: bool,
    /// Whether traffic is missing, because proxies or zones could not be read.
    pub partial: bool,
    /// The limits of this answer, as sentences.
    pub notes: Vec<String>,
    /// The instances and the possible callers of the services.
    pub proxies: ProxyCoverage,
    /// Up to 20 proxies of each zone that did not answer.
    pub silent_proxies: Vec<SilentProxy>,
    /// The services.
    pub services: Vec<ServiceTraffic>,
    /// The calls to the service and to multizone services that select it. Empty in the list of all services.
    pub callers: Vec<TrafficEdge>,
    /// The calls of the instances of the service. Empty in the list of all services.
    pub outgoing: Vec<TrafficEdge>,
}

impl TrafficSummary {
    /// Marks the answer as partial, for the reason in this sentence.
    pub fn add_gap(&mut self, note: String) {
        self.partial = true;
        self.notes.push(note);
    }
}

/// How many proxies a figure is based on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProxyCoverage {
    /// The proxies that are online.
    pub total: usize,
    /// Those of them that were asked.
    pub asked: usize,
    /// Those of them that answered.
    pub answered: usize,
    /// Further proxies that are not connected to a control plane. They are not asked.
    pub offline: usize,
}

impl ProxyCoverage {
    /// Adds the proxies of another zone or service.
    pub fn add(&mut self, other: Self) {
        self.total = self.total.saturating_add(other.total);
        self.asked = self.asked.saturating_add(other.asked);
        self.answered = self.answered.saturating_add(other.answered);
        self.offline = self.offline.saturating_add(other.offline);
    }

    /// For how many proxies each asked one stands. Nothing is assumed for a silent one, which may be down.
    pub fn weight(self) -> f64 {
        self.total as f64 / self.asked.max(1) as f64
    }
}

/// A proxy whose statistics could not be read.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SilentProxy {
    /// The name of its Dataplane on this control plane.
    pub name: String,
    pub zone: String,
    pub why: String,
}

/// A MeshService, MeshMultiZoneService or MeshExternalService.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficService {
    pub kri: String,
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the resource on this control plane.
    pub name: String,
    /// `name[.namespace][@zone|@any|@external]`.
    pub display_name: String,
    /// Empty if it belongs to no zone.
    pub zone: String,
}

/// All calls to a service.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTraffic {
    pub service: TrafficService,
    /// Absent if no instance was read and no caller reported a call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub traffic: Option<TrafficRates>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub measured_at: Option<MeasuredAt>,
    /// The proxies that get its calls: zone egresses for an external service, none for a multizone service.
    pub instances: ProxyCoverage,
}

/// Which proxies have counted the calls to a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum MeasuredAt {
    /// Its instances. Each retry counts as a call.
    Instances,
    /// Its callers, because no instance was read.
    Callers,
    /// The callers saw more failures than the instances. Each rate is the higher one of both.
    Both,
}

/// The calls of one workload to one service, as the proxies of the workload count them: a call with retries counts once.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficEdge {
    /// `workload[.namespace]`.
    pub caller: String,
    /// The zone of the caller.
    pub zone: String,
    /// The name on this control plane of a Dataplane that made such calls; refused ones, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dataplane: Option<String>,
    /// The identity of that Dataplane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spiffe_id: Option<String>,
    pub service: TrafficService,
    /// The identifier of the port that it called.
    pub port: String,
    /// Whether it called another service, and a route led here. These calls also count for that service.
    pub routed: bool,
    /// The proxies of the workload.
    pub proxies: ProxyCoverage,
    pub traffic: TrafficRates,
}

/// Calls per second.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficRates {
    /// Requests to HTTP and gRPC ports, including those that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests: Option<f64>,
    /// New connections to TCP ports, including those that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<f64>,
    /// Status 5xx, server errors of gRPC, requests that ended without a response, failed connections and TLS handshakes.
    pub errors: f64,
    /// Calls that no MeshTrafficPermission allows. Absent if unknown; they are then in `clientErrors`, or for TCP in `errors`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub denied: Option<f64>,
    /// Status 4xx without denials, such as 403 from the application or 429 from a rate limit.
    pub client_errors: f64,
    /// Requests that the proxies of callers repeated. Absent if no caller reported a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retries: Option<f64>,
    /// Absent if no request ended in Envoy's last flush interval of 5 s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<LatencyPercentiles>,
}

/// Durations of requests in milliseconds, rounded down to two digits. 0 means under 1 ms.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LatencyPercentiles {
    pub p50_ms: u32,
    pub p95_ms: u32,
    pub p99_ms: u32,
}
