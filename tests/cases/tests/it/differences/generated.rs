//! Where generators and policies deliberately produce other configuration than Kuma's.

use serde_json::{Value, json};

use super::hardening::is_denial;
use super::{CONNECTION_MANAGER, Difference, is_type, text};

pub(super) const DIFFERENCES: &[Difference] = &[
    application_tls,
    silent_clients,
    connection_manager,
    without_loop,
    open_listener,
    escaped_operators,
    no_statistics_by_caller,
    prime_table_size,
    shadow_rules,
    malformed_ids,
    health_check_thresholds,
    grpc_rate_limits,
    one_ejection,
    names_with_only_ipv6,
    super::failover::ingress_connect_timeout,
];

/// A permissive inbound serves clients that wait for the greeting of the server.
fn silent_clients(_: &str, listener: &mut Value) {
    let plain = &listener["filterChains"][0];
    if listener["trafficDirection"] == "INBOUND" && plain["filterChainMatch"]["transportProtocol"] == "raw_buffer" {
        if !plain.to_string().contains(CONNECTION_MANAGER) {
            listener["listenerFiltersTimeout"] = json!("0.300s");
        }
        listener["continueOnListenerFiltersTimeout"] = json!(true);
    }
}

/// An HTTP check has a valid host name, and an unexpected status counts toward the threshold.
fn health_check_thresholds(cluster: &str, value: &mut Value) {
    if let Some(check) = value.get_mut("httpHealthCheck") {
        check["retriableStatuses"] = json!([{"start": "100", "end": "600"}]);
        check["host"] = check.get("host").cloned().unwrap_or_else(|| json!(cluster.split('_').nth(5)));
    }
}

/// With Envoy's default of 10 percent, a service with fewer than ten instances would never lose one.
fn one_ejection(_: &str, cluster: &mut Value) {
    if let Some(detection) = cluster.get_mut("outlierDetection").filter(|it| it["maxEjectionPercent"].is_null()) {
        detection["alwaysEjectOneHost"] = json!(true);
    }
}

/// An external service whose name has no IPv4 address is reached by IPv6.
fn names_with_only_ipv6(name: &str, cluster: &mut Value) {
    if name.starts_with("kri_extsvc_") && cluster["dnsLookupFamily"] == "V4_ONLY" {
        cluster["dnsLookupFamily"] = json!("V4_PREFERRED");
    }
}

/// gRPC clients can tell a limit from an outage.
fn grpc_rate_limits(_: &str, limit: &mut Value) {
    if is_type(limit, "LocalRateLimit") && limit["filterEnforced"].is_object() {
        limit["rateLimitedAsResourceExhausted"] = json!(true);
    }
}

/// A caller could otherwise create any number of statistics.
fn no_statistics_by_caller(_: &str, filter: &mut Value) {
    if filter["name"] == "envoy.filters.http.fault" {
        filter["typedConfig"]["disableDownstreamClusterStats"] = json!(true);
    }
}

/// The shadow rules decide as if `allowWithShadowDeny` were removed. Those of Kuma 3.0.0 deny every caller.
fn shadow_rules(_: &str, rbac: &mut Value) {
    let list = |it: &Value| {
        it["predicate"]["orMatcher"]["predicate"].as_array().cloned().unwrap_or(vec![it["predicate"].clone()])
    };
    let Some(Value::Array(audited)) = rbac.pointer("/shadowMatcher/matcherList/matchers") else { return };
    let audited: Vec<_> = audited.iter().flat_map(list).collect();
    rbac["shadowMatcher"] = rbac["matcher"].clone();
    let Some(Value::Array(rules)) = rbac.pointer_mut("/shadowMatcher/matcherList/matchers") else { return };
    rules.retain_mut(|rule| {
        let kept: Vec<_> = list(rule).into_iter().filter(|it| is_denial(rule) || !audited.contains(it)).collect();
        rule["predicate"] =
            if let [only] = &kept[..] { only.clone() } else { json!({"orMatcher": {"predicate": kept}}) };
        !kept.is_empty()
    });
}

/// Unless only exact IDs are allowed, a malformed one could pass, and name another identity in `x-forwarded-client-cert`.
fn malformed_ids(_: &str, rbac: &mut Value) {
    for matcher in ["matcher", "shadowMatcher"] {
        if is_type(rbac, "RBAC")
            && let Some(Value::Array(rules)) = rbac.pointer_mut(&format!("/{matcher}/matcherList/matchers"))
        {
            deny_malformed(rules);
        }
    }
}

fn deny_malformed(rules: &mut Vec<Value>) {
    let Some(mut rule) = rules.iter().find(|it| !is_denial(it) && !needs_exact_id(&it["predicate"])).cloned() else {
        return;
    };
    let input = json!({"name": "envoy.matching.inputs.uri_san", "typedConfig": {
        "@type": "type.googleapis.com/envoy.extensions.matching.common_inputs.ssl.v3.UriSanInput"}});
    let id = json!({"safeRegex": {"googleRe2": {}, "regex": r"spiffe://[a-z0-9._-]+(/(\.?\.?[\w-]|\.{3})[\w.-]*)*"}});
    rule["predicate"] = json!({"notMatcher": {"singlePredicate": {"input": input, "valueMatch": id}}});
    let action = &mut rule["onMatch"]["action"]["typedConfig"];
    (action["name"], action["action"]) = (json!("malformed-spiffe-id"), json!("DENY"));
    rules.insert(0, rule);
}

fn needs_exact_id(predicate: &Value) -> bool {
    match ["orMatcher", "andMatcher"].map(|kind| predicate[kind]["predicate"].as_array()) {
        [Some(any), _] => any.iter().all(needs_exact_id),
        [_, Some(all)] => all.iter().any(needs_exact_id),
        _ => text(&predicate["singlePredicate"]["valueMatch"]["exact"]).starts_with("spiffe://"),
    }
}

/// See [`super::input`].
fn prime_table_size(_: &str, maglev: &mut Value) {
    if maglev["tableSize"] == "27" {
        maglev["tableSize"] = json!("29");
    }
}

/// `%%KUMA_SOURCE_SERVICE%%` is literal text. Kuma makes `%test-server%` of it, which Envoy refuses.
fn escaped_operators(_: &str, format: &mut Value) {
    for (field, text) in [("Source", "%%KUMA_SOURCE_SERVICE%%"), ("Destination", "%%KUMA_DESTINATION_SERVICE%%")] {
        if format[field] == "%test-server%" || format[field] == "%demo-client%" {
            format[field] = json!(text);
        }
    }
}

/// A passthrough listener for all ports closes connections to its own.
fn without_loop(_: &str, listener: &mut Value) {
    let port = listener["address"]["socketAddress"]["portValue"].clone();
    if listener["useOriginalDst"] == true
        && let Some(chains) = listener.get_mut("filterChains").and_then(Value::as_array_mut)
        && chains.iter().any(|chain| chain["filterChainMatch"]["destinationPort"].is_null())
    {
        chains.push(json!({"filterChainMatch": {"destinationPort": port}}));
    }
}

/// Listeners for readiness and metrics keep little for a client, and take none as internal.
/// Those for direct access do not connect to themselves.
fn open_listener(_: &str, listener: &mut Value) {
    let name = listener["name"].as_str().unwrap_or_default().to_owned();
    let Some(chains) = listener.get_mut("filterChains").and_then(Value::as_array_mut) else { return };
    if name.starts_with("direct_access") {
        chains.push(json!({"filterChainMatch": {"sourceType": "SAME_IP_OR_LOOPBACK"}}));
    } else if name == "system_envoy_admin" || name.starts_with("system_meshmetric_prometheus") {
        let filters = chains.iter_mut().filter_map(|chain| chain.get_mut("filters")?.as_array_mut()).flatten();
        for filter in filters.filter(|filter| filter["typedConfig"]["@type"] == CONNECTION_MANAGER) {
            filter["typedConfig"]["codecType"] = json!("HTTP1");
            filter["typedConfig"].as_object_mut().and_then(|manager| manager.remove("internalAddressConfig"));
        }
        if listener["perConnectionBufferLimitBytes"].is_null() {
            listener["perConnectionBufferLimitBytes"] = json!(32_768);
        }
    }
}

/// Workloads are served HTTP/1.0 and upgrades, and inbounds leave it to callers how long requests take.
fn connection_manager(_: &str, manager: &mut Value) {
    let name = manager["routeConfig"]["name"].as_str().unwrap_or_default().to_owned();
    let is_inbound = name.starts_with("self_inbound_");
    if !is_inbound && !name.starts_with("kri_") {
        return;
    }
    manager["httpProtocolOptions"] = json!({
        "acceptHttp10": true,
        "defaultHostForHttp10": "localhost",
        "ignoreHttp11Upgrade": [{"prefix": "TLS/", "ignoreCase": true}],
    });
    manager["http2ProtocolOptions"] = json!({"allowConnect": true});
    manager["upgradeConfigs"] =
        json!([{"upgradeType": "websocket"}, {"upgradeType": "spdy/3.1"}, {"upgradeType": "tcp"}]);
    let hosts = manager["routeConfig"]["virtualHosts"].as_array_mut().into_iter().flatten();
    for route in hosts.flat_map(|host| host["routes"].as_array_mut().into_iter().flatten()).filter(|_| is_inbound) {
        let action = &mut route["route"];
        if action["timeout"] == "15s" && action["idleTimeout"] == "1800s" {
            (action["timeout"], action["idleTimeout"]) = (json!("0s"), json!("86400s"));
        }
    }
}

/// The TLS of an application is passed through a permissive inbound unread, also where it speaks HTTP inside.
fn application_tls(_: &str, chain: &mut Value) {
    if chain["filterChainMatch"] != json!({"transportProtocol": "tls"}) {
        return;
    }
    let filter = &mut chain["filters"][0];
    let manager = &filter["typedConfig"];
    let is_inbound = manager["routeConfig"]["name"].as_str().is_some_and(|name| name.starts_with("self_inbound_"));
    if is_inbound && manager["@type"] == CONNECTION_MANAGER {
        let proxy = json!({
            "@type": "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
            "statPrefix": manager["statPrefix"],
            "cluster": manager["routeConfig"]["name"],
            "idleTimeout": "3600s",
        });
        *filter = json!({"name": "envoy.filters.network.tcp_proxy", "typedConfig": proxy});
    }
}
