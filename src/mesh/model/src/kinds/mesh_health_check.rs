//! MeshHealthCheck: active checks of endpoints.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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

/// Spec of a MeshHealthCheck.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshHealthCheck {
    /// The dataplanes that it is for; absent means all.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// Confs by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<To<HealthCheckConf>>,
}

/// How endpoints are checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HealthCheckConf {
    /// Time between checks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<GoDuration>,
    /// Time until a check has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<GoDuration>,
    /// Failures until an endpoint is unhealthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unhealthy_threshold: Option<i32>,
    /// Successes until an endpoint is healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub healthy_threshold: Option<i32>,
    /// Greatest delay of the first check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub initial_jitter: Option<GoDuration>,
    /// Greatest delay of each check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_jitter: Option<GoDuration>,
    /// Greatest delay of each check as a share of the interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_jitter_percent: Option<i32>,
    /// Whether requests fail when too few endpoints are healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fail_traffic_on_panic: Option<bool>,
    /// File for events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event_log_path: Option<String>,
    /// Whether every failure is logged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub always_log_health_check_failures: Option<bool>,
    /// Time between checks of destinations that were never called.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_traffic_interval: Option<GoDuration>,
    /// Checks of TCP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp: Option<TcpCheck>,
    /// Checks of HTTP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpCheck>,
    /// Checks of gRPC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grpc: Option<GrpcCheck>,
    /// Whether checks share a connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reuse_connection: Option<bool>,
}

/// Checks of TCP.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TcpCheck {
    /// Whether they are switched off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// What is sent, in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub send: Option<String>,
    /// What must come back, in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receive: Option<Vec<String>>,
}

/// Checks of HTTP.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HttpCheck {
    /// Whether they are switched off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// The path; absent means `/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Headers of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_headers_to_add: Option<HeaderAdditions>,
    /// Statuses that count as healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_statuses: Option<Vec<i32>>,
}

/// Checks of gRPC.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GrpcCheck {
    /// Whether they are switched off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// The service that is asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_name: Option<String>,
    /// The authority of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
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
