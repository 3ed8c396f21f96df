//! Matches of routes as those of a MeshHTTPRoute. Unknown fields are kept, so that validation reports them.

use serde_json::Value;

use super::fields::{lower_name, object, objects_mut, without};

/// Any service or method.
const ANY: &str = "[^/]+";

/// A match of an HTTPRoute.
pub(super) fn convert_http(own: &Value) -> Value {
    let mut found = object(own);
    let kind = own["path"]["type"].as_str().unwrap_or("PathPrefix");
    let mut path = own["path"]["value"].as_str().unwrap_or("/");
    if kind == "PathPrefix" && path.len() > 1 {
        // Both mean the same, and MeshHTTPRoutes take only one of them.
        path = path.strip_suffix('/').unwrap_or(path);
    }
    found["path"] = object(&own["path"]);
    found["path"]["type"] = kind.into();
    found["path"]["value"] = path.into();
    for field in ["headers", "queryParams"] {
        for item in objects_mut(&mut found, field) {
            item["type"] = item["type"].as_str().unwrap_or("Exact").into();
        }
    }
    objects_mut(&mut found, "headers").for_each(lower_name);
    found
}

/// A match of a GRPCRoute. A gRPC call is an HTTP request for `/service/method`.
pub(super) fn convert_grpc(grpc: &Value) -> Value {
    let part = |field: &str| grpc["method"][field].as_str().filter(|text| !text.is_empty());
    let (kind, path) = match (part("type").unwrap_or("Exact"), part("service"), part("method")) {
        // The prefix `/` would rank above the expressions below and hide them. The shortest expression ranks last.
        (_, None, None) => ("RegularExpression", "/.*".to_owned()),
        ("Exact", Some(service), Some(method)) => ("Exact", format!("/{service}/{method}")),
        ("Exact", Some(service), None) => ("PathPrefix", format!("/{service}")),
        // The CRD allows only letters, digits and underscores here, so nothing needs escaping.
        ("Exact", None, Some(method)) => ("RegularExpression", format!("^/{ANY}/{method}$")),
        // Validation refuses other types than `RegularExpression`.
        (kind, service, method) => {
            let [service, method] = [service, method].map(|part| part.map_or(ANY, unanchored));
            (kind, format!("^/(?:{service})/(?:{method})$"))
        }
    };
    let mut http = without(grpc, &["method"]);
    http["path"] = without(&grpc["method"], &["service", "method"]);
    http["path"]["type"] = kind.into();
    http["path"]["value"] = path.into();
    convert_http(&http)
}

/// In the middle of a path, anchors would never match.
fn unanchored(expression: &str) -> &str {
    expression.trim_start_matches('^').trim_end_matches('$')
}
