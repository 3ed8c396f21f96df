//! `_explain` of a Dataplane: its values, and the way of a request.

use std::collections::BTreeSet;

use model::Kind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{AccessDecision, ObservedCalls, PolicyField};

/// As the caller of an explained request, it stands for an instance of the gateway that serves the URL.
pub const ANY_GATEWAY: &str = "-";

/// The effective values of a proxy.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DataplaneExplanation {
    /// The proxy.
    pub dataplane: ExplainedProxy,
    /// Its values, by what they apply to.
    pub sections: Vec<ValueSection>,
    /// Policies that select the proxy and have no effect on it.
    pub ignored: Vec<IgnoredPolicy>,
    /// Why the proxy may behave differently.
    pub caveats: BTreeSet<Caveat>,
    /// Whether a replica did not answer, so that caveats may be missing.
    pub partial: bool,
}

/// The proxy that an explanation is about.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedProxy {
    /// The name of its Dataplane in its zone.
    pub name: String,
    /// The identifier of its Dataplane.
    pub kri: String,
    /// Its zone.
    pub zone: String,
    /// Its identity; null if it uses plaintext.
    pub spiffe_id: Option<String>,
}

/// A port of a service.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExplainedService {
    /// `name[.namespace][@zone|@any|@external]:port` or `scheme://host:port`, as the parameter `to` takes it.
    pub name: String,
    /// The identifier of the port. For a cluster from a MeshProxyPatch, its name. Empty for an address that is no service.
    pub kri: String,
}

/// The values for the whole proxy, an inbound, a destination, or a route.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ValueSection {
    /// What they apply to, in words.
    pub title: String,
    /// The identifier of the Dataplane, inbound, Mesh, service or route.
    pub kri: String,
    /// For the service in `to`: whether the proxy can call it.
    pub scope: Option<ScopeDecision>,
    /// The values, by kind and field.
    pub values: Vec<EffectiveValue>,
}

/// A value that is in effect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct EffectiveValue {
    /// The kind of policy that has this field.
    pub kind: String,
    /// The field below `default`, such as `http.requestTimeout`.
    pub field: String,
    /// The `matches` of callers or requests that it is for; null for all.
    pub matches: Option<Value>,
    /// The value.
    pub value: Value,
    /// What set it.
    pub source: ValueSource,
    /// The item of the policy, if the source is `Policy`.
    pub policy: Option<PolicyField>,
    /// The values that lost, highest precedence first.
    pub overridden: Vec<OverriddenValue>,
}

impl EffectiveValue {
    /// A default of the control plane or of Envoy.
    pub fn built_in(kind: Kind, field: &str, value: Value) -> Self {
        let kind = kind.name.to_owned();
        let field = field.to_owned();
        let source = ValueSource::BuiltIn;
        Self { kind, field, matches: None, value, source, policy: None, overridden: Vec::new() }
    }

    /// Whether it is this field, for all callers and requests.
    pub fn is(&self, kind: Kind, field: &str) -> bool {
        self.kind == kind.name && self.field == field && self.matches.is_none()
    }
}

/// What set a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ValueSource {
    /// A policy.
    Policy,
    /// A default of the control plane or of Envoy.
    BuiltIn,
    /// A MeshProxyPatch. The caveats name it.
    Patch,
}

/// A value that lost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct OverriddenValue {
    /// The value.
    pub value: Value,
    /// The item that has it.
    pub policy: PolicyField,
    /// Why it lost, in words.
    pub reason: String,
}

/// A policy without effect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct IgnoredPolicy {
    /// The policy.
    pub policy: PolicyField,
    /// Why it has no effect, in words.
    pub reason: String,
}

/// Whether a proxy has a listener for a service.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScopeDecision {
    /// The address that the workload calls; null if the service is out of scope.
    pub address: Option<String>,
    /// The cause, and the remedy if it is out of scope.
    pub message: String,
    /// The MeshScope that decides.
    pub policy: Option<PolicyField>,
}

/// Why reality may differ from an explanation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Caveat {
    /// The cause, for programs.
    pub reason: CaveatReason,
    /// The cause, for people.
    pub message: String,
}

/// The kinds of caveats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum CaveatReason {
    /// A zone or a replica could not be asked.
    NotAsked,
    /// A proxy is not connected.
    Offline,
    /// Envoy has rejected a part of its configuration.
    Rejected,
    /// A resource is not in effect.
    Fault,
    /// Proxies run different versions of policies.
    Rollout,
    /// A MeshProxyPatch changes a proxy.
    Patched,
    /// A MeshFaultInjection applies to the request.
    FaultInjection,
    /// A reason of a newer release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// What happens to a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum RequestVerdict {
    /// It is forwarded to a workload.
    Allowed,
    /// The server refuses the caller, or the passthrough of the caller refuses the destination.
    Denied,
    /// The caller has no listener for the service.
    OutOfScope,
    /// A route answers with a redirect, or with another status below 400.
    Redirected,
    /// There is no route or no endpoint, or the TLS handshake fails.
    Failed,
    /// It depends on the backend or endpoint that Envoy picks.
    Mixed,
    /// It is decided in a zone that could not be asked, or by configuration that cannot be evaluated.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The way of a request.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RequestExplanation {
    /// The result, if all proxies run their configuration. See `caveats`.
    pub verdict: RequestVerdict,
    /// Whether a zone or a replica could not be asked.
    pub partial: bool,
    /// The caller.
    pub from: ExplainedProxy,
    /// The service that it calls.
    pub to: ExplainedService,
    /// Whether it can call the service.
    pub scope: ScopeDecision,
    /// For a URL of a gateway: what happens before a route is chosen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gateway: Vec<GatewayStep>,
    /// The routes that take the request. There are two if a share of it is for a backend that does not exist.
    pub routes: Vec<ExplainedRoute>,
    /// Why reality may differ.
    pub caveats: BTreeSet<Caveat>,
    /// What really happened to such calls. Absent for an address that is no service, and without the right to view statistics.
    pub observed: Option<ObservedCalls>,
}

/// What a gateway does with a request of a client.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct GatewayStep {
    /// Its subject, such as `TLS` or `Access`.
    pub label: String,
    /// The result and its cause, in words.
    pub message: String,
    /// `Allowed` if the request goes on.
    pub verdict: RequestVerdict,
    /// The rate limits and injected faults of the listener.
    pub values: Vec<EffectiveValue>,
}

/// A route of the caller.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ExplainedRoute {
    /// Its share of these requests, from 0 to 100.
    pub percent: f64,
    /// The rule of a MeshHTTPRoute or MeshTCPRoute; null for the default route.
    pub rule: Option<PolicyField>,
    /// The rule and what it does, in words.
    pub message: String,
    /// The result, if the route has no backends.
    pub verdict: Option<RequestVerdict>,
    /// The HTTP status, if the proxy answers itself.
    pub status: Option<u64>,
    /// Timeouts, retries and filters.
    pub values: Vec<EffectiveValue>,
    /// Where it leads.
    pub backends: Vec<ExplainedBackend>,
}

/// A backend of a route.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExplainedBackend {
    /// The service.
    pub service: ExplainedService,
    /// Its share of these requests, from 0 to 100.
    pub percent: f64,
    /// The connect timeout, load balancing, circuit breaker and health check of the caller.
    pub values: Vec<EffectiveValue>,
    /// Its endpoints, grouped by zone and result. Without endpoints, one empty group says why.
    pub endpoints: Vec<EndpointGroup>,
    /// How the caller divides its calls among zones, in the order of failover. Empty if there is no choice and no drain.
    #[serde(default)]
    pub zones: Vec<ZoneShare>,
}

/// One zone in the locality plan of a caller.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneShare {
    /// The name of the zone.
    pub zone: String,
    /// The zone's share of the calls to the backend while no endpoint fails, from 0 to 100.
    pub percent: f64,
    /// The zone's priority in Envoy, where 0 comes first; null if the caller never uses the zone.
    pub priority: Option<u32>,
    /// Why it has this share, and how many of its instances are ready.
    pub message: String,
}

/// Endpoints that treat the request alike.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct EndpointGroup {
    /// Their zone.
    pub zone: String,
    /// Whether they get requests only when others fail.
    pub standby: bool,
    /// The addresses of the zone ingresses in front of them.
    pub via: Vec<String>,
    /// The result.
    pub verdict: RequestVerdict,
    /// The result and its cause, in words.
    pub message: String,
    /// The decision of their proxies, if the request gets that far.
    pub access: Option<AccessDecision>,
    /// Their request timeouts, rate limits, circuit breakers and injected faults for this caller.
    pub values: Vec<EffectiveValue>,
    /// How many there are.
    pub total: usize,
    /// The first ten. For an external service, these are zone egresses.
    pub instances: Vec<ExplainedEndpoint>,
}

/// One endpoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ExplainedEndpoint {
    /// `address:port`.
    pub address: String,
    /// The name of its Dataplane in its zone; null if it has no sidecar.
    pub dataplane: Option<String>,
}
