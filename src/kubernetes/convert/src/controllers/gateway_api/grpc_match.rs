//! Matches of a GRPCRoute. A gRPC call is an HTTP request for `/service/method`.

use serde_json::{Value, json};

/// Any service or method.
const ANY: &str = "[^/]+";

/// The equivalent match of an HTTPRoute.
pub(super) fn as_http(grpc: &Value) -> Value {
    let part = |field: &str| grpc["method"][field].as_str().filter(|text| !text.is_empty());
    let (kind, path) = match (part("type").unwrap_or("Exact"), part("service"), part("method")) {
        // The prefix `/` would rank above the expressions below and hide them. The shortest expression ranks last.
        (_, None, None) => ("RegularExpression", "/.*".to_owned()),
        ("Exact", Some(service), Some(method)) => ("Exact", format!("/{service}/{method}")),
        ("Exact", Some(service), None) => ("PathPrefix", format!("/{service}")),
        // The CRD allows only letters, digits and underscores here, so nothing needs escaping.
        ("Exact", None, Some(method)) => ("RegularExpression", format!("^/{ANY}/{method}$")),
        // Validation refuses other types than `RegularExpression`.
        (kind, service, method) => (kind, format!("^/(?:{})/(?:{})$", service.unwrap_or(ANY), method.unwrap_or(ANY))),
    };
    json!({"path": {"type": kind, "value": path}, "headers": grpc["headers"]})
}
