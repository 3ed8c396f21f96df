//! The settings of filters as those of a MeshHTTPRoute. Unknown fields are kept, so that validation reports them.

use model::envoy::format;
use model::kinds::mesh_external_authorization::AuthorizationProtocol;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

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

/// The settings of the filter `ExternalAuth` (GEP-1494). Those in `other` need no conversion.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExternalAuth {
    protocol: AuthorizationProtocol,
    http: Option<HttpAuth>,
    forward_body: Option<ForwardedBody>,
    #[serde(flatten)]
    other: Map<String, Value>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct HttpAuth {
    #[serde(skip_serializing_if = "String::is_empty")]
    path: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allowed_response_headers: Vec<String>,
    #[serde(flatten)]
    other: Map<String, Value>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct ForwardedBody {
    max_size: u32,
    #[serde(flatten)]
    other: Map<String, Value>,
}

impl ExternalAuth {
    /// Whether the backend gets none of the headers that the service returns.
    pub(super) fn drops_response_headers(&self) -> bool {
        self.protocol == AuthorizationProtocol::Http
            && self.http.iter().all(|it| it.allowed_response_headers.is_empty())
    }

    /// In the Gateway API, a size of 0 and an empty path mean none.
    pub(super) fn convert(mut self, backend: Value) -> Value {
        self.forward_body.take_if(|body| body.max_size == 0);
        if let Some(HttpAuth { path, .. }) = &mut self.http {
            path.truncate(path.trim_end_matches('/').len());
        }
        self.other.insert("backendRef".to_owned(), backend);
        object(&json!(self))
    }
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
