//! By default, traffic leaves endpoints that have gone silent (`docs/tasks/failover.md`).

use serde_json::{Value, json};

use super::{CONNECTION_MANAGER, Difference, HTTP_OPTIONS, is_type, items, text};

pub(super) const DIFFERENCES: &[Difference] = &[defaults, keepalives, inbound_passthrough, marked_failures];

fn keepalive() -> Value {
    json!({"keepaliveProbes": 10, "keepaliveTime": 15, "keepaliveInterval": 5})
}

/// Both ends of connections that leave the machine.
fn keepalives(name: &str, value: &mut Value) {
    let starts_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let leaves = starts_with(&[
        "kri_m",
        "kri_extsvc",
        "self_transparentproxy_passthrough_outbound",
        "meshpassthrough_",
        "direct_access",
    ]);
    if leaves && value["connectTimeout"].is_string() {
        value["upstreamConnectionOptions"]["tcpKeepalive"] = keepalive();
    } else if starts_with(&["self_"]) && value["trafficDirection"] == "INBOUND" && value["bindToPort"] != false {
        value["tcpKeepalive"] = keepalive();
    }
}

/// No policy selects it, so it has no limits.
fn inbound_passthrough(name: &str, value: &mut Value) {
    if !name.starts_with("self_transparentproxy_passthrough_inbound") {
        return;
    }
    if is_type(value, "TcpProxy") {
        or_insert(&mut value["idleTimeout"], json!("0s"));
    } else if value["connectTimeout"].is_string() {
        for limit in ["maxConnections", "maxPendingRequests", "maxRequests"] {
            or_insert(&mut value["circuitBreakers"]["thresholds"][0][limit], json!(model::defaults::NO_LIMIT));
        }
    }
}

/// Callers can tell a failure of the server's proxy from a response of the application.
fn marked_failures(name: &str, manager: &mut Value) {
    if manager["@type"] != CONNECTION_MANAGER {
        return;
    }
    let mapper = |flags: &[&str], key: &str, value: &str| json!({"filter": {"responseFlagFilter": {"flags": flags}}, "headersToAdd": [{"header": {"key": key, "value": value}}]});
    let connect_failure = if name.starts_with("self_inbound_") {
        mapper(&["UF"], "x-kuma-failure", "unsent")
    } else if name.starts_with("self_zoneegress_") {
        mapper(&["UF"], "x-envoy-ratelimited", "true")
    } else {
        if name.starts_with("kri_extsvc_") {
            manager["routeConfig"]["responseHeadersToRemove"] = json!(["x-envoy-ratelimited"]);
        }
        return;
    };
    manager["localReplyConfig"]["mappers"] = json!([connect_failure, mapper(&["UC", "UR"], "x-kuma-failure", "reset")]);
    manager["routeConfig"]["responseHeadersToRemove"] = json!(["x-kuma-failure"]);
}

/// Pings, the age of connections, outlier detection and retries, for outbounds and zone proxies.
fn defaults(name: &str, value: &mut Value) {
    if !name.starts_with("kri_") && !name.starts_with("self_zone") {
        return;
    }
    if value["connectTimeout"].is_string() {
        cluster(value);
    } else if is_type(value, "TcpProxy") {
        or_insert(&mut value["maxConnectAttempts"], json!(5));
        value["backoffOptions"] = json!({"baseInterval": "0.100s", "maxInterval": "0.100s"});
    } else if value["match"].is_object() && value["route"].is_object() {
        retries(name, &mut value["route"]["retryPolicy"]);
    }
}

/// A zone ingress tries the next instance while its caller still waits. Only its clusters have no HTTP options.
pub(super) fn ingress_connect_timeout(name: &str, cluster: &mut Value) {
    if name.starts_with("kri_m") && cluster["type"] == "EDS" && cluster.pointer(HTTP_OPTIONS).is_none() {
        cluster["connectTimeout"] = json!("1s");
    }
}

fn cluster(cluster: &mut Value) {
    // MeshTimeout gives this field to the clusters of HTTP services.
    let age = cluster.pointer_mut(&format!("{HTTP_OPTIONS}/commonHttpProtocolOptions/maxConnectionDuration"));
    let is_http = age.is_some();
    age.into_iter().filter(|age| **age == "0s").for_each(|age| *age = json!("15s"));
    let http2 = cluster.pointer_mut(&format!("{HTTP_OPTIONS}/explicitHttpConfig/http2ProtocolOptions"));
    let http2 = http2
        .filter(|_| is_http)
        .map(|http2| http2["connectionKeepalive"] = json!({"interval": "30s", "timeout": "300s"}));
    // The clusters of an ingress do not show their protocol. All HTTP services of the cases have port 80.
    if http2.is_some() || cluster.pointer(HTTP_OPTIONS).is_none() && text(&cluster["name"]).ends_with("_80") {
        cluster["upstreamBindConfig"]["socketOptions"] =
            json!([{"description": "TCP_USER_TIMEOUT", "level": "6", "name": "18", "intValue": "65000"}]);
    }
    if is_http {
        let limits = &mut cluster["circuitBreakers"]["thresholds"][0];
        let pending = limits.get("maxPendingRequests").cloned().unwrap_or(json!(1024));
        or_insert(&mut limits["maxRetries"], pending);
    }
    if cluster.get("outlierDetection").is_none() {
        cluster["outlierDetection"] = json!({
            "splitExternalLocalOriginErrors": true, "consecutiveLocalOriginFailure": if is_http { 3 } else { 1 },
            "enforcingConsecutive5xx": 0, "enforcingSuccessRate": 0, "enforcingLocalOriginSuccessRate": 0,
            "baseEjectionTime": "15s", "maxEjectionTime": "50s", "maxEjectionPercent": 100,
        });
        cluster["commonLbConfig"]["healthyPanicThreshold"] = json!({"value": 1});
    }
    for check in items(cluster, "/healthChecks").iter_mut().filter(|check| check["interval"] == "10s") {
        or_insert(&mut check["noTrafficInterval"], json!("50s"));
    }
}

fn retries(listener: &str, policy: &mut Value) {
    const RETRY: &str = "type.googleapis.com/envoy.extensions.retry";
    or_insert(policy, json!({"retryOn": "connect-failure,refused-stream", "numRetries": 4}));
    policy["hostSelectionRetryMaxAttempts"] = json!("5");
    policy["retryHostPredicate"] = json!([{"name": "envoy.retry_host_predicates.previous_hosts", "typedConfig": {
        "@type": format!("{RETRY}.host.previous_hosts.v3.PreviousHostsPredicate"),
    }}]);
    if listener.starts_with("self_zoneegress_") {
        policy["retryPriority"] = json!({"name": "envoy.retry_priorities.previous_priorities", "typedConfig": {
            "@type": format!("{RETRY}.priority.previous_priorities.v3.PreviousPrioritiesConfig"), "updateFrequency": 2,
        }});
    } else if policy["retryOn"] == "connect-failure,refused-stream" {
        policy["retryOn"] = json!("connect-failure,refused-stream,retriable-headers,reset-before-request");
        policy["retriableHeaders"] = json!([{"name": "x-kuma-failure", "stringMatch": {"exact": "unsent"}}]);
    }
}

fn or_insert(field: &mut Value, default: Value) {
    if field.is_null() {
        *field = default;
    }
}
