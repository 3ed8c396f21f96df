//! Reads values back from the generated configuration. This finds the built-in defaults, and what overrides a policy.

use api_types::{EffectiveValue, OverriddenValue, PolicyField, ValueSource};
use model::Kind;
use model::kinds::duration::GoDuration;
use model::registry::{MESH_CIRCUIT_BREAKER, MESH_LOAD_BALANCING_STRATEGY, MESH_RETRY, MESH_TIMEOUT};
use serde_json::{Value, json};
use xds::Protocol;

use super::generated::{Fragment, is_http};
use crate::json::text;

const HTTP_OPTIONS: &str =
    "/typedExtensionProtocolOptions/envoy.extensions.upstreams.http.v3.HttpProtocolOptions/commonHttpProtocolOptions";

/// The limits of a cluster without a MeshCircuitBreaker.
pub(super) const ENVOY_LIMITS: [(&str, u64); 4] =
    [("maxConnections", 1024), ("maxPendingRequests", 1024), ("maxRequests", 1024), ("maxRetries", 3)];

/// Completes the values of one kind from a fragment.
struct Probe<'a> {
    values: &'a mut Vec<EffectiveValue>,
    fragment: &'a Fragment,
    kind: Kind,
    /// The rule of a MeshHTTPRoute that sets the value instead of this kind.
    route_rule: Option<&'a PolicyField>,
}

impl Probe<'_> {
    fn at(&mut self, field: &str, pointer: &str) {
        self.read(field, |json| json.pointer(pointer).map(normalized));
    }

    fn read(&mut self, field: &str, read: impl Fn(&Value) -> Option<Value>) {
        let Some(value) = read(&self.fragment.json).filter(|_| !self.fragment.json.is_null()) else { return };
        let is_patched = self.fragment.unpatched.as_ref().is_some_and(|json| read(json).as_ref() != Some(&value));
        let (source, policy, reason) = match self.route_rule {
            _ if is_patched => (ValueSource::Patch, None, "a MeshProxyPatch changes the result"),
            Some(rule) => (ValueSource::Policy, Some(rule.clone()), "the rule of the route has its own value"),
            None => (ValueSource::BuiltIn, None, "it is adjusted, as to a longer timeout or the default of a gateway"),
        };
        let read = EffectiveValue { source, policy, ..EffectiveValue::built_in(self.kind, field, value) };
        match self.values.iter_mut().find(|it| it.is(self.kind, field)) {
            None => self.values.push(read),
            // Envoy has other words for the items of a list.
            Some(own)
                if source == ValueSource::BuiltIn && (own.value.is_array() || normalized(&own.value) == read.value) => {
            }
            Some(own) => {
                let EffectiveValue { value, policy, overridden, .. } = std::mem::replace(own, read);
                own.overridden.extend(policy.map(|policy| OverriddenValue {
                    value,
                    policy,
                    reason: reason.to_owned(),
                }));
                own.overridden.extend(overridden);
            }
        }
    }
}

/// Writes durations as policies do.
fn normalized(value: &Value) -> Value {
    text(value).parse::<GoDuration>().map_or_else(|_| value.clone(), |duration| json!(duration))
}

/// Timeouts and limits of a cluster.
pub(super) fn cluster(values: &mut Vec<EffectiveValue>, fragment: &Fragment) {
    let mut probe = Probe { values, fragment, kind: MESH_TIMEOUT, route_rule: None };
    probe.at("connectionTimeout", "/connectTimeout");
    for field in ["idleTimeout", "http.maxStreamDuration", "http.maxConnectionDuration"] {
        probe.at(field, &format!("{HTTP_OPTIONS}/{}", field.trim_start_matches("http.")));
    }
    probe.kind = MESH_CIRCUIT_BREAKER;
    for (limit, of_envoy) in ENVOY_LIMITS {
        probe.read(&format!("connectionLimits.{limit}"), |json| {
            Some(json["circuitBreakers"]["thresholds"][0][limit].as_u64().unwrap_or(of_envoy).into())
        });
    }
    for (field, of_envoy) in [
        ("baseEjectionTime", "baseEjectionTime"),
        ("maxEjectionPercent", "maxEjectionPercent"),
        ("detectors.localOriginFailures.consecutive", "consecutiveLocalOriginFailure"),
    ] {
        probe.at(&format!("outlierDetection.{field}"), &format!("/outlierDetection/{of_envoy}"));
    }
}

/// The load balancer of a cluster.
pub(super) fn load_balancer(values: &mut Vec<EffectiveValue>, fragment: &Fragment) {
    Probe { values, fragment, kind: MESH_LOAD_BALANCING_STRATEGY, route_rule: None }.read(
        "loadBalancer.type",
        |json| {
            let words =
                json["lbPolicy"].as_str().unwrap_or("ROUND_ROBIN").split('_').filter_map(|it| it.split_at_checked(1));
            Some(words.map(|(first, rest)| format!("{first}{}", rest.to_ascii_lowercase())).collect::<String>().into())
        },
    );
}

/// The values of a connection manager or a TCP proxy. Those for other protocols are removed.
pub(super) fn filter(values: &mut Vec<EffectiveValue>, fragment: &Fragment, protocol: Protocol) {
    let is_http = is_http(&fragment.json);
    let retries = if is_http { retry_section(protocol) } else { "tcp" };
    values.retain(|it| it.kind != MESH_RETRY.name || it.field.starts_with(retries));
    values.retain(|it| is_http || it.kind != MESH_TIMEOUT.name || !it.field.starts_with("http"));
    let mut probe = Probe { values, fragment, kind: MESH_TIMEOUT, route_rule: None };
    probe.at("http.requestHeadersTimeout", "/requestHeadersTimeout");
    probe.at("idleTimeout", "/idleTimeout");
    probe.kind = MESH_RETRY;
    probe.at("tcp.maxConnectAttempt", "/maxConnectAttempts");
}

fn retry_section(protocol: Protocol) -> &'static str {
    if protocol == Protocol::Grpc { "grpc" } else { "http" }
}

/// The rule that sets a field with this prefix.
fn setter<'a>(of_rule: &'a [EffectiveValue], prefix: &str) -> Option<&'a PolicyField> {
    of_rule.iter().rfind(|it| it.field.starts_with(prefix))?.policy.as_ref()
}

/// The timeouts of a route. `of_rule` has the values of its MeshHTTPRoute.
pub(super) fn timeouts(values: &mut Vec<EffectiveValue>, fragment: &Fragment, of_rule: &[EffectiveValue]) {
    let mut probe = Probe { values, fragment, kind: MESH_TIMEOUT, route_rule: None };
    probe.at("http.streamIdleTimeout", "/route/idleTimeout");
    probe.route_rule = setter(of_rule, "timeouts.");
    probe.at("http.requestTimeout", "/route/timeout");
}

/// The same for its retries.
pub(super) fn retries(
    values: &mut Vec<EffectiveValue>,
    fragment: &Fragment,
    of_rule: &[EffectiveValue],
    protocol: Protocol,
) {
    let field = |name| format!("{}.{name}", retry_section(protocol));
    let conditions = |json: &Value| {
        let policy = &json["route"]["retryPolicy"];
        Some(policy["retryOn"].as_str()?.replace("retriable-status-codes", &policy["retriableStatusCodes"].to_string()))
    };
    let route_rule = setter(of_rule, "retry");
    let mut probe = Probe { values, fragment, kind: MESH_RETRY, route_rule };
    probe.read(&field("numRetries"), |json| {
        Some(conditions(json).map_or(0, |_| json["route"]["retryPolicy"]["numRetries"].as_u64().unwrap_or(1)).into())
    });
    probe.read(&field("retryOn"), |json| conditions(json).map(Value::from));
    probe.at(&field("backOff.baseInterval"), "/route/retryPolicy/retryBackOff/baseInterval");
    probe.at(&field("backOff.maxInterval"), "/route/retryPolicy/retryBackOff/maxInterval");
    probe.route_rule = setter(of_rule, "timeouts.backendRequest");
    probe.at(&field("perTryTimeout"), "/route/retryPolicy/perTryTimeout");
    // `Reset` does not apply to the route for methods that are not idempotent.
    if conditions(&fragment.json).is_some_and(|all| !all.split(',').any(|it| it == "reset")) {
        let lists = values.iter_mut().filter(|it| it.is(MESH_RETRY, &field("retryOn")));
        lists.filter_map(|it| it.value.as_array_mut()).for_each(|list| list.retain(|it| it != "Reset"));
    }
    if route_rule.is_some() || conditions(&fragment.json).is_none() {
        values.retain(|it| {
            it.field == field("numRetries") || it.policy.as_ref().is_none_or(|it| it.kind != MESH_RETRY.name)
        });
    }
}
