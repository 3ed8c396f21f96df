//! MeshRetry: which failed calls are tried again, and how.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::duration::GoDuration;
use super::headers::HeaderMatch;
use super::policy_parts::To;
use super::registered::plain;
use super::target_ref::TargetRef;
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::meta::Labels;

mod rules;

/// Retries failed requests and connections.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshRetry {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for outgoing traffic, by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<To<RetryConf>>,
}

/// Retries by protocol.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RetryConf {
    /// Retries of TCP connections.
    pub tcp: Option<TcpRetry>,
    /// Retries of HTTP requests.
    pub http: Option<HttpRetry>,
    /// Retries of gRPC requests, at ports with the protocol `grpc` or `http2`.
    pub grpc: Option<GrpcRetry>,
}

/// Retries of connections.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TcpRetry {
    /// The maximum number of attempts to connect, including the first.
    pub max_connect_attempt: Option<u32>,
}

/// Retries of HTTP requests.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HttpRetry {
    /// The maximum number of retries.
    pub num_retries: Option<u32>,
    /// Timeout of each attempt; 0 means none.
    pub per_try_timeout: Option<GoDuration>,
    /// The random delay before a retry. It grows exponentially.
    pub back_off: Option<BackOff>,
    /// Takes the delay before a retry from a response header.
    pub rate_limited_back_off: Option<RateLimitedBackOff>,
    /// The failures to retry: status codes such as `"503"`, `5xx`, `GatewayError`, `Reset`, `Retriable4xx`,
    /// `ConnectFailure`, `EnvoyRatelimited`, `RefusedStream` or `Http3PostConnectFailure`. Items such as
    /// `HttpMethodGet` restrict the methods; without them, `Reset` applies only to idempotent methods. The default policy has
    /// `ConnectFailure`, `RefusedStream` and `Reset`. If no policy sets it, GET, HEAD and OPTIONS are also retried after 502, 503 and 504.
    pub retry_on: Option<Vec<String>>,
    /// Retries a request if its response has one of these headers.
    pub retriable_response_headers: Option<Vec<HeaderMatch>>,
    /// Retries only requests that have one of these headers.
    pub retriable_request_headers: Option<Vec<HeaderMatch>>,
    /// The endpoints that a retry avoids.
    pub host_selection: Option<Vec<HostSelection>>,
    /// The maximum number of attempts to find an endpoint that is not avoided.
    pub host_selection_max_attempts: Option<i64>,
}

/// Retries of gRPC requests.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GrpcRetry {
    /// The maximum number of retries.
    pub num_retries: Option<u32>,
    /// Timeout of each attempt; 0 means none.
    pub per_try_timeout: Option<GoDuration>,
    /// The random delay before a retry. It grows exponentially.
    pub back_off: Option<BackOff>,
    /// Takes the delay before a retry from a response header.
    pub rate_limited_back_off: Option<RateLimitedBackOff>,
    /// The gRPC status codes to retry.
    pub retry_on: Option<Vec<GrpcRetryOn>>,
}

text_enum! {
    /// Results of gRPC calls that count as failures.
    pub enum GrpcRetryOn {
        /// CANCELLED.
        Canceled = "Canceled",
        /// DEADLINE_EXCEEDED.
        DeadlineExceeded = "DeadlineExceeded",
        /// INTERNAL.
        Internal = "Internal",
        /// RESOURCE_EXHAUSTED.
        ResourceExhausted = "ResourceExhausted",
        /// UNAVAILABLE.
        Unavailable = "Unavailable",
    }
}

/// Time between attempts: grows from attempt to attempt.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackOff {
    /// The base of the delay. Default: `25ms`.
    pub base_interval: Option<GoDuration>,
    /// The maximum delay. Default: 10 times the base.
    pub max_interval: Option<GoDuration>,
}

/// Time between attempts when the server names it.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RateLimitedBackOff {
    /// The response headers that say when to retry, in order of preference.
    pub reset_headers: Option<Vec<ResetHeader>>,
    /// The maximum delay that a server can ask for.
    pub max_interval: Option<GoDuration>,
}

text_enum! {
    /// How a header names a time.
    pub enum ResetFormat {
        /// Seconds from now.
        Seconds = "Seconds",
        /// Seconds since 1970.
        UnixTimestamp = "UnixTimestamp",
    }
}

/// A header in which the server names a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResetHeader {
    /// The name of the header, such as `retry-after`.
    #[schemars(length(min = 1, max = 256), pattern(super::headers::NAME_PATTERN))]
    pub name: String,
    /// The format of its value.
    pub format: ResetFormat,
}

text_enum! {
    /// Which endpoints are not tried again.
    pub enum HostPredicate {
        /// Those that were tried.
        OmitPreviousHosts = "OmitPreviousHosts",
        /// Those with tags.
        OmitHostsWithTags = "OmitHostsWithTags",
        /// Those of priorities that were tried.
        OmitPreviousPriorities = "OmitPreviousPriorities",
    }
}

/// Endpoints that are not tried again.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostSelection {
    /// Which endpoints to avoid.
    pub predicate: HostPredicate,
    /// For `OmitHostsWithTags`: the tags of the endpoints to avoid.
    pub tags: Option<Labels>,
    /// For `OmitPreviousPriorities`: the number of attempts after which priorities are recalculated.
    #[schemars(extend("default" = 2))]
    pub update_frequency: Option<i32>,
}

pub(crate) const CODEC: Codec = plain::<MeshRetry>();
