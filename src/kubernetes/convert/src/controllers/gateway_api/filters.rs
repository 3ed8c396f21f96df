//! The settings of filters as those of a MeshHTTPRoute. Unknown fields are kept, so that validation reports them.

use model::envoy::format;
use serde_json::Value;

use super::fields::{lower_name, object, objects_mut, without};

/// A mirror that copies all requests, or a share of them, to a backend.
pub(super) fn mirror(own: &Value, backend: Value) -> Value {
    let mut mirror = without(own, &["percent", "fraction"]);
    mirror["backendRef"] = backend;
    if let Some(percent) = own["percent"].as_u64() {
        mirror["percentage"] = percent.into();
    } else if let Some(numerator) = own["fraction"]["numerator"].as_f64() {
        let percent = 100.0 * numerator / own["fraction"]["denominator"].as_f64().unwrap_or(100.0);
        mirror["percentage"] = format!("{percent:.4}").into();
    }
    mirror
}

/// An authorization service. In the Gateway API, a size of 0 and an empty path mean none.
pub(super) fn external_auth(own: &Value, backend: Value) -> Value {
    let mut conf =
        if own["forwardBody"]["maxSize"].as_u64() > Some(0) { object(own) } else { without(own, &["forwardBody"]) };
    conf["backendRef"] = backend;
    match own["http"]["path"].as_str().map(|path| path.trim_end_matches('/')) {
        Some("") => conf["http"] = without(&own["http"], &["path"]),
        Some(path) => conf["http"]["path"] = path.into(),
        None => {}
    }
    conf
}

/// A header modifier; `None` if it is empty.
pub(super) fn header_changes(own: &Value) -> Option<Value> {
    let mut changes = object(own);
    for field in ["add", "set"] {
        for header in objects_mut(&mut changes, field) {
            lower_name(header);
            header["value"] = header_value(header["value"].as_str().unwrap_or_default()).into();
        }
    }
    (!changes.as_object()?.is_empty()).then_some(changes)
}

/// The value of a header, in which Envoy replaces command operators, as with Kuma. The route applies to clients in all
/// namespaces, so operators that read more than their calls, or can make a line break, are literal text. So is a percent
/// sign that begins none.
fn header_value(value: &str) -> String {
    let is_literal = format::check(value).is_err()
        || format::operator_beyond_call(value).or_else(|| format::operator_with_any_bytes(value)).is_some();
    if is_literal { format::literal(value) } else { value.to_owned() }
}

/// Completes the redirects of a translated rule for one port of a parent. A redirect without a port has that of its scheme, or
/// else that of the parent. The default port of a scheme is left out where Envoy can do that.
pub(super) fn set_redirect_ports(rule: &mut Value, parent_port: u32) {
    for filter in objects_mut(&mut rule["default"], "filters") {
        let Some(Value::Object(redirect)) = filter.get_mut("requestRedirect") else { continue };
        let has_scheme = redirect.contains_key("scheme");
        let is_https = redirect.get("scheme").is_some_and(|scheme| scheme == "https");
        let of_scheme: u32 = if is_https { 443 } else { 80 };
        let port =
            redirect.remove("port").unwrap_or_else(|| Value::from(if has_scheme { of_scheme } else { parent_port }));
        // What a MeshHTTPRoute uses without a port.
        let implied = if is_https || redirect.contains_key("hostname") { of_scheme } else { parent_port };
        if port != implied {
            redirect.insert("port".to_owned(), port);
        }
    }
}
