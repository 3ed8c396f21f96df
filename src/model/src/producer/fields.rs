//! The fields that the owner of a service may set for clients elsewhere. A field that is not listed must not be set.
//!
//! Before you add one, ask whether a client would open a file or an address for it, send bytes that no application has
//! sent, or use memory or time that grows with its value.

use std::time::Duration;

use serde_json::Value;

use self::Limit::{Any, AtMost, Interval, Items, NoExpression, OwnBackend, Text};
use super::Confinement;
use crate::descriptor::Kind;
use crate::kinds::duration::GoDuration;
use crate::labels::{DISPLAY_NAME, NAMESPACE};
use crate::registry;

/// The shortest interval at which a producer may have clients do something.
pub(super) const INTERVAL_MIN: Duration = Duration::from_millis(500);

/// What a field may be.
#[derive(Clone, Copy)]
enum Limit {
    Any,
    AtMost(u64),
    /// A text of at most so many bytes.
    Text(u64),
    /// At least [`INTERVAL_MIN`].
    Interval,
    /// A list of at most this length. The fields of its items have their own rows.
    Items(u64),
    /// A type of match other than `RegularExpression`.
    NoExpression,
    /// A service of the producer.
    OwnBackend,
}

/// Fields below `default`: the beginning of their paths, the ends, and their limit. Paths have no indexes.
type Row = (&'static str, &'static [&'static str], Limit);

const KINDS: [(Kind, &[Row]); 6] = [
    (registry::MESH_CIRCUIT_BREAKER, CIRCUIT_BREAKER),
    (registry::MESH_HTTP_ROUTE, HTTP_ROUTE),
    (registry::MESH_LOAD_BALANCING_STRATEGY, LOAD_BALANCING),
    (registry::MESH_RETRY, RETRY),
    (registry::MESH_TCP_ROUTE, &[("", &["backendRefs"], OwnBackend)]),
    (registry::MESH_TIMEOUT, TIMEOUT),
];

const CIRCUIT_BREAKER: &[Row] = &[
    // Envoy's defaults. A server can keep connections that the application has closed, and a proxy has only a few thousand.
    ("connectionLimits.", &["maxConnections", "maxPendingRequests"], AtMost(1024)),
    ("connectionLimits.", &["maxRequests"], AtMost(16_384)),
    ("connectionLimits.", &["maxConnectionPools", "maxRetries"], Any),
    ("outlierDetection.", &["interval"], Interval),
    ("outlierDetection.", &["baseEjectionTime", "disabled", "healthyPanicThreshold", "maxEjectionPercent"], Any),
    ("outlierDetection.", &["splitExternalAndLocalErrors"], Any),
    ("outlierDetection.detectors.", &["gatewayFailures.consecutive", "totalFailures.consecutive"], Any),
    ("outlierDetection.detectors.", &["localOriginFailures.consecutive"], Any),
    ("outlierDetection.detectors.failurePercentage.", &["minimumHosts", "requestVolume", "threshold"], Any),
    ("outlierDetection.detectors.successRate.", &["minimumHosts", "requestVolume", "standardDeviationFactor"], Any),
];

const HEADERS: &[&str] = &["add.name", "add.value", "set.name", "set.value"];

const PATH: &[&str] = &["type", "replaceFullPath", "replacePrefixMatch"];

const HTTP_ROUTE: &[Row] = &[
    ("", &["backendRefs", "filters.requestMirror.backendRef"], OwnBackend),
    ("filters.", &["type", "requestMirror.percentage"], Any),
    ("filters.", &["requestHeaderModifier.remove", "responseHeaderModifier.remove"], Any),
    ("filters.requestHeaderModifier.", HEADERS, Any),
    ("filters.responseHeaderModifier.", HEADERS, Any),
    ("filters.requestRedirect.", &["hostname", "port", "scheme", "statusCode"], Any),
    ("filters.requestRedirect.path.", PATH, Any),
    ("filters.urlRewrite.", &["hostToBackendHostname", "hostname"], Any),
    ("filters.urlRewrite.path.", PATH, Any),
];

const LOAD_BALANCING: &[Row] = &[
    ("hashPolicies.", &["type", "terminal", "connection.sourceIP", "filterState.key", "header.name"], Any),
    // Sticky sessions repeat them for each backend of each route, the name as a regular expression.
    ("hashPolicies.", &["cookie.name", "cookie.path"], Text(64)),
    ("hashPolicies.", &["cookie.ttl", "queryParameter.name"], Any),
    ("loadBalancer.", &["type", "random", "roundRobin", "leastRequest.activeRequestBias"], Any),
    ("loadBalancer.", &["leastRequest.choiceCount"], AtMost(100)),
    ("loadBalancer.", &["maglev.tableSize"], AtMost(65_537)),
    ("loadBalancer.ringHash.", &["hashFunction", "maxRingSize"], Any),
    ("loadBalancer.ringHash.", &["minRingSize"], AtMost(16_384)),
    ("localityAwareness.", &["disabled", "localZone.affinityTags.key", "crossZone.failoverThreshold.percentage"], Any),
    // Each rule is a priority with a hash table of its own.
    ("localityAwareness.crossZone.", &["failover"], Items(8)),
    ("localityAwareness.crossZone.failover.", &["from.zones", "to.type", "to.zones"], Any),
    // A ring grows until the smallest weight has an entry. By default each tag weighs ten times the next one.
    ("localityAwareness.localZone.", &["affinityTags"], Items(4)),
    ("localityAwareness.localZone.", &["affinityTags.weight"], AtMost(10_000)),
];

const TRIES: &[&str] = &[
    "retryOn",
    "perTryTimeout",
    "backOff.baseInterval",
    "backOff.maxInterval",
    "rateLimitedBackOff.maxInterval",
    "rateLimitedBackOff.resetHeaders.format",
    "rateLimitedBackOff.resetHeaders.name",
];

const RETRY: &[Row] = &[
    ("", &["grpc.numRetries", "tcp.maxConnectAttempt"], AtMost(100)),
    ("grpc.", TRIES, Any),
    ("http.", TRIES, Any),
    ("http.", &["numRetries", "hostSelectionMaxAttempts"], AtMost(100)),
    ("http.hostSelection.", &["predicate", "tags", "updateFrequency"], Any),
    ("http.retriableRequestHeaders.", &["name", "value"], Any),
    ("http.retriableResponseHeaders.", &["name", "value"], Any),
    // Each route would have a copy, which can grow to megabytes.
    ("http.", &["retriableRequestHeaders.type", "retriableResponseHeaders.type"], NoExpression),
];

const TIMEOUT: &[Row] = &[
    ("", &["connectionTimeout", "idleTimeout"], Any),
    ("http.", &["requestTimeout", "requestHeadersTimeout", "streamIdleTimeout"], Any),
    ("http.", &["maxConnectionDuration", "maxStreamDuration"], Any),
];

/// The first field of a `default` that a producer in this namespace must not set like this.
pub(super) fn check(kind: Kind, conf: &Value, namespace: &str) -> Option<Confinement> {
    let rows = KINDS.iter().find(|(of, _)| *of == kind).map(|(_, rows)| *rows).unwrap_or_default();
    check_parts(rows, "", conf, namespace)
}

fn limit_of(rows: &[Row], path: &str) -> Option<Limit> {
    let row = rows.iter().find(|(start, ends, _)| path.strip_prefix(start).is_some_and(|end| ends.contains(&end)));
    row.map(|(.., limit)| *limit)
}

fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

fn check_parts(rows: &[Row], path: &str, value: &Value, namespace: &str) -> Option<Confinement> {
    match value {
        Value::Object(fields) => {
            fields.iter().find_map(|(name, field)| check_field(rows, join(path, name), field, namespace))
        }
        Value::Array(items) => items.iter().find_map(|item| check_parts(rows, path, item, namespace)),
        Value::Null => None,
        Value::Bool(_) | Value::Number(_) | Value::String(_) => Some(Confinement::Set(path.to_owned())),
    }
}

fn check_field(rows: &[Row], path: String, given: &Value, namespace: &str) -> Option<Confinement> {
    let items = given.as_array().map_or(std::slice::from_ref(given), Vec::as_slice);
    match limit_of(rows, &path) {
        Some(Any) => None,
        Some(AtMost(most)) => given.as_u64().is_none_or(|given| given > most).then_some(Confinement::Above(path, most)),
        Some(Text(most)) => {
            let is_long = given.as_str().is_none_or(|text| text.len() as u64 > most);
            is_long.then(|| Confinement::Above(format!("the length of {path}"), most))
        }
        Some(Interval) => {
            let interval = given.as_str().and_then(|text| text.parse::<GoDuration>().ok());
            interval.is_none_or(|interval| interval.to_std() < INTERVAL_MIN).then_some(Confinement::Often(path))
        }
        Some(NoExpression) => (given == "RegularExpression").then_some(Confinement::Expression(path)),
        Some(OwnBackend) => items.iter().any(|item| is_foreign(item, namespace)).then_some(Confinement::Backends),
        Some(Items(most)) if items.len() as u64 > most => {
            Some(Confinement::Above(format!("the length of {path}"), most))
        }
        Some(Items(_)) | None => check_parts(rows, &path, given, namespace),
    }
}

fn is_foreign(backend: &Value, namespace: &str) -> bool {
    let label = |key| backend["labels"][key].as_str().filter(|value| !value.is_empty());
    // A name without a namespace means the namespace of the policy. Other labels select in all of them.
    let is_own = label(NAMESPACE).map_or(label(DISPLAY_NAME).is_some(), |named| named == namespace);
    !(backend["kind"] == "MeshService" && is_own)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    fn paths(rows: &[Row]) -> impl Iterator<Item = (String, Limit)> {
        rows.iter().flat_map(|(start, ends, limit)| ends.iter().map(move |end| (format!("{start}{end}"), *limit)))
    }

    /// Collects the paths that need a row. `Any` is not enough for a field that has fields of its own.
    fn collect(rows: &[Row], path: &str, schema: &Value, needed: &mut BTreeSet<String>) {
        let fields = schema.get("items").unwrap_or(schema)["properties"].as_object().filter(|all| !all.is_empty());
        let limit = limit_of(rows, path);
        if fields.is_none() || limit.is_some() {
            needed.insert(path.to_owned());
        }
        for (name, field) in fields.filter(|_| !matches!(limit, Some(OwnBackend))).into_iter().flatten() {
            collect(rows, &join(path, name), field, needed);
        }
    }

    #[test]
    fn every_field_that_a_producer_can_write_has_a_limit() {
        for (kind, rows) in KINDS {
            let schema = (kind.codec.shape)().unwrap().openapi();
            let item = &schema["properties"]["to"]["items"]["properties"];
            let conf = item.get("default").unwrap_or(&item["rules"]["items"]["properties"]["default"]);
            let mut needed = BTreeSet::new();
            collect(rows, "", conf, &mut needed);
            assert_eq!(needed, paths(rows).map(|(path, _)| path).collect(), "{kind}");
        }
        let unknown = check(registry::MESH_TIMEOUT, &json!({"http": [{"new": 1}]}), "shop");
        assert_eq!(unknown, Some(Confinement::Set("http.new".to_owned())));
    }

    #[test]
    fn a_producer_does_not_burden_the_machines_of_clients_elsewhere() {
        let service = |namespace| json!({"kind": "MeshService", "labels": {NAMESPACE: namespace}});
        for (kind, rows) in KINDS {
            for (path, limit) in paths(rows) {
                let (allowed, beyond) = match limit {
                    Any => continue,
                    AtMost(most) => (Some(json!(most)), json!(most + 1)),
                    Text(most) => (Some(json!("a".repeat(most as usize))), json!("a".repeat(most as usize + 1))),
                    NoExpression => (Some(json!("Prefix")), json!("RegularExpression")),
                    Interval => (Some(json!("500ms")), json!("499ms")),
                    Items(most) => {
                        (Some((0..most).map(|_| json!({})).collect()), (0..=most).map(|_| json!({})).collect())
                    }
                    OwnBackend => (Some(service("shop")), json!([service("shop"), service("bank")])),
                };
                let is_confined = |given| {
                    let mut conf = json!({});
                    *path.split('.').fold(&mut conf, |parent, name| &mut parent[name]) = given;
                    check(kind, &conf, "shop").is_some()
                };
                assert!(!allowed.is_some_and(is_confined) && is_confined(beyond), "{kind} {path}");
            }
        }
    }
}
