//! MeshHTTPRoute: where requests to a destination go, and how they are changed on the way.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use self::extensions::{BackendTls, RouteCors, RouteRetry, RouteTimeouts};
pub use self::gateway::{DirectResponse, ErrorPage, GatewaySettings, RESPONSE_BODY_MAX, RegexRewrite, ResponseContent};
pub use super::headers::{HeaderKeyValue, HeaderMatch, HeaderMatchType};
use super::int_or_string::IntOrString;
use super::mesh_external_authorization::ExternalAuthorizationConf;
use super::registered::plain;
use super::target_ref::{BackendRef, TargetRef};
use super::text_enum::text_enum;
use crate::codec::Codec;

mod extensions;
mod gateway;
mod rules;

const HOSTNAME_PATTERN: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";

/// Routes, splits, redirects, rewrites and mirrors HTTP requests.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshHttpRoute {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for outgoing traffic, by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<HttpRouteTo>,
}

impl MeshHttpRoute {
    /// The settings of its hostnames and of its rules.
    pub fn list_gateway_settings(&self) -> impl Iterator<Item = &GatewaySettings> {
        self.to.iter().flat_map(|to| to.default.iter().chain(to.rules.iter().map(|rule| &rule.default.gateway)))
    }

    /// The authorization services of its hostnames and of its rules.
    pub fn list_authorizations(&self) -> impl Iterator<Item = &ExternalAuthorizationConf> {
        self.list_gateway_settings().flat_map(|settings| &settings.external_auth)
    }

    /// The services that get its requests, their copies, or the questions about them.
    pub fn list_backends(&self) -> impl Iterator<Item = &TargetRef> {
        let of_rules = self.to.iter().flat_map(|to| &to.rules).flat_map(|HttpRouteRule { default, .. }| {
            let mirrors = default.filters.iter().flatten().flat_map(|filter| &filter.request_mirror);
            let backends = default.backend_refs.iter().flatten().map(|it| &it.backend);
            backends.chain(mirrors.map(|mirror| &mirror.backend_ref)).map(|backend| &backend.target)
        });
        of_rules.chain(self.list_authorizations().flat_map(|it| &it.backend_ref).map(|backend| &backend.target))
    }

    /// The fields that decide who may call, once for each place that has them.
    pub fn list_access_fields(&self) -> impl Iterator<Item = &'static str> {
        let rules = self.to.iter().flat_map(|to| &to.rules);
        let of_hostnames = self.to.iter().flat_map(|to| &to.default).flat_map(GatewaySettings::list_access_fields);
        of_hostnames.chain(rules.flat_map(|rule| rule.default.list_access_fields()))
    }
}

/// Routes of a destination.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["rules", "targetRef"]))]
pub struct HttpRouteTo {
    /// The called service, by `labels`. A route for a MeshGateway has the kind `Mesh` here.
    #[schemars(transform = super::target_ref::to_kinds)]
    pub target_ref: TargetRef,
    /// For a MeshGateway: names such as `shop.example.com` or `*.example.com`. Default: all names of its listeners.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hostnames: Vec<String>,
    /// For a MeshGateway: settings for all requests to these hostnames, whichever route serves them. Not in Kuma.
    pub default: Option<GatewaySettings>,
    /// The routing rules. The most specific match wins.
    pub rules: Vec<HttpRouteRule>,
}

/// A rule: requests and what becomes of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct HttpRouteRule {
    /// The rule applies if any item matches. All fields of that item must match.
    #[schemars(length(min = 1))]
    pub matches: Vec<RouteMatch>,
    /// What to do with matching requests.
    pub default: HttpRouteRuleConf,
}

/// A match of requests: all of its parts must hold.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteMatch {
    /// Matches the path.
    pub path: Option<PathMatch>,
    /// Matches the HTTP method.
    #[schemars(extend("enum" = ["CONNECT", "DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "TRACE"]))]
    pub method: Option<String>,
    /// Query parameters that must all match.
    pub query_params: Option<Vec<QueryParamMatch>>,
    /// Headers that must all match.
    pub headers: Option<Vec<HeaderMatch>>,
}

text_enum! {
    /// How a path is compared.
    pub enum PathMatchType {
        /// Equal.
        Exact = "Exact",
        /// Starts with, by whole segments.
        PathPrefix = "PathPrefix",
        /// Matches an expression.
        RegularExpression = "RegularExpression",
    }
}

/// A match of the path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PathMatch {
    /// The path, prefix or RE2 regular expression.
    #[schemars(length(min = 1))]
    pub value: String,
    /// How the path is compared. A prefix matches whole segments.
    #[serde(rename = "type")]
    pub kind: PathMatchType,
}

text_enum! {
    /// How a query parameter is compared.
    pub enum QueryParamMatchType {
        /// Equal.
        Exact = "Exact",
        /// Matches an expression.
        RegularExpression = "RegularExpression",
    }
}

/// A match of a query parameter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QueryParamMatch {
    /// How the value is compared.
    #[serde(rename = "type")]
    pub kind: QueryParamMatchType,
    /// The name of the parameter.
    #[schemars(length(min = 1))]
    pub name: String,
    /// The value or RE2 regular expression.
    pub value: String,
}

/// What becomes of requests.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HttpRouteRuleConf {
    /// Changes to requests and responses.
    pub filters: Option<Vec<Filter>>,
    /// The services that get the requests, by weight. Default: the called service.
    pub backend_refs: Option<Vec<HttpBackendRef>>,
    /// Replaces the request timeout of a MeshTimeout. `0s` disables a timeout. Not in Kuma.
    pub timeouts: Option<RouteTimeouts>,
    /// Replaces the retries of a MeshRetry, for all methods. Not in Kuma.
    pub retry: Option<RouteRetry>,
    /// Answers CORS preflight requests, and adds CORS headers to responses. Not in Kuma.
    pub cors: Option<RouteCors>,
    /// For a MeshGateway: answers without a backend. Not in Kuma.
    pub direct_response: Option<DirectResponse>,
    /// The checks and limits of a gateway.
    #[serde(flatten)]
    pub gateway: GatewaySettings,
}

impl HttpRouteRuleConf {
    /// The names of the fields that decide who may call. A fixed error closes a path.
    pub fn list_access_fields(&self) -> impl Iterator<Item = &'static str> + use<> {
        let is_closed = self.direct_response.as_ref().is_some_and(|response| response.status >= 400);
        self.gateway.list_access_fields().chain(is_closed.then_some("directResponse"))
    }

    /// A text that is equal for rules that admit the same clients at the same rate; `None` if the rule admits all.
    pub fn describe_access(&self) -> Option<String> {
        let checks = GatewaySettings { max_body_size: None, compress: None, error_pages: None, ..self.gateway.clone() };
        let fields = Vec::from_iter(self.list_access_fields());
        (!fields.is_empty() || checks.client_rate_limit.is_some()).then(|| format!("{:?}", (fields, checks)))
    }

    /// How its redirects and rewrites change the path.
    pub fn list_path_changes(&self) -> impl Iterator<Item = &PathRewrite> {
        self.filters.iter().flatten().filter_map(|filter| match filter.kind {
            FilterType::RequestRedirect => filter.request_redirect.as_ref()?.path.as_ref(),
            FilterType::UrlRewrite => filter.url_rewrite.as_ref()?.path.as_ref(),
            _ => None,
        })
    }
}

/// A destination of a rule, with changes that apply only to its share of the requests.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpBackendRef {
    /// The destination and its share.
    #[serde(flatten)]
    pub backend: BackendRef,
    /// Changes headers of requests, after the filters of the rule. Not in Kuma.
    pub request_header_modifier: Option<HeaderModifier>,
    /// Changes headers of responses, after the filters of the rule. Not in Kuma.
    pub response_header_modifier: Option<HeaderModifier>,
    /// For a MeshGateway: calls a backend that has no sidecar with HTTPS. Not in Kuma.
    pub tls: Option<BackendTls>,
}

impl HttpBackendRef {
    /// Whether it has a header modifier.
    pub fn changes_headers(&self) -> bool {
        self.request_header_modifier.is_some() || self.response_header_modifier.is_some()
    }
}

text_enum! {
    /// Types of filters.
    pub enum FilterType {
        /// Changes headers of requests.
        RequestHeaderModifier = "RequestHeaderModifier",
        /// Changes headers of responses.
        ResponseHeaderModifier = "ResponseHeaderModifier",
        /// Answers with a redirection.
        RequestRedirect = "RequestRedirect",
        /// Changes the host or the path.
        UrlRewrite = "URLRewrite",
        /// Sends a copy elsewhere.
        RequestMirror = "RequestMirror",
    }
}

/// A change on the way.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Filter {
    /// The type. Set the field of the same name.
    #[serde(rename = "type")]
    pub kind: FilterType,
    /// Changes the headers of requests.
    pub request_header_modifier: Option<HeaderModifier>,
    /// Changes the headers of responses.
    pub response_header_modifier: Option<HeaderModifier>,
    /// Responds with a redirect.
    pub request_redirect: Option<RequestRedirect>,
    /// Changes the host or path before forwarding.
    #[serde(rename = "urlRewrite")]
    pub url_rewrite: Option<UrlRewrite>,
    /// Sends a copy of requests to another service, and ignores its responses.
    pub request_mirror: Option<RequestMirror>,
}

/// Changes of headers.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct HeaderModifier {
    /// Headers to set, replacing existing values.
    #[schemars(length(max = super::headers::CHANGES_MAX))]
    pub set: Option<Vec<HeaderKeyValue>>,
    /// Headers to add, keeping existing values.
    #[schemars(length(max = super::headers::CHANGES_MAX))]
    pub add: Option<Vec<HeaderKeyValue>>,
    /// Names of headers to remove.
    #[schemars(length(max = super::headers::CHANGES_MAX))]
    pub remove: Option<Vec<String>>,
}

/// A redirection.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestRedirect {
    /// The scheme in the `Location` header.
    #[schemars(extend("enum" = ["http", "https"]))]
    pub scheme: Option<String>,
    /// The host in the `Location` header.
    #[schemars(length(min = 1, max = 253), pattern(HOSTNAME_PATTERN))]
    pub hostname: Option<String>,
    /// The path in the `Location` header.
    pub path: Option<PathRewrite>,
    /// The port in the `Location` header.
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,
    /// The status code of the redirect.
    #[schemars(extend("default" = 302, "enum" = [301, 302, 303, 307, 308], "format" = null))]
    pub status_code: Option<i32>,
}

impl RequestRedirect {
    /// Whether the port of the request is removed, because it belongs to another scheme. Outbounds use `http`.
    pub fn drops_port(&self) -> bool {
        self.port.is_none() && self.hostname.is_none() && self.scheme.as_deref() == Some("https")
    }
}

/// A change of the host or the path.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UrlRewrite {
    /// The new `Host` header.
    #[schemars(length(min = 1, max = 253), pattern(HOSTNAME_PATTERN))]
    pub hostname: Option<String>,
    /// The new path.
    pub path: Option<PathRewrite>,
    /// Not supported; must not be true.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub host_to_backend_hostname: bool,
}

text_enum! {
    /// How a path is changed.
    pub enum PathRewriteType {
        /// As a whole.
        ReplaceFullPath = "ReplaceFullPath",
        /// The prefix that matched.
        ReplacePrefixMatch = "ReplacePrefixMatch",
        /// By the groups of a regular expression. Only for a MeshGateway.
        ReplaceRegexMatch = "ReplaceRegexMatch",
    }
}

/// A change of the path.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PathRewrite {
    /// The type. Set the field of the same name.
    #[serde(rename = "type")]
    pub kind: PathRewriteType,
    /// Replaces the whole path.
    pub replace_full_path: Option<String>,
    /// Replaces the prefix that a `PathPrefix` has matched.
    pub replace_prefix_match: Option<String>,
    /// For a MeshGateway: builds the new path from the groups of a regular expression. Not in Kuma.
    pub replace_regex_match: Option<RegexRewrite>,
}

/// A copy that is sent elsewhere.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestMirror {
    /// The percentage of requests to copy. Quote decimals: `"0.5"`. Default: `100`.
    pub percentage: Option<IntOrString>,
    /// The service that gets the copies.
    pub backend_ref: BackendRef,
}

pub(crate) const CODEC: Codec = plain::<MeshHttpRoute>();
