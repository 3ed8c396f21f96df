//! The fields of a rule that the Gateway API has and Kuma has not. Kuma's control planes ignore them. None of them is a
//! type of filter, because these would refuse the whole policy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::kinds::duration::GoDuration;

/// The name of a header or a method, or `*`.
const TOKEN_PATTERN: &str = r"^[A-Za-z0-9!#$%&'*+\-.^_\x60|~]+$";
const ORIGIN_PATTERN: &str = r"^(\*|https?://[A-Za-z0-9*.-]+(:[0-9]+)?)$";

/// The timeouts of a rule. They replace the request timeout of a MeshTimeout. Zero disables one.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteTimeouts {
    /// The timeout of a request with all its retries.
    pub request: Option<GoDuration>,
    /// The timeout of each attempt.
    pub backend_request: Option<GoDuration>,
}

/// The retries of a rule, for all methods. They replace those of a MeshRetry.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RouteRetry {
    /// The status codes that are retried, in addition to connection errors.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(inner(range(min = 400, max = 599)))]
    pub codes: Vec<u32>,
    /// The maximum number of retries. Default: `1`.
    pub attempts: Option<u32>,
    /// The base of the exponential, random delay before a retry. Default: `25ms`.
    pub backoff: Option<GoDuration>,
}

/// Cross-origin resource sharing: the proxy answers preflight requests, and adds headers to other responses.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteCors {
    /// `scheme://host[:port]`, in which `*` matches any text, or `*` alone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 253), pattern(ORIGIN_PATTERN)))]
    pub allow_origins: Vec<String>,
    /// Whether requests may have credentials.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_credentials: bool,
    /// The methods that requests may have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(inner(pattern(TOKEN_PATTERN)))]
    pub allow_methods: Vec<String>,
    /// The headers that requests may have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(inner(pattern(TOKEN_PATTERN)))]
    pub allow_headers: Vec<String>,
    /// The headers of responses that scripts may read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(inner(pattern(TOKEN_PATTERN)))]
    pub expose_headers: Vec<String>,
    /// How long the answer to a preflight request may be cached, in seconds.
    pub max_age: Option<u32>,
}

/// How a gateway verifies a backend that serves HTTPS itself, as in a BackendTLSPolicy.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendTls {
    /// The server name that the gateway sends.
    #[schemars(length(min = 1, max = 253), pattern(super::HOSTNAME_PATTERN))]
    pub hostname: String,
    /// The certificate must have one of these DNS names or URIs. Default: `hostname`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subject_alt_names: Vec<String>,
    /// The trusted CAs in PEM. Default: those of the gateway's system.
    pub ca_certificates: Option<String>,
}
