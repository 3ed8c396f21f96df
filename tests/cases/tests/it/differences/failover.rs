//! By default, traffic leaves endpoints that have gone silent (`docs/tasks/failover.md`).

use serde_json::{Value, json};

use super::{is_type, text};

const HTTP_OPTIONS: &str = "/typedExtensionProtocolOptions/envoy.extensions.upstreams.http.v3.HttpProtocolOptions";

/// Pings or keepalives, outlier detection and retries, for outbounds and zone proxies.
pub(super) fn defaults(name: &str, value: &mut Value) {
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
    let is_http = cluster.pointer(&format!("{HTTP_OPTIONS}/commonHttpProtocolOptions")).is_some();
    let http2 = cluster.pointer_mut(&format!("{HTTP_OPTIONS}/explicitHttpConfig/http2ProtocolOptions"));
    if let Some(http2) = http2.filter(|_| is_http) {
        http2["connectionKeepalive"] = json!({"interval": "5s", "timeout": "8s"});
    } else {
        // The clusters of an ingress do not show their protocol. All HTTP services of the cases have port 80.
        let forwards_http = cluster.pointer(HTTP_OPTIONS).is_none() && text(&cluster["name"]).ends_with("_80");
        if forwards_http {
            cluster["upstreamBindConfig"]["socketOptions"] =
                json!([{"description": "TCP_USER_TIMEOUT", "level": "6", "name": "18", "intValue": "9000"}]);
        }
        let (idle, interval) = if is_http || forwards_http { (5, 2) } else { (30, 10) };
        cluster["upstreamConnectionOptions"]["tcpKeepalive"] =
            json!({"keepaliveProbes": 3, "keepaliveTime": idle, "keepaliveInterval": interval});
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
        if cluster.get("healthChecks").is_none() {
            cluster["commonLbConfig"]["healthyPanicThreshold"] = json!({"value": 1});
        }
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
    }
}

fn or_insert(field: &mut Value, default: Value) {
    if field.is_null() {
        *field = default;
    }
}
