//! Deliberate differences from Kuma's golden files (`docs/reference/differences.md`). Each is an exact edit of the golden file, with
//! its reason, so that everything else is still compared.

mod failover;
mod generated;
mod hardening;
mod released;
mod transparency;

use serde_json::{Value, json};

const CONNECTION_MANAGER: &str =
    "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";

const HTTP_OPTIONS: &str = "/typedExtensionProtocolOptions/envoy.extensions.upstreams.http.v3.HttpProtocolOptions";

/// An edit of Envoy configuration. It is called for each object, with the name of the resource that contains it.
type Difference = fn(&str, &mut Value);

/// The golden file of one generator.
pub(crate) fn expected(mut golden: Value) -> Value {
    for resource in items(&mut golden, "/resources") {
        let name = text(&resource["name"]).to_owned();
        for difference in [generated::DIFFERENCES, transparency::DIFFERENCES, released::DIFFERENCES].concat() {
            apply(difference, &name, resource);
        }
    }
    golden
}

/// The golden file of a whole proxy: its resources by type and name, and the changes that shadow policies make.
pub(crate) fn whole_proxy(mut golden: Value) -> Value {
    let Some(after) = golden.get("xds").cloned() else { return golden };
    golden["xds"] = edited(after.clone());
    if let Some(changes) = golden["diff"].as_array() {
        // Golden files omit this listener, but not its changes.
        let (mut kept, changes): (Vec<_>, Vec<_>) =
            changes.iter().cloned().partition(|change| text(&change["path"]).contains("/system_dynamicconfig"));
        kept.extend(
            xds::json::diff(&edited(before(&after, &changes)), &golden["xds"]).iter().map(|change| json!(change)),
        );
        golden["diff"] = kept.into();
    }
    golden
}

fn edited(mut config: Value) -> Value {
    let mut differences =
        [generated::DIFFERENCES, transparency::DIFFERENCES, released::DIFFERENCES, hardening::DIFFERENCES].concat();
    if config.to_string().contains("self_zoneingress_") {
        differences.push(hardening::ingress_limits);
    }
    differences.extend(failover::DIFFERENCES);
    differences.push(released::no_reserved_labels);
    let types = config.as_object_mut().into_iter().flatten();
    for (name, resource) in types.filter_map(|(_, resources)| resources.as_object_mut()).flatten() {
        differences.iter().for_each(|difference| apply(*difference, name, resource));
        without_endpoint_labels(resource);
    }
    config
}

/// Endpoint sets have only the labels that the proxy reads. No case reads any.
fn without_endpoint_labels(resource: &mut Value) {
    for endpoint in items(resource, "/endpoints").iter_mut().flat_map(|group| items(group, "/lbEndpoints")) {
        endpoint.as_object_mut().and_then(|fields| fields.remove("metadata"));
    }
}

/// The ETag of the document with OpenTelemetry collectors is a hash without the working directory. Both sides lose it.
pub(crate) fn without_otel_etag(mut config: Value) -> Value {
    let remove = |_: &str, route: &mut Value| match text(&route["name"]) {
        "system_dynamicconfig_otel" => route["responseHeadersToAdd"][0]["header"]["value"] = Value::Null,
        "system_dynamicconfig_otel_not_modified" => route["match"]["headers"][0]["stringMatch"]["exact"] = Value::Null,
        _ => {}
    };
    apply(remove, "", &mut config);
    config
}

/// Undoes the changes of a golden file, and checks that our diff finds the same ones.
fn before(after: &Value, changes: &[Value]) -> Value {
    let mut config = after.clone();
    for change in changes.iter().rev().filter(|change| change["op"] != "test") {
        let (parent, key) = text(&change["path"]).rsplit_once('/').expect("a JSON pointer");
        let key = key.replace("~1", "/");
        let value = change["value"].clone();
        match (config.pointer_mut(parent), change["op"] == "add", key.parse()) {
            (Some(Value::Object(fields)), true, _) => drop(fields.remove(&key)),
            (Some(Value::Object(fields)), false, _) => drop(fields.insert(key, value)),
            (Some(Value::Array(list)), true, Ok(index)) => drop(list.remove(index)),
            (Some(Value::Array(list)), false, Ok(index)) => list.insert(index, value),
            _ => panic!("cannot undo {change}"),
        }
    }
    let sorted = |changes: &[Value]| {
        let mut texts: Vec<_> = changes.iter().filter(|change| change["op"] != "test").map(Value::to_string).collect();
        texts.sort();
        texts
    };
    assert_eq!(sorted(items(&mut json!(xds::json::diff(&config, after)), "")), sorted(changes));
    config
}

fn apply(difference: Difference, name: &str, value: &mut Value) {
    each_child(value, |child| apply(difference, name, child));
    if value.is_object() {
        difference(name, value);
    }
}

/// The items of the list at a JSON pointer, if there is one.
fn items<'a>(value: &'a mut Value, pointer: &str) -> &'a mut [Value] {
    value.pointer_mut(pointer).and_then(Value::as_array_mut).map(Vec::as_mut_slice).unwrap_or_default()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Whether this is a packed message with the short type name.
fn is_type(value: &Value, name: &str) -> bool {
    text(&value["@type"]).rsplit('.').next() == Some(name)
}

fn each_child(value: &mut Value, edit: impl Fn(&mut Value)) {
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
            Some("listener") => vec![format!(r"^(?!cluster\.|http\.kri_){regex}")],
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
        args["grpc.max_reconnect_backoff_ms"] = json!({"intValue": "5000"});
    }
    each_child(value, connect_timeout);
}

/// The input of a case as it is accepted here: Envoy refuses tables whose size is no prime number.
pub(crate) fn input(text: &str) -> String {
    text.replace("tableSize: 27", "tableSize: 29")
}

/// The body of a request without removed fields. Some cases send malformed JSON on purpose.
pub(crate) fn request(body: Vec<u8>) -> Vec<u8> {
    let Ok(mut document) = serde_json::from_slice(&body) else { return body };
    cases::removed_fields::strip(&mut document);
    document.to_string().into_bytes()
}

/// Refusals that name the remedy: case, field and message.
const REMEDIES: [(&str, &str, &str); 2] = [
    (
        "/put_immutable_zone",
        r#"labels["kuma.io/zone"]"#,
        r#"is set by the control plane and must be "default" or left out, got "other-zone""#,
    ),
    (
        "/put_mtp_00",
        "spec.targetRef.kind",
        "value 'MeshService' is not supported (removed in Kuma 3.0: use kind Dataplane with labels)",
    ),
];

/// The golden answer of the REST API for a case. A route takes from its service what it does not set itself.
pub(crate) fn answer(case: &str, mut golden: Value) -> Value {
    if case.ends_with("_policies/routes/multiple_merged_policies_different_to") {
        let timeout = &mut golden["policies"][0];
        timeout["conf"][0]["http"]["streamIdleTimeout"] = json!("10s");
        timeout["origins"] = json!([{"kri": "kri_mt_default___mt-2_"}, {"kri": "kri_mt_default___mt-1_"}]);
    }
    if let Some((_, field, message)) = REMEDIES.iter().find(|(name, ..)| case.contains(name) && golden["status"] == 400)
    {
        golden["causes"] = json!([{"field": field, "message": message}]);
        golden["invalid_parameters"] = json!([{"field": field, "reason": message}]);
    }
    // Since Kuma 3.0 a written policy has a role on Universal too.
    if case.ends_with("/put_meshaccesslog_01") {
        golden["labels"]["kuma.io/policy-role"] = json!("system");
    }
    whole_proxy(golden)
}
