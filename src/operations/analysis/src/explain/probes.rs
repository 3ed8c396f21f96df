//! Reads values back from the generated configuration. This finds the built-in defaults, and what overrides a policy.

use api_types::{EffectiveValue, OverriddenValue, PolicyField, ValueSource};
use envoy_types::pb::google::protobuf::Duration;
use model::Kind;
use model::kinds::duration::GoDuration;
use model::registry::{MESH_CIRCUIT_BREAKER, MESH_LOAD_BALANCING_STRATEGY, MESH_RETRY, MESH_TIMEOUT};
use serde_json::{Value, json};
use xds::Protocol;
use xds::envoy::cluster::Cluster;
use xds::envoy::cluster::circuit_breakers::Thresholds;
use xds::envoy::core::HttpProtocolOptions;
use xds::envoy::route::{RetryPolicy, Route};
use xds::envoy::{UInt32Value, unpack, upstream_http};
use xds::resource_set::HTTP_OPTIONS;

use super::generated::Fragment;
use crate::envoy_config::{TerminalFilter, find_forwarding_action};
use crate::json::text;

/// The limits of a cluster without a MeshCircuitBreaker.
pub(super) const ENVOY_LIMITS: [(&str, u64); 4] =
    [("maxConnections", 1024), ("maxPendingRequests", 1024), ("maxRequests", 1024), ("maxRetries", 3)];

/// Completes the values of one kind from a fragment.
struct Probe<'a, T> {
    values: &'a mut Vec<EffectiveValue>,
    fragment: &'a Fragment<T>,
    kind: Kind,
    /// The rule of a MeshHTTPRoute that sets the value instead of this kind.
    route_rule: Option<&'a PolicyField>,
}

impl<T: Default> Probe<'_, T> {
    fn read_duration(&mut self, field: &str, read: impl Fn(&T) -> Option<Duration>) {
        self.read(field, |part| {
            let Duration { seconds, nanos } = read(part)?;
            Some(json!(GoDuration { nanos: seconds.saturating_mul(1_000_000_000).saturating_add(nanos.into()) }))
        });
    }

    fn read_number(&mut self, field: &str, read: impl Fn(&T) -> Option<UInt32Value>) {
        self.read(field, |part| Some(read(part)?.value.into()));
    }

    fn read(&mut self, field: &str, read: impl Fn(&T) -> Option<Value>) {
        let Some(value) = self.fragment.actual.as_ref().and_then(&read) else { return };
        let is_patched = self.fragment.is_patched(read);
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
pub(super) fn cluster(values: &mut Vec<EffectiveValue>, fragment: &Fragment<Cluster>) {
    let mut probe = Probe { values, fragment, kind: MESH_TIMEOUT, route_rule: None };
    probe.read_duration("connectionTimeout", |it| it.connect_timeout);
    probe.read_duration("idleTimeout", |it| read_http_options(it)?.idle_timeout);
    probe.read_duration("http.maxStreamDuration", |it| read_http_options(it)?.max_stream_duration);
    probe.read_duration("http.maxConnectionDuration", |it| read_http_options(it)?.max_connection_duration);
    probe.kind = MESH_CIRCUIT_BREAKER;
    for (index, (limit, of_envoy)) in ENVOY_LIMITS.into_iter().enumerate() {
        probe.read(&format!("connectionLimits.{limit}"), |cluster| {
            let own = cluster.circuit_breakers.as_ref().and_then(|it| list_limits(it.thresholds.first()?)[index]);
            Some(own.map_or(of_envoy, |it| it.value.into()).into())
        });
    }
    probe.read_duration("outlierDetection.baseEjectionTime", |it| it.outlier_detection.as_ref()?.base_ejection_time);
    probe.read_number("outlierDetection.maxEjectionPercent", |it| it.outlier_detection.as_ref()?.max_ejection_percent);
    probe.read_number("outlierDetection.detectors.localOriginFailures.consecutive", |it| {
        it.outlier_detection.as_ref()?.consecutive_local_origin_failure
    });
}

fn read_http_options(cluster: &Cluster) -> Option<HttpProtocolOptions> {
    let packed = cluster.typed_extension_protocol_options.get(HTTP_OPTIONS)?;
    unpack::<upstream_http::HttpProtocolOptions>(packed)?.common_http_protocol_options
}

/// The limits in the order of [`ENVOY_LIMITS`].
fn list_limits(limits: &Thresholds) -> [Option<UInt32Value>; ENVOY_LIMITS.len()] {
    [limits.max_connections, limits.max_pending_requests, limits.max_requests, limits.max_retries]
}

/// The load balancer of a cluster.
pub(super) fn load_balancer(values: &mut Vec<EffectiveValue>, fragment: &Fragment<Cluster>) {
    let mut probe = Probe { values, fragment, kind: MESH_LOAD_BALANCING_STRATEGY, route_rule: None };
    probe.read("loadBalancer.type", |cluster| {
        let words = cluster.lb_policy().as_str_name().split('_').filter_map(|it| it.split_at_checked(1));
        Some(words.map(|(first, rest)| format!("{first}{}", rest.to_ascii_lowercase())).collect::<String>().into())
    });
}

/// The values of a connection manager or a TCP proxy. Those for other protocols are removed.
pub(super) fn filter(values: &mut Vec<EffectiveValue>, fragment: &Fragment<TerminalFilter>, protocol: Protocol) {
    let is_http = fragment.is_http();
    let retries = if is_http { retry_section(protocol) } else { "tcp" };
    values.retain(|it| it.kind != MESH_RETRY.name || it.field.starts_with(retries));
    values.retain(|it| is_http || it.kind != MESH_TIMEOUT.name || !it.field.starts_with("http"));
    let mut probe = Probe { values, fragment, kind: MESH_TIMEOUT, route_rule: None };
    probe.read_duration("http.requestHeadersTimeout", |it| it.as_http()?.request_headers_timeout);
    probe.read_duration("idleTimeout", |it| it.as_tcp()?.idle_timeout);
    probe.kind = MESH_RETRY;
    probe.read_number("tcp.maxConnectAttempt", |it| it.as_tcp()?.max_connect_attempts);
}

fn retry_section(protocol: Protocol) -> &'static str {
    if protocol == Protocol::Grpc { "grpc" } else { "http" }
}

/// The rule that sets a field with this prefix.
fn setter<'a>(of_rule: &'a [EffectiveValue], prefix: &str) -> Option<&'a PolicyField> {
    of_rule.iter().rfind(|it| it.field.starts_with(prefix))?.policy.as_ref()
}

/// The timeouts of a route. `of_rule` has the values of its MeshHTTPRoute.
pub(super) fn timeouts(values: &mut Vec<EffectiveValue>, fragment: &Fragment<Route>, of_rule: &[EffectiveValue]) {
    let mut probe = Probe { values, fragment, kind: MESH_TIMEOUT, route_rule: None };
    probe.read_duration("http.streamIdleTimeout", |it| find_forwarding_action(it)?.idle_timeout);
    probe.route_rule = setter(of_rule, "timeouts.");
    probe.read_duration("http.requestTimeout", |it| find_forwarding_action(it)?.timeout);
}

/// The same for its retries.
pub(super) fn retries(
    values: &mut Vec<EffectiveValue>,
    fragment: &Fragment<Route>,
    of_rule: &[EffectiveValue],
    protocol: Protocol,
) {
    let field = |name| format!("{}.{name}", retry_section(protocol));
    let route_rule = setter(of_rule, "retry");
    let mut probe = Probe { values, fragment, kind: MESH_RETRY, route_rule };
    probe.read(&field("numRetries"), |route| {
        let policy = find_retry_policy(route).filter(|it| !it.retry_on.is_empty());
        Some(policy.map_or(0, |it| it.num_retries.map_or(1, |count| count.value)).into())
    });
    probe.read(&field("retryOn"), |route| list_retry_conditions(route).map(Value::from));
    probe.read_duration(&field("backOff.baseInterval"), |it| find_retry_policy(it)?.retry_back_off?.base_interval);
    probe.read_duration(&field("backOff.maxInterval"), |it| find_retry_policy(it)?.retry_back_off?.max_interval);
    probe.route_rule = setter(of_rule, "timeouts.backendRequest");
    probe.read_duration(&field("perTryTimeout"), |it| find_retry_policy(it)?.per_try_timeout);
    let conditions = fragment.actual.as_ref().and_then(list_retry_conditions);
    // `Reset` does not apply to the route for methods that are not idempotent.
    if conditions.as_ref().is_some_and(|all| !all.split(',').any(|it| it == "reset")) {
        let lists = values.iter_mut().filter(|it| it.is(MESH_RETRY, &field("retryOn")));
        lists.filter_map(|it| it.value.as_array_mut()).for_each(|list| list.retain(|it| it != "Reset"));
    }
    if route_rule.is_some() || conditions.is_none() {
        values.retain(|it| {
            it.field == field("numRetries") || it.policy.as_ref().is_none_or(|it| it.kind != MESH_RETRY.name)
        });
    }
}

fn find_retry_policy(route: &Route) -> Option<&RetryPolicy> {
    find_forwarding_action(route)?.retry_policy.as_ref()
}

/// Envoy's conditions with the status codes, separated by commas; `None` if the route does not retry.
fn list_retry_conditions(route: &Route) -> Option<String> {
    let policy = find_retry_policy(route).filter(|it| !it.retry_on.is_empty())?;
    Some(policy.retry_on.replace("retriable-status-codes", &json!(policy.retriable_status_codes).to_string()))
}
