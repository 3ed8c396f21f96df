//! MeshHealthCheck: active checks of endpoints.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::duration::GoDuration;
use super::headers::{self, HeaderAdditions, HeaderChange};
use super::policy_parts::{self, To};
use super::registered::{SpecType, plain};
use super::rules::{MUST_BE_DEFINED, PERCENT, POSITIVE_WHEN_DEFINED, at_least_one, is_file_path, one_line, positive};
use super::target_ref::{self, TargetRef};
use crate::codec::Codec;
use crate::envoy::size;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Maximum of the times that the first check of an endpoint may take. Until it has ended, Envoy acknowledges no clusters,
/// and a proxy that starts is not ready.
const FIRST_CHECK_MAX: Duration = Duration::from_mins(1);

/// Lets callers probe the endpoints of a service, and avoid the unhealthy ones.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshHealthCheck {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for outgoing traffic, by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<To<HealthCheckConf>>,
}

/// How endpoints are checked.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HealthCheckConf {
    /// The time between checks. Default: `1m`.
    pub interval: Option<GoDuration>,
    /// The timeout of a check. Default: `15s`.
    pub timeout: Option<GoDuration>,
    /// The number of failed checks after which an endpoint is unhealthy. Default: `5`.
    pub unhealthy_threshold: Option<i32>,
    /// The number of successful checks after which it is healthy again. Default: `1`.
    pub healthy_threshold: Option<i32>,
    /// The maximum random delay of the first check.
    pub initial_jitter: Option<GoDuration>,
    /// The maximum random time that is added to each interval.
    pub interval_jitter: Option<GoDuration>,
    /// The same as a percentage of the interval.
    pub interval_jitter_percent: Option<i32>,
    /// If too few endpoints are healthy, fails calls instead of sending them to all endpoints.
    pub fail_traffic_on_panic: Option<bool>,
    /// A file to which the proxy logs changes of health.
    pub event_log_path: Option<String>,
    /// Whether every failure is logged.
    pub always_log_health_check_failures: Option<bool>,
    /// Time between checks of destinations that were never called.
    pub no_traffic_interval: Option<GoDuration>,
    /// Checks by opening a TCP connection.
    pub tcp: Option<TcpCheck>,
    /// Checks with an HTTP request.
    pub http: Option<HttpCheck>,
    /// Checks with the gRPC health checking protocol.
    pub grpc: Option<GrpcCheck>,
    /// Whether checks share a connection.
    pub reuse_connection: Option<bool>,
}

/// Checks of TCP.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TcpCheck {
    /// Disables TCP checks.
    pub disabled: Option<bool>,
    /// Text to send after connecting. It is sent as written, without base64 decoding.
    pub send: Option<String>,
    /// Texts that the response must contain, in this order.
    pub receive: Option<Vec<String>>,
}

/// Checks of HTTP.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HttpCheck {
    /// Disables HTTP checks.
    pub disabled: Option<bool>,
    /// The path of the request. Default: `/`.
    pub path: Option<String>,
    /// Headers of the request.
    pub request_headers_to_add: Option<HeaderAdditions>,
    /// The status codes that count as healthy. Default: `200`.
    pub expected_statuses: Option<Vec<i32>>,
}

/// Checks of gRPC.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GrpcCheck {
    /// Disables gRPC checks.
    pub disabled: Option<bool>,
    /// The service name in the health check request.
    pub service_name: Option<String>,
    /// The `:authority` header of the request. Default: the name of the service, or that of an external endpoint.
    pub authority: Option<String>,
}

impl SpecType for MeshHealthCheck {
    derive_schema!(MeshHealthCheck);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        size::check(violations, &self.to);
        policy_parts::check_to(violations, &self.to, target_ref::MESH_AND_DESTINATIONS, |to| to.default.violations());
    }
}

impl HealthCheckConf {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        for (path, span) in [
            ("interval", self.interval),
            ("timeout", self.timeout),
            ("initialJitter", self.initial_jitter),
            ("intervalJitter", self.interval_jitter),
            ("noTrafficInterval", self.no_traffic_interval),
        ] {
            positive(&mut violations, path, span);
        }
        for (path, span) in [("timeout", self.timeout), ("initialJitter", self.initial_jitter)] {
            if span.is_some_and(|span| span.to_std() > FIRST_CHECK_MAX) {
                violations
                    .add(path, "must be at most 1m: a proxy uses a new or changed cluster only after its first check");
            }
        }
        for (path, count) in
            [("unhealthyThreshold", self.unhealthy_threshold), ("healthyThreshold", self.healthy_threshold)]
        {
            if count.is_some_and(|count| count <= 0) {
                violations.add(path, POSITIVE_WHEN_DEFINED);
            }
        }
        if self.interval_jitter_percent.is_some_and(|share| !(0..=100).contains(&share)) {
            violations.add("intervalJitterPercent", PERCENT);
        }
        if self.event_log_path.as_ref().is_some_and(|path| !is_file_path(path)) {
            violations.add("eventLogPath", "must be a valid path when defined");
        }
        if self.http.is_none() && self.tcp.is_none() && self.grpc.is_none() {
            violations.add("", at_least_one(&["http", "tcp", "grpc"]));
        }
        if let Some(authority) = self.grpc.as_ref().and_then(|grpc| grpc.authority.as_ref()) {
            one_line(&mut violations, "grpc.authority", authority);
        }
        if let Some(http) = &self.http {
            if http.path.as_deref() == Some("") {
                violations.add("http.path", MUST_BE_DEFINED);
            }
            one_line(&mut violations, "http.path", http.path.as_deref().unwrap_or_default());
            if let Some(HeaderAdditions { set, add }) = &http.request_headers_to_add {
                let mut inner = Violations::new();
                let lists =
                    [("set", set), ("add", add)].map(|(name, list)| (name, list.as_ref(), HeaderChange::SetInRequest));
                headers::check_changes(&mut inner, lists);
                // The two lists may come from different policies, and one more header has the tags of the proxy.
                let most = (headers::ADDED_MAX - 1) / 2;
                for (name, list, _) in lists {
                    if list.into_iter().flatten().flat_map(|header| header.value.split(',')).count() > most {
                        inner.add(name, format!("must not have more than {most} values, which commas separate"));
                    }
                }
                violations.nest("http.requestHeadersToAdd", inner);
            }
            for (n, status) in http.expected_statuses.iter().flatten().enumerate() {
                if !(100..600).contains(status) {
                    violations.add(format!("http.expectedStatuses[{n}]"), "must be in inclusive range [100, 599]");
                }
            }
        }
        violations
    }
}

pub(crate) const CODEC: Codec = plain::<MeshHealthCheck>();
