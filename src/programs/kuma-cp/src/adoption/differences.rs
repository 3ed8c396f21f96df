//! The documented differences from Kuma (`docs/reference/differences`) that particular resources bring about.

use model::registry as kinds;
use model::{Kind, Resource, Spec, labels};
use serde_json::Value;
use settings::keys;
use store::State;

use super::report::ImportReport;
use super::source::KumaData;

/// A kind, which of its resources differ, and how.
type Difference = (Kind, fn(&Resource) -> bool, &'static str);

#[rustfmt::skip]
const EVERYWHERE: &[Difference] = &[
    (kinds::MESH_CIRCUIT_BREAKER, |it| is(it, "to.maxRetries", 3),
        "maxRetries: 3 lets calls fail when an instance loses power. Remove it after the move"),
    (kinds::MESH_TIMEOUT, |it| is(it, "to.connectionTimeout", "5s"),
        "connectionTimeout: 5s delays the failover from an instance that loses power. Remove it after the move"),
    (kinds::MESH_RETRY, |it| is(it, "perTryTimeout", "16s"),
        "perTryTimeout: 16s repeats requests that a longer MeshTimeout allows. Remove it after the move"),
    (kinds::MESH_RETRY, |it| lacks(it, "http", "retryOn") || lacks(it, "grpc", "retryOn"),
        "Without retryOn, a POST or gRPC call that has reached its server is not retried. Set retryOn to retry it"),
    (kinds::MESH_RETRY, |it| values_of(&it.spec, "retryOn").iter().filter_map(Value::as_array).flatten().any(|on| on == "Reset"),
        "Reset retries only idempotent requests, unless retryOn names methods such as HttpMethodPost"),
    (kinds::MESH_RETRY, |it| has(it, "retriableResponseHeaders"), "retriableResponseHeaders takes effect"),
    (kinds::MESH_TIMEOUT, targets_mesh, PASSTHROUGH),
    (kinds::MESH_CIRCUIT_BREAKER, targets_mesh, PASSTHROUGH),
    (kinds::MESH, |_| true, "Applications on 127.0.0.1 see their callers as 127.0.0.6. Allow that address where they check it"),
    (kinds::MESH, |_| true,
        "When a zone moves, its proxies drain their listeners. TCP connections and streams that stay open are closed once"),
    (kinds::MESH_PROXY_PATCH, |_| true,
        "Patches apply to another configuration: retries add routes, and endpoints have fewer labels. Check their effect"),
    (kinds::MESH_HEALTH_CHECK, |it| has(it, "grpc"), "Only the message of a gRPC health check counts, not its grpc-status"),
    (kinds::MESH_HTTP_ROUTE, |it| has(it, "backendRefs.port"),
        "Calls to the backends of routes count in the metrics and circuit breakers of the service's own cluster"),
    (kinds::MESH_HTTP_ROUTE, |it| lacks(it, "requestRedirect", "port"),
        "A redirect to https without a port leads to port 443, not to the port of the request"),
    (kinds::MESH_HTTP_ROUTE, |it| has(it, "replacePrefixMatch"), "replacePrefixMatch replaces whole path segments"),
    (kinds::MESH_HTTP_ROUTE, |it| is(it, "requestHeaderModifier.set.name", "host"), "Setting the header host rewrites the host"),
    (kinds::MESH_TIMEOUT, targets_route, INHERITS),
    (kinds::MESH_RETRY, targets_route, INHERITS),
    (kinds::MESH_ACCESS_LOG, targets_route, INHERITS),
    (kinds::MESH_LOAD_BALANCING_STRATEGY, targets_route, INHERITS),
    (kinds::MESH_LOAD_BALANCING_STRATEGY, |it| has(it, "hashPolicies"),
        "Hash policies also choose among the backends of a route, so a session stays at one backend"),
    (kinds::MESH_METRIC, |it| is(it, "includeUnused", true), "includeUnused takes effect, so there are more metrics"),
    (kinds::MESH_METRIC, |it| has(it, "tls.mode") && !is(it, "tls.mode", "Disabled"),
        "A metrics port that cannot have the requested TLS stays closed, instead of serving plaintext"),
    (kinds::MESH_FAULT_INJECTION, |_| true, "Injected faults have no statistics by caller"),
    (kinds::MESH_TLS, |it| is(it, "mode", "Permissive"), "Permissive inbounds pass the application's own TLS through"),
    (kinds::MESH_EXTERNAL_SERVICE, |it| has(it, "tls.version"), "The TLS version applies in every verification mode"),
    (kinds::MESH_IDENTITY, |it| !has(it, "provider"), "An identity without a provider no longer turns mTLS off for its proxies"),
    (kinds::DATAPLANE, |it| !has(it, "inbound") && !has(it, "listeners"),
        "Policies, such as timeouts and retries, now also apply to Dataplanes without inbounds"),
];

#[rustfmt::skip]
const ON_KUBERNETES: &[Difference] = &[
    (kinds::MESH_TRAFFIC_PERMISSION, |it| !has(it, "targetRef.sectionName") && (has(it, "allow") || has(it, "allowWithShadowDeny")),
        "A permission without targetRef.sectionName also opens the ports of a Pod that no Service lists. Set it to keep them closed"),
    (kinds::MESH_HTTP_ROUTE, |it| it.label(labels::HTTP_ROUTE_OWNER).is_some(),
        "A rule of an HTTPRoute without backends, or with an unsupported field, answers 500. Check the status of the route"),
    (kinds::DATAPLANE, |it| has(it, "listeners"), "Zone proxies must run in the namespace of the control plane"),
    (kinds::MESH, |_| true, "Pods without a sidecar are called in plaintext, unless a MeshTLS of the operator says Strict"),
    (kinds::MESH, |_| true, "Session affinity, traffic policies and topology hints of Services take effect"),
];

/// For builds of Kuma from before its release 3.0, which has made the same changes.
#[rustfmt::skip]
const BEFORE_RELEASE: &[Difference] = &[
    (kinds::MESH_HTTP_ROUTE, |_| true, "A request that matches no rule of its routes gets 404"),
    (kinds::MESH_SERVICE, has_named_port, RENAMED),
    (kinds::MESH_MULTI_ZONE_SERVICE, has_named_port, RENAMED),
];

const RENAMED: &str =
    "Listeners in networking.outbound for named ports get new names, so they drop new connections for a moment";
const PASSTHROUGH: &str = "A rule for the whole mesh also applies to calls that leave it through the passthrough";
const INHERITS: &str =
    "A policy for a MeshHTTPRoute takes the fields that it does not set from the policy of the service";

/// Reports the resources that have another effect than in Kuma.
pub(super) fn check(report: &mut ImportReport, state: &State, data: &KumaData) {
    let on_kubernetes = if data.is_on_kubernetes() { ON_KUBERNETES } else { &[] };
    let is_early = data.config.is_some() && data.setting(keys::DEFAULTS_RESTRICT_OUTBOUND.path()).is_none();
    for (kind, applies, message) in
        EVERYWHERE.iter().chain(on_kubernetes).chain(BEFORE_RELEASE.iter().filter(|_| is_early))
    {
        state.list_kind(*kind).filter(|it| applies(it)).for_each(|it| report.difference(&it.key, *message));
    }
    for policy in state.iter().filter(|it| it.key.kind.is_policy) {
        let role = policy.label(labels::POLICY_ROLE);
        if role == Some("producer") {
            let message = "In other zones, a producer policy applies only to calls to its own zone. It stays in its zone if it \
                           redirects requests, writes logs or checks health";
            report.difference(&policy.key, message);
        }
        if role.is_some_and(|role| role != "system")
            && policy.key.kind.has_rules
            && has(policy, "to")
            && has(policy, "rules")
        {
            report.difference(
                &policy.key,
                "A policy with both `to` and `rules` applies only to the proxies of its namespace",
            );
        }
    }
    for dataplane in state.list_kind(kinds::DATAPLANE).filter(|it| it.spec.json().contains("\"reachableBackends\"")) {
        let message =
            "Calls to services outside of reachableBackends are refused, instead of passed through in plaintext";
        report.difference(format!("Mesh/{}", dataplane.key.mesh), message);
    }
}

/// The values of a field. In `a.b`, each name may be at any depth below the one before.
pub(super) fn values_of(spec: &Spec, path: &str) -> Vec<Value> {
    fn find(value: Value, name: &str) -> Vec<Value> {
        match value {
            Value::Array(items) => items.into_iter().flat_map(|item| find(item, name)).collect(),
            Value::Object(fields) => fields
                .into_iter()
                .flat_map(|(key, field)| if key == name { vec![field] } else { find(field, name) })
                .collect(),
            _ => Vec::new(),
        }
    }
    let root = Vec::from_iter(serde_json::from_str(spec.json()).ok());
    path.split('.').fold(root, |values, name| values.into_iter().flat_map(|value| find(value, name)).collect())
}

fn has(resource: &Resource, path: &str) -> bool {
    !values_of(&resource.spec, path).is_empty()
}

fn is(resource: &Resource, path: &str, value: impl Into<Value>) -> bool {
    values_of(&resource.spec, path).contains(&value.into())
}

fn lacks(resource: &Resource, path: &str, field: &str) -> bool {
    values_of(&resource.spec, path).iter().any(|section| section.get(field).is_none())
}

fn has_named_port(service: &Resource) -> bool {
    values_of(&service.spec, "ports.name").iter().filter_map(Value::as_str).any(|name| name.parse::<u16>().is_err())
}

fn targets_mesh(policy: &Resource) -> bool {
    is(policy, "to.targetRef.kind", "Mesh")
}

fn targets_route(policy: &Resource) -> bool {
    is(policy, "to.targetRef.kind", "MeshHTTPRoute")
}
