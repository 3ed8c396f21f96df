//! MeshExternalAuthorization: a service that decides about each request. Kuma does not have this kind; the names of the fields
//! are those of the filter `ExternalAuth` of the Gateway API (GEP-1494).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::duration::GoDuration;
use super::registered::{SpecType, plain};
use super::rules;
use super::target_ref::{self, BackendRef, TargetRef};
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// The limit of the Gateway API, in bytes.
const BODY_SIZE_MAX: u32 = 65_535;
/// Longer names would make the expression for their spellings too large for Envoy.
const HEADER_LEN_MAX: usize = 48;

/// Asks a service whether to allow each request to HTTP and gRPC ports. Not in Kuma.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshExternalAuthorization {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The services that the selected proxies ask.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<ExternalAuthorizationRule>,
    /// Accepts that the selected TCP ports stay open, because no request can be checked there. Default: false.
    pub skip_tcp_ports: Option<bool>,
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ExternalAuthorizationRule {
    /// An authorization service. Those of all rules and policies must allow a request.
    pub default: ExternalAuthorizationConf,
}

text_enum! {
    /// How an authorization service is asked.
    pub enum AuthorizationProtocol {
        /// With `envoy.service.auth.v3.Authorization`.
        Grpc = "GRPC",
        /// With a copy of the request.
        Http = "HTTP",
    }
}

/// An authorization service.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExternalAuthorizationConf {
    /// `GRPC` for Envoy's `envoy.service.auth.v3.Authorization`, or `HTTP` for a service that allows with the status 200.
    pub protocol: AuthorizationProtocol,
    /// A MeshService, MeshMultiZoneService or MeshExternalService. The selected proxies need a permission to call it.
    pub backend_ref: Option<AuthorizationBackendRef>,
    /// Instead of `backendRef`: the port of an agent at `127.0.0.1`, in the Pod or on the machine of each proxy.
    pub local_port: Option<u32>,
    /// Settings for the protocol `GRPC`.
    pub grpc: Option<GrpcAuthorization>,
    /// Settings for the protocol `HTTP`.
    pub http: Option<HttpAuthorization>,
    /// Sends the start of the body. A request waits for it, so do not use this for gRPC streams of a client. Default: no body.
    pub forward_body: Option<ForwardBody>,
    /// How long a request waits for the decision. Default: 2s.
    pub timeout: Option<GoDuration>,
    /// Allows requests while the service fails or does not answer. Default: false, and they get the status 503.
    pub fail_open: Option<bool>,
}

/// A port of a service.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuthorizationBackendRef {
    /// The service.
    #[serde(flatten)]
    pub target: TargetRef,
    /// Its port. Required if it has several, and for a MeshMultiZoneService.
    pub port: Option<u32>,
}

/// What a gRPC service gets and sets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GrpcAuthorization {
    /// The headers that the service gets. Default: all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allowed_headers: Vec<String>,
    /// The headers that only the service may set: those of the caller are removed. The service can also set others.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub protected_headers: Vec<String>,
}

/// What an HTTP service gets and sets.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HttpAuthorization {
    /// A prefix for the path of the request, such as `/check`.
    pub path: Option<String>,
    /// The headers that the service gets besides `Host` and `Authorization`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allowed_headers: Vec<String>,
    /// The headers of its response that the application gets. Those of the caller are removed. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allowed_response_headers: Vec<String>,
}

/// The part of the body that the service gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ForwardBody {
    /// In bytes, up to 65535. With the start of a longer body, the service gets `x-envoy-auth-partial-body: true`.
    pub max_size: u32,
}

impl ExternalAuthorizationConf {
    /// `backendRef` in the form that routes use.
    pub fn backend(&self) -> Option<BackendRef> {
        self.backend_ref.clone().map(|it| BackendRef { target: it.target, port: it.port, weight: 1 })
    }

    /// `allowedHeaders` of the protocol.
    pub fn list_sent_headers(&self) -> impl Iterator<Item = &String> {
        self.grpc.iter().flat_map(|it| &it.allowed_headers).chain(self.http.iter().flat_map(|it| &it.allowed_headers))
    }

    /// The headers that a caller must not set. A service may replace `Authorization`, but has to read it first.
    pub fn list_protected_headers(&self) -> impl Iterator<Item = &String> {
        let of_http = self.http.iter().flat_map(|it| &it.allowed_response_headers);
        let of_http = of_http.filter(|name| !name.eq_ignore_ascii_case("authorization"));
        self.grpc.iter().flat_map(|it| &it.protected_headers).chain(of_http)
    }

    /// The invalid fields, with paths that start here.
    pub fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        match self.protocol {
            AuthorizationProtocol::Unknown(_) => violations.add("protocol", "must be GRPC or HTTP"),
            AuthorizationProtocol::Grpc if self.http.is_some() => violations.add("http", "needs the protocol HTTP"),
            AuthorizationProtocol::Http if self.grpc.is_some() => violations.add("grpc", "needs the protocol GRPC"),
            AuthorizationProtocol::Grpc | AuthorizationProtocol::Http => {}
        }
        match (self.backend(), self.local_port) {
            (Some(backend), None) => violations.nest("backendRef", backend.violations()),
            (None, Some(port)) => rules::port(&mut violations, "localPort", port.into()),
            _ => violations.add("backendRef", "set either 'backendRef' or 'localPort'"),
        }
        if let Some(why) = self.http.as_ref().and_then(|http| explain_invalid_path(http.path.as_ref()?)) {
            violations.add("http.path", why);
        }
        if self.forward_body.as_ref().is_some_and(|body| !(1..=BODY_SIZE_MAX).contains(&body.max_size)) {
            violations.add("forwardBody.maxSize", format!("must be in the range [1, {BODY_SIZE_MAX}]"));
        }
        if self.timeout.is_some_and(|it| it.is_negative() || !(1..=3_600_000).contains(&it.to_std().as_millis())) {
            violations.add("timeout", "must be between 1ms and 1h");
        }
        self.check_headers(&mut violations);
        violations
    }

    fn check_headers(&self, violations: &mut Violations) {
        let (sent, protected) = match self.grpc {
            Some(_) => ("grpc.allowedHeaders", "grpc.protectedHeaders"),
            None => ("http.allowedHeaders", "http.allowedResponseHeaders"),
        };
        let all = self.list_sent_headers().map(|it| (sent, it));
        for (field, name) in all.chain(self.list_protected_headers().map(|it| (protected, it))) {
            let name = name.to_ascii_lowercase();
            let is_name = name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it));
            let is_structural = ["host", "content-length", "transfer-encoding"].contains(&&*name);
            if !is_name || !(1..=HEADER_LEN_MAX).contains(&name.len()) {
                violations.add(field, format!("{name:?} must be 1 to {HEADER_LEN_MAX} letters, digits, '-' or '_'"));
            } else if name.starts_with("x-kuma-") || field == protected && is_structural {
                violations.add(field, format!("{name:?} is set by proxies: remove it"));
            } else if field == protected && self.list_sent_headers().any(|it| it.eq_ignore_ascii_case(&name)) {
                violations.add(field, format!("{name:?} is removed from requests: remove it from '{sent}', or here"));
            } else if field == protected {
                rules::check_protected_header(violations, field, &name);
            }
        }
    }
}

fn explain_invalid_path(path: &str) -> Option<&'static str> {
    let is_path = path.chars().all(|it| it.is_ascii_graphic() && !"?#".contains(it));
    if !is_path || !path.starts_with('/') || path.ends_with('/') {
        return Some("must be a prefix such as /check, without a query or a slash at the end");
    }
    matches!(Vec::from_iter(path.split('/'))[..], [_, "v0" | "v1", "data", ..]).then_some(
        "is the REST API of OPA, whose status 200 would allow every request: use OPA's Envoy plugin with the protocol GRPC",
    )
}

impl SpecType for MeshExternalAuthorization {
    derive_schema!(MeshExternalAuthorization);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), !self.rules.is_empty());
        if self.rules.is_empty() {
            violations.add("spec", "policy must define rules");
        }
        for (i, rule) in self.rules.iter().enumerate() {
            violations.nest(&format!("spec.rules[{i}].default"), rule.default.violations());
        }
    }
}

pub(crate) const CODEC: Codec = plain::<MeshExternalAuthorization>();

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unsafe_and_ineffective_fields_are_refused() {
        let both = |name| json!({"allowedHeaders": [name], "allowedResponseHeaders": [name]});
        for (field, value, refused) in [
            ("http", json!({"path": "/v1/database"}), ""),
            ("http", json!({"path": "/v1/data/shop/allow"}), "http.path"),
            ("http", json!({"allowedHeaders": ["x-*"]}), "http.allowedHeaders"),
            ("http", both("Authorization"), ""),
            ("http", both("x-user"), "http.allowedResponseHeaders"),
            ("http", json!({"allowedResponseHeaders": ["x-a-b-c-d-e"]}), ""),
            ("http", json!({"allowedResponseHeaders": ["x-a-b-c-d-e_f"]}), "http.allowedResponseHeaders"),
            ("grpc", json!({}), "grpc"),
            ("localPort", json!(null), "backendRef"),
            ("forwardBody", json!({"maxSize": 0}), "forwardBody.maxSize"),
            ("timeout", json!("0s"), "timeout"),
        ] {
            let mut conf = json!({"protocol": "HTTP", "localPort": 9191});
            conf[field] = value;
            let violations = ExternalAuthorizationConf::deserialize(&conf).unwrap().violations().to_string();
            assert_eq!(violations.split(':').next(), Some(refused), "{conf}");
        }
    }
}
