//! `GET /meshes/{mesh}/_traffic`: what happened to the calls of services in the last hour.

use std::collections::BTreeSet;
use std::sync::Arc;

use call_stats::{CallingWorkload, ReportedPort, SeriesSubject, Timeline};
pub use call_stats::{FailureCause, StatusClass};
use model::{Resource, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::checks::CheckSeverity;
use crate::{Excerpt, NamedResource, SeenCall, UnreachablePeer};

/// The traffic of services. Lists begin with the worst findings, then the most errors and denials, and then the most calls.
#[skip_serializing_none]
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficReport {
    /// Rates are averages over at least this time, up to now.
    pub window_seconds: u32,
    /// The number of services on all pages.
    pub total: usize,
    /// Whether calls are missing. `notes` says why.
    pub partial: bool,
    /// The limits of this answer, as sentences.
    pub notes: Vec<String>,
    /// The proxies of the mesh.
    pub proxies: ProxyCoverage,
    /// The services.
    pub services: Vec<ServiceTraffic>,
    /// The calls to the service, and to multizone services that select it. In the list of all services, only with `edges`.
    pub callers: Vec<TrafficEdge>,
    /// The problems of these calls, as in `/check`. They do not depend on the window. Root causes come first.
    pub problems: Vec<TrafficProblem>,
    /// The calls of the instances of the service. Empty in the list of all services, like the next three lists.
    pub outgoing: Vec<TrafficEdge>,
    /// Where the calls to the service went.
    pub instances: Vec<InstanceTraffic>,
    /// The requests to the service by method and path, as its instances saw them.
    #[serde(default)]
    pub routes: Vec<RouteTraffic>,
    /// Some of the calls to the service that failed in the last hour, newest first.
    pub failed_calls: Vec<FailedCall>,
    /// With `history`, for one service: the changes of the last hour, newest first.
    pub changes: Vec<RecentChange>,
    /// Audit mode: the callers of the last weeks that only `allowWithShadowDeny` allows, the most recent first. Absent if no
    /// permission has that field.
    pub would_be_denied: Option<Excerpt<SeenCall>>,
    /// The zones and replicas that did not answer.
    pub unknown: Vec<UnreachablePeer>,
}

/// How many proxies the figures are based on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProxyCoverage {
    /// The connected proxies that report their calls.
    pub reporting: usize,
    /// The connected proxies that cannot, because they run Kuma's `kuma-dp` or an older release.
    pub unsupported: usize,
    /// The proxies that are not connected to a control plane.
    pub offline: usize,
}

/// A MeshService, MeshMultiZoneService or MeshExternalService. All calls to other addresses count for the service `passthrough`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficService {
    /// Its identifier, or `passthrough`.
    pub kri: String,
    /// Empty for `passthrough`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the resource on this control plane.
    pub name: String,
    /// `name[.namespace][@zone|@any|@external]`.
    pub display_name: String,
    /// Empty if it belongs to no zone.
    pub zone: String,
    /// Empty outside Kubernetes.
    pub namespace: String,
}

/// All calls to a service: as its callers saw them, or as its instances did if those got more.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTraffic {
    pub service: TrafficService,
    /// The severity of the worst problem of these calls; absent if they have none.
    pub severity: Option<CheckSeverity>,
    pub traffic: TrafficRates,
    /// With `history`: the minutes in which calls were reported, oldest first. With `day`, the quarters of an hour.
    pub history: Vec<TrafficPoint>,
}

/// The calls of one minute, or of a quarter of an hour.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TrafficPoint {
    /// Its start, in RFC 3339.
    #[schemars(with = "String")]
    pub time: Timestamp,
    pub traffic: TrafficRates,
}

/// The calls of one workload to one port, as the proxies of the workload count them: a call with retries counts once.
#[skip_serializing_none]
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficEdge {
    /// `workload[.namespace]`. With `@zone`, `_explain` takes it as a name.
    pub caller: String,
    /// The zone of the caller.
    pub zone: String,
    /// The identifiers of the MeshServices of the caller, and of the multizone services that select them.
    pub caller_services: Vec<String>,
    pub service: TrafficService,
    /// The name or number of the port. For `passthrough` it is the name or IP address of the host, or empty for further hosts.
    pub port: String,
    /// The severity of the worst problem of these calls; absent if they have none.
    pub severity: Option<CheckSeverity>,
    /// The service that the workload called, if a route led here.
    pub routed_from: Option<TrafficService>,
    pub traffic: TrafficRates,
}

/// The calls to one endpoint of a service, including those that could not reach it.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceTraffic {
    /// The name that its Dataplane has in its zone, or `IP:port`.
    pub name: String,
    pub role: EndpointRole,
    /// Empty for an address.
    pub zone: String,
    /// The name of its Dataplane on this control plane, if that exists.
    pub dataplane: Option<String>,
    /// Whether the service lists it as a Pod or machine without a sidecar, so that its calls are not encrypted.
    #[serde(default)]
    pub plaintext: bool,
    /// The severity of the worst problem at this endpoint; absent if it has none.
    pub severity: Option<CheckSeverity>,
    pub traffic: TrafficRates,
}

/// The requests with one method and path pattern.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RouteTraffic {
    /// Such as `GET /orders/*`, where `*` stands for an identifier and `**` for the rest of a long path. The route `other` has
    /// the paths that never existed, and those beyond the limit of 100 routes.
    pub route: String,
    /// The severity of the worst problem of this route; absent if it has none.
    pub severity: Option<CheckSeverity>,
    pub traffic: TrafficRates,
}

/// What an endpoint is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum EndpointRole {
    /// A proxy in front of the application.
    Instance,
    /// The way into another zone. Its calls also count for the instances behind it.
    ZoneIngress,
    /// The way to an external service.
    ZoneEgress,
    /// A server without a proxy, or an instance that is gone.
    Address,
}

/// Calls per second.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficRates {
    /// Requests to HTTP and gRPC ports, including those that failed. Absent if there were none.
    pub requests: Option<f64>,
    /// New connections to TCP ports, including those that failed. Absent if there were none.
    pub connections: Option<f64>,
    /// Calls that failed, except those in `denied`.
    pub errors: f64,
    /// Calls that a MeshTrafficPermission, MeshScope or MeshPassthrough does not allow.
    pub denied: f64,
    /// Up to this rate, failures are background errors: `traffic.failurePercent` of the calls.
    pub error_threshold: f64,
    /// Responses of the application with the status 4xx, or with a client error of gRPC.
    pub client_errors: f64,
    /// Requests whose client left before the response was due. They count as successful.
    #[serde(default)]
    pub cancelled: f64,
    /// Attempts that the proxies of callers repeated.
    pub retries: f64,
    /// Attempts to connect that failed, whether or not a retry saved the call.
    pub failed_connects: f64,
    /// Not a rate: how many requests had been waiting for a response for over 10 s, on average.
    pub waiting: f64,
    /// Not a rate: how many responses or TCP connections had got no further byte from the server for 10 s, on average.
    #[serde(default)]
    pub stalled: f64,
    /// Absent without TCP connections.
    pub tcp: Option<TcpRates>,
    /// The share of calls that neither failed, were denied nor got a client error, from 0 to 100. Absent without requests,
    /// because a TCP connection says nothing about the calls in it.
    pub success_percent: Option<f64>,
    /// The errors and denials by cause, the most frequent first.
    pub causes: Vec<CauseRate>,
    /// The responses of the application with a status from 300, or with a gRPC code other than `OK`, the most frequent first.
    #[serde(default)]
    pub statuses: Vec<StatusRate>,
    /// Absent if no server responded.
    pub latency: Option<LatencyPercentiles>,
}

impl TrafficRates {
    /// Requests and connections.
    pub fn calls(&self) -> f64 {
        self.requests.unwrap_or_default() + self.connections.unwrap_or_default()
    }
}

/// The TCP connections, which may carry any number of queries or messages.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TcpRates {
    /// Not a rate: how many were open, on average.
    pub open: f64,
    /// Bytes per second from clients.
    pub client_bytes: f64,
    /// Bytes per second from servers.
    pub server_bytes: f64,
}

/// The responses with one status.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StatusRate {
    /// Such as `404` or `RESOURCE_EXHAUSTED`.
    pub status: String,
    pub class: StatusClass,
    /// Responses per second.
    pub rate: f64,
}

/// The calls that failed for one reason.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CauseRate {
    pub cause: FailureCause,
    /// The cause in a few words.
    pub label: String,
    /// Calls per second.
    pub rate: f64,
}

/// The time until the first byte of a response, in milliseconds, to about a fifth. 0 means under 1 ms.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LatencyPercentiles {
    pub p50_ms: u32,
    pub p95_ms: u32,
    pub p99_ms: u32,
}

/// Calls to a service that fail, hang or are slow now.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TrafficProblem {
    /// The code of the problem in `/check`.
    pub code: String,
    pub severity: CheckSeverity,
    pub service: TrafficService,
    /// Which calls, and why.
    pub message: String,
    /// Where it happens, an example, the policy, and what changed before.
    pub details: Vec<ProblemDetail>,
    pub remedy: String,
    /// When it began, in RFC 3339.
    #[schemars(with = "String")]
    pub since: Timestamp,
    /// The service whose failure causes this one.
    #[serde(rename = "rootCause")]
    pub root_cause: Option<TrafficService>,
    #[serde(skip)]
    pub scope: Option<Arc<ProblemScope>>,
}

/// The calls that have a problem. Only the control plane that has found the problem knows them.
#[derive(Debug)]
pub struct ProblemScope {
    pub port: ReportedPort,
    /// Whether the calls are denied. A port can have one problem of either kind.
    pub is_denial: bool,
    /// The identifier of the service whose failure causes this one.
    pub root_cause: Option<String>,
    /// The workloads that make them, with their zones; empty if any caller may be affected.
    pub callers: Vec<(Arc<str>, Arc<CallingWorkload>)>,
    /// The zones and names of the endpoints that have the problem, as in [`InstanceTraffic`].
    pub endpoints: Vec<(String, String)>,
    /// The stored names of the Dataplanes of those endpoints.
    pub dataplanes: Vec<Arc<str>>,
    /// The identifiers of the called service, and of its members at whose instances the problem occurs.
    pub services: Vec<String>,
    /// The routes that have it.
    pub routes: Vec<Arc<str>>,
    /// The resource whose change has caused it, if the evidence is decisive.
    pub cause: Option<NamedResource>,
    /// The seconds from the first to the latest call that had it.
    pub duration_s: u32,
    /// The earlier calls of the affected series, as a result of [`call_stats::Episode::to_baseline`].
    pub baselines: Vec<(SeriesSubject, Timeline)>,
}

impl ProblemScope {
    /// Whether the calls go to one of these services, or come from one.
    pub fn involves(&self, services: &BTreeSet<String>) -> bool {
        let mut callers = self.callers.iter().flat_map(|(_, workload)| &workload.services);
        services.contains(&self.port.service) || callers.any(|service| services.contains(service))
    }

    /// Whether it can affect the calls of this workload.
    pub fn affects(&self, zone: &str, caller: &str) -> bool {
        self.callers.is_empty() || self.callers.iter().any(|(own_zone, own)| **own_zone == *zone && own.name == caller)
    }
}

/// One fact about a problem.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct ProblemDetail {
    /// A word such as `Where`, `Example`, `Policy`, `Change` or `Command`.
    pub label: String,
    pub text: String,
}

impl ProblemDetail {
    /// The label of a command that users copy into a shell.
    pub const COMMAND: &str = "Command";

    /// Whether a shell takes a text literally. Names can come from other zones.
    pub fn is_safe_argument(text: &str) -> bool {
        text.bytes().all(|letter| letter.is_ascii_alphanumeric() || b"._@-".contains(&letter))
    }

    pub fn new(label: &str, text: impl Into<String>) -> Self {
        Self { label: label.to_owned(), text: text.into() }
    }
}

impl std::fmt::Display for ProblemDetail {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.label, self.text)
    }
}

/// A call that failed. Texts that do not apply, or are unknown, are empty.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct FailedCall {
    /// When it was reported, in RFC 3339. That is up to 10 s after its end.
    #[schemars(with = "String")]
    pub time: Timestamp,
    /// The Dataplane that made it; empty if only the instance reported it.
    pub caller: String,
    /// The workload of that Dataplane.
    #[serde(default)]
    pub workload: String,
    /// Named as in `instances`.
    pub instance: String,
    pub method: String,
    /// Without the query, and at most 200 characters.
    pub path: String,
    /// The HTTP status.
    pub status: Option<u32>,
    pub cause: FailureCause,
    /// The cause in a few words.
    pub label: String,
    /// What Envoy says about it.
    pub detail: String,
}

/// A write of a user in the mesh, or a new instance of the service.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RecentChange {
    /// In RFC 3339.
    #[schemars(with = "String")]
    pub time: Timestamp,
    /// Such as `MeshTimeout orders was updated`.
    pub description: String,
    pub resource: NamedResource,
    /// The policy before and after the change; empty if either is unknown.
    #[serde(skip)]
    pub versions: Vec<Arc<Resource>>,
    /// When its rollout took it back.
    #[serde(skip)]
    pub revert_time: Option<Timestamp>,
    /// Its entry in `/history`.
    pub revision: Option<u64>,
    /// The zone of that entry; only set by a global control plane.
    pub zone: Option<String>,
}

impl RecentChange {
    /// A change of which nothing else is known.
    pub fn new(time: Timestamp, description: String, resource: NamedResource) -> Self {
        Self { time, description, resource, versions: Vec::new(), revert_time: None, revision: None, zone: None }
    }
}

/// What really happened to the calls of a workload to a port, with any method and path.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObservedCalls {
    /// Rates are averages over at least this time, up to now.
    pub window_seconds: u32,
    pub traffic: TrafficRates,
    /// The problems of these calls, as in `/check`.
    pub problems: Vec<TrafficProblem>,
    /// Why calls may be missing, as sentences.
    pub notes: Vec<String>,
}
