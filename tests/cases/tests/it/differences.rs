//! Where proxies do better than Kuma's on purpose (`docs/compatibility.md`): golden files as they would then be.
//! Each difference is stated exactly, so that everything else is still compared.

use serde_json::{Value, json};

const CONNECTION_MANAGER: &str =
    "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";

/// The golden file of a configuration with what is better here.
pub(crate) fn expected(mut golden: Value) -> Value {
    edit(&mut golden);
    golden
}

/// The golden file of a whole proxy: ports of strict inbounds lead nowhere at other addresses of its machine.
pub(crate) fn with_closed_passthrough(mut golden: Value) -> Value {
    close_passthrough(&mut golden);
    golden
}

fn close_passthrough(value: &mut Value) {
    if value["filterChainMatch"]["destinationPort"].is_number()
        && let Some(Value::String(cluster)) = value.pointer_mut("/filters/0/typedConfig/cluster")
        && cluster.starts_with("self_transparentproxy_passthrough_inbound")
    {
        "self_transparentproxy_no_destination_inbound".clone_into(cluster);
    }
    each_child(value, close_passthrough);
}

fn each_child(value: &mut Value, edit: fn(&mut Value)) {
    match value {
        Value::Object(fields) => fields.values_mut().for_each(edit),
        Value::Array(items) => items.iter_mut().for_each(edit),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// The golden file of a bootstrap: the expressions for tags say where they apply, because Envoy is much faster then.
pub(crate) fn bootstrap(mut golden: Value) -> Value {
    let limited = |tag: &Value| {
        let regex = tag["regex"].as_str().unwrap_or_default();
        let words = ["listener", "listener_manager", "server", "thread_local_cluster_manager"];
        let regexes = match tag["tagName"].as_str() {
            Some("status") => vec![regex.replace("^grpc", r"^grpc\.")],
            Some("worker") => words.map(|word| format!(r"^{word}\..*?{regex}")).to_vec(),
            Some("listener") => vec![format!(r"^(?!cluster\.){regex}")],
            _ => vec![regex.to_owned()],
        };
        regexes.into_iter().map(|regex| json!({"tagName": tag["tagName"], "regex": regex})).collect::<Vec<_>>()
    };
    connect_timeout(&mut golden);
    let tags = &mut golden["statsConfig"]["statsTags"];
    *tags = tags.as_array().into_iter().flatten().flat_map(limited).collect();
    golden
}

/// Google's gRPC client gives up a connection after 5 seconds instead of 20.
fn connect_timeout(value: &mut Value) {
    if let Some(args) = value.pointer_mut("/channelArgs/args") {
        args["grpc.min_reconnect_backoff_ms"] = json!({"intValue": "5000"});
    }
    each_child(value, connect_timeout);
}

/// The input of a case as it is accepted here: Envoy refuses tables whose size is no prime number.
pub(crate) fn input(text: &str) -> String {
    text.replace("tableSize: 27", "tableSize: 29")
}

/// The golden answer of the REST API for a case. A route takes from its service what it does not set itself.
pub(crate) fn answer(case: &str, mut golden: Value) -> Value {
    if case.ends_with("_policies/routes/multiple_merged_policies_different_to") {
        let timeout = &mut golden["policies"][0];
        timeout["conf"][0]["http"]["streamIdleTimeout"] = json!("10s");
        timeout["origins"] = json!([{"kri": "kri_mt_default___mt-2_"}, {"kri": "kri_mt_default___mt-1_"}]);
    }
    golden
}

fn edit(value: &mut Value) {
    let has = |field: &str| value.get(field).is_some();
    if value["@type"] == CONNECTION_MANAGER {
        connection_manager(value);
    } else if has("transportSocketMatches") {
        external_tls(&mut value["transportSocketMatches"][0]["transportSocket"]["typedConfig"]);
    } else if value["filterChainMatch"] == json!({"transportProtocol": "tls"}) {
        application_tls(&mut value["filters"][0]);
    } else if value["op"] == "remove" {
        former_timeout(value);
    } else if has("useOriginalDst") {
        without_loop(value);
    } else if has("filterChains") {
        open_listener(value);
    } else if has("Source") && has("Destination") {
        escaped_operators(value);
    } else if value["name"] == "envoy.filters.http.fault" {
        value["typedConfig"]["disableDownstreamClusterStats"] = json!(true);
    } else if value["tableSize"] == "27" {
        value["tableSize"] = json!("29");
    }
    each_child(value, edit);
}

/// `%%KUMA_SOURCE_SERVICE%%` is literal text. Kuma makes `%test-server%` of it, which Envoy refuses.
fn escaped_operators(format: &mut Value) {
    for (field, text) in [("Source", "%%KUMA_SOURCE_SERVICE%%"), ("Destination", "%%KUMA_DESTINATION_SERVICE%%")] {
        if format[field] == "%test-server%" || format[field] == "%demo-client%" {
            format[field] = json!(text);
        }
    }
}

/// A passthrough listener for all ports closes connections to its own.
fn without_loop(listener: &mut Value) {
    let port = listener["address"]["socketAddress"]["portValue"].clone();
    if let Some(chains) = listener["filterChains"].as_array_mut()
        && chains.iter().any(|chain| chain["filterChainMatch"]["destinationPort"].is_null())
    {
        chains.push(json!({"filterChainMatch": {"destinationPort": port}}));
    }
}

/// Listeners for readiness and metrics keep little for a client, and take none as internal.
/// Those for direct access do not connect to themselves.
fn open_listener(listener: &mut Value) {
    let name = listener["name"].as_str().unwrap_or_default().to_owned();
    let Some(chains) = listener["filterChains"].as_array_mut() else { return };
    if name.starts_with("direct_access") {
        chains.push(json!({"filterChainMatch": {"sourceType": "SAME_IP_OR_LOOPBACK"}}));
    } else if name == "system_envoy_admin" || name.starts_with("system_meshmetric_prometheus") {
        let filters = chains.iter_mut().filter_map(|chain| chain["filters"].as_array_mut()).flatten();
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
fn connection_manager(manager: &mut Value) {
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

/// The same in a difference, which tells what there was before a policy.
fn former_timeout(op: &mut Value) {
    let path = op["path"].as_str().unwrap_or_default();
    let (before, field) = path.rsplit_once("/route/").unwrap_or_default();
    match field {
        _ if !before.contains("/self_inbound_") => {}
        "timeout" if op["value"] == "15s" => op["value"] = json!("0s"),
        "idleTimeout" if op["value"] == "1800s" => op["value"] = json!("86400s"),
        _ => {}
    }
}

/// The TLS of an application is passed through a permissive inbound unread, also where it speaks HTTP inside.
fn application_tls(filter: &mut Value) {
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

/// External services are spoken to in TLS 1.3 as well.
fn external_tls(context: &mut Value) {
    let params = &mut context["commonTlsContext"]["tlsParams"];
    if params["tlsMaximumProtocolVersion"].is_null() {
        params["tlsMaximumProtocolVersion"] = json!("TLSv1_3");
    }
}
