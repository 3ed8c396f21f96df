//! Rules of an HTTPRoute or GRPCRoute as those of a MeshHTTPRoute.

use model::envoy::format;
use model::labels::NAMESPACE;
use serde_json::{Map, Value, json};

use super::backends::{ReferenceError, RouteFacts};
use super::grpc_match;
use super::route_objects::{BackendObject, GatewayRouteKind, HttpRouteRuleView, HttpRouteView};
use crate::objects::read;

/// All rules of a route, and the first fault of their references.
pub(super) fn rules(route: &HttpRouteView, facts: &RouteFacts<'_>) -> (Vec<Value>, Option<ReferenceError>) {
    let mut fault = None;
    let rules = route.spec.rules.iter().filter_map(|own| rule(own, route, facts, &mut fault)).collect();
    (rules, fault)
}

/// A rule; `None` if none of its matches is known: without matches it would apply to all requests.
fn rule(
    rule: &HttpRouteRuleView,
    route: &HttpRouteView,
    facts: &RouteFacts<'_>,
    fault: &mut Option<ReferenceError>,
) -> Option<Value> {
    let all_requests = [json!({})];
    let own = if rule.matches.is_empty() { &all_requests[..] } else { &rule.matches };
    let convert = |own: &Value| match route.kind {
        GatewayRouteKind::Http => request_match(own),
        GatewayRouteKind::Grpc => request_match(&grpc_match::as_http(own)),
    };
    let matches: Vec<_> = own.iter().filter_map(convert).collect();
    if matches.is_empty() {
        return None;
    }
    let mut filters = Vec::new();
    for filter in &rule.filters {
        if filter["type"] == "RequestMirror" {
            let backend: BackendObject = read(&filter["requestMirror"]["backendRef"]).unwrap_or_default();
            match facts.resolve(route, &backend) {
                (reference, None) => {
                    filters.push(mirror(&filter["requestMirror"], &reference));
                }
                (_, found) => *fault = fault.take().or(found),
            }
        } else {
            filters.extend(changes(filter));
        }
    }
    let mut backends = Vec::new();
    for backend in &rule.backend_refs {
        let (mut reference, found) = facts.resolve(route, backend);
        *fault = fault.take().or(found);
        reference["weight"] = backend.weight.unwrap_or(1).into();
        backends.push(reference);
    }
    Some(json!({"matches": matches, "default": {"filters": filters, "backendRefs": backends}}))
}

/// The type of the first filter that cannot be translated. Requests must not bypass it, so the route is not accepted.
pub(super) fn unsupported_filter(route: &HttpRouteView) -> Option<&Value> {
    let mut filters = route.spec.rules.iter().flat_map(|rule| &rule.filters);
    filters.find(|filter| filter["type"] != "RequestMirror" && changes(filter).is_none()).map(|filter| &filter["type"])
}

/// A filter that copies all requests, or a share of them, to a backend.
fn mirror(own: &Value, backend: &Value) -> Value {
    let mut mirror = json!({"backendRef": backend});
    if let Some(percent) = own["percent"].as_u64() {
        mirror["percentage"] = percent.into();
    } else if let Some(numerator) = own["fraction"]["numerator"].as_f64() {
        let percent = 100.0 * numerator / own["fraction"]["denominator"].as_f64().unwrap_or(100.0);
        mirror["percentage"] = format!("{percent:.4}").into();
    }
    json!({"type": "RequestMirror", "requestMirror": mirror})
}

/// Whether translated rules send or mirror requests to another namespace.
pub(super) fn leave_namespace(rules: &[Value], namespace: &str) -> bool {
    rules.iter().any(|rule| {
        let list = |field: &str| rule["default"][field].as_array().into_iter().flatten();
        let mut backends =
            list("filters").map(|filter| &filter["requestMirror"]["backendRef"]).chain(list("backendRefs"));
        backends.any(|backend| backend["labels"][NAMESPACE].as_str().is_some_and(|other| other != namespace))
    })
}

/// A match; `None` if its kind is not known.
fn request_match(own: &Value) -> Option<Value> {
    let text = |value: &Value, default: &str| value.as_str().unwrap_or(default).to_owned();
    let kind = text(&own["path"]["type"], "PathPrefix");
    let mut path = text(&own["path"]["value"], "/");
    if kind == "PathPrefix" && path.len() > 1 {
        // Both mean the same, and MeshHTTPRoutes take only one of them.
        path = path.strip_suffix('/').unwrap_or(&path).to_owned();
    }
    let mut found = json!({"path": {"type": kind, "value": path}});
    let items = |field: &str| own[field].as_array().cloned().unwrap_or_default();
    let typed = |item: &Value, name: String| json!({"type": text(&item["type"], "Exact"), "name": name, "value": item["value"]});
    let headers: Vec<_> =
        items("headers").iter().map(|item| typed(item, text(&item["name"], "").to_lowercase())).collect();
    let params: Vec<_> = items("queryParams").iter().map(|item| typed(item, text(&item["name"], ""))).collect();
    if params.iter().any(|param| param["type"] != "Exact" && param["type"] != "RegularExpression") {
        return None;
    }
    for (field, items) in [("headers", headers), ("queryParams", params)] {
        if !items.is_empty() {
            found[field] = items.into();
        }
    }
    if let Some(method) = own["method"].as_str() {
        found["method"] = method.into();
    }
    Some(found)
}

/// A filter that changes requests or responses; `None` if its kind is not known.
fn changes(filter: &Value) -> Option<Value> {
    let kind = filter["type"].as_str()?;
    let field = match kind {
        "RequestHeaderModifier" => "requestHeaderModifier",
        "ResponseHeaderModifier" => "responseHeaderModifier",
        "RequestRedirect" => "requestRedirect",
        "URLRewrite" => "urlRewrite",
        _ => return None,
    };
    let own = filter[field].as_object().cloned().unwrap_or_default();
    let changes = if field.ends_with("Modifier") { header_changes(&own) } else { address_changes(own, kind)? };
    Some(json!({"type": kind, field: changes}))
}

fn header_changes(own: &Map<String, Value>) -> Value {
    let mut changes = json!({});
    for field in ["add", "set"] {
        let headers = own.get(field).and_then(Value::as_array).filter(|headers| !headers.is_empty());
        let own = |header: &Value| {
            let text = |field: &str| header[field].as_str().unwrap_or_default();
            json!({"name": text("name").to_lowercase(), "value": header_value(text("value"))})
        };
        if let Some(headers) = headers {
            changes[field] = headers.iter().map(own).collect();
        }
    }
    if let Some(names) = own.get("remove").filter(|names| names.as_array().is_some_and(|names| !names.is_empty())) {
        changes["remove"] = names.clone();
    }
    changes
}

/// The value of a header, in which Envoy replaces command operators, as with Kuma. The route applies to clients in all
/// namespaces, so operators that read more than their calls, or can make a line break, are literal text. So is a percent
/// sign that begins none.
fn header_value(value: &str) -> String {
    let is_literal = format::check(value).is_err()
        || format::operator_beyond_call(value).or_else(|| format::operator_with_any_bytes(value)).is_some();
    if is_literal { format::literal(value) } else { value.to_owned() }
}

/// The fields of redirects and rewrites are called the same on both sides.
fn address_changes(mut own: Map<String, Value>, kind: &str) -> Option<Value> {
    let known = ["ReplaceFullPath", "ReplacePrefixMatch"];
    if own.get("path").is_some_and(|path| !path["type"].as_str().is_some_and(|kind| known.contains(&kind))) {
        return None;
    }
    if kind == "RequestRedirect" {
        let port = match own.get("scheme").and_then(Value::as_str) {
            Some("http") => Some(80),
            Some("https") => Some(443),
            _ => None,
        };
        if let Some(port) = port {
            own.entry("port").or_insert_with(|| port.into());
        }
        own.entry("statusCode").or_insert_with(|| 302.into());
    }
    Some(own.into())
}
