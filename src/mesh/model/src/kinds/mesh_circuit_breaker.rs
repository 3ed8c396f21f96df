//! MeshCircuitBreaker: limits of connections, and endpoints that are left out for a while.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::duration::GoDuration;
use super::int_or_string::IntOrString;
use super::policy_parts::{self, To};
use super::registered::{SpecType, plain};
use super::rules::{
    GREATER_THAN_0, MUST_BE_DEFINED, PERCENT, TO_OR_RULES, above_zero, at_least_one, percentage, positive,
};
use super::target_ref::{self, TargetRef};
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Limits connections and requests, and temporarily ejects endpoints that fail.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshCircuitBreaker {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for outgoing traffic, by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<To<CircuitBreakerConf>>,
    /// The configuration for incoming traffic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<CircuitBreakerRule>,
}

/// A conf for calls that are taken.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CircuitBreakerRule {
    /// The configuration to apply.
    pub default: CircuitBreakerConf,
}

/// Limits, and endpoints that are left out.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CircuitBreakerConf {
    /// Limits for each proxy and destination. Calls above a limit fail immediately. The default policy of a mesh lifts them.
    pub connection_limits: Option<ConnectionLimits>,
    /// Ejects failing endpoints from load balancing, based on the results of real calls.
    pub outlier_detection: Option<OutlierDetection>,
}

/// Limits of connections and requests.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ConnectionLimits {
    /// The maximum number of connections to all endpoints together. If no policy sets it, 1024.
    pub max_connections: Option<u32>,
    /// The maximum number of connection pools. Default: no limit.
    pub max_connection_pools: Option<u32>,
    /// The maximum number of requests that wait for a connection. If no policy sets it, 1024.
    pub max_pending_requests: Option<u32>,
    /// The maximum number of concurrent retries. Default: `maxPendingRequests`.
    pub max_retries: Option<u32>,
    /// The maximum number of concurrent requests. If no policy sets it, 1024.
    pub max_requests: Option<u32>,
}

/// Endpoints that are left out for a while.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OutlierDetection {
    /// Disables outlier detection.
    pub disabled: Option<bool>,
    /// The time between two evaluations of all endpoints.
    pub interval: Option<GoDuration>,
    /// How long an endpoint is ejected. It is multiplied by the number of consecutive ejections.
    pub base_ejection_time: Option<GoDuration>,
    /// The maximum percentage of endpoints that are ejected at the same time. Default: 10, but at least one endpoint.
    pub max_ejection_percent: Option<u32>,
    /// Counts connection errors and timeouts separately from error responses.
    pub split_external_and_local_errors: Option<bool>,
    /// The conditions that eject an endpoint.
    pub detectors: Option<Detectors>,
    /// If less than this percentage of endpoints is healthy, calls go to all of them. 0 disables this.
    pub healthy_panic_threshold: Option<IntOrString>,
    /// For the detectors, an HTTP response counts as an error if its headers take longer than this. The caller still gets the
    /// response. Only in `to`. Not in Kuma.
    pub slow_response_threshold: Option<GoDuration>,
}

/// What makes an endpoint an outlier.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Detectors {
    /// Counts 5xx responses, and connection errors unless `splitExternalAndLocalErrors` is set.
    pub total_failures: Option<Consecutive>,
    /// Counts the responses 502, 503 and 504.
    pub gateway_failures: Option<Consecutive>,
    /// Counts connection errors and timeouts. Needs `splitExternalAndLocalErrors`.
    pub local_origin_failures: Option<Consecutive>,
    /// Ejects endpoints whose success rate is far below the mean.
    pub success_rate: Option<SuccessRate>,
    /// Ejects endpoints whose failure rate reaches a threshold.
    pub failure_percentage: Option<FailurePercentage>,
}

/// Failures in a row.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Consecutive {
    /// The number of consecutive failures that ejects an endpoint.
    pub consecutive: Option<u32>,
}

/// Fewer successes than others.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SuccessRate {
    /// The number of endpoints that must reach `requestVolume` before any is ejected.
    pub minimum_hosts: Option<u32>,
    /// The number of requests that an endpoint must get in an interval to be evaluated.
    pub request_volume: Option<u32>,
    /// How many standard deviations below the mean eject an endpoint. Quote decimals: `"1.9"`.
    pub standard_deviation_factor: Option<IntOrString>,
}

/// A share of failures.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FailurePercentage {
    /// The number of endpoints that must reach `requestVolume` before any is ejected.
    pub minimum_hosts: Option<u32>,
    /// The number of requests that an endpoint must get in an interval to be evaluated.
    pub request_volume: Option<u32>,
    /// The percentage of failed requests that ejects an endpoint.
    pub threshold: Option<u32>,
}

impl SpecType for MeshCircuitBreaker {
    derive_schema!(MeshCircuitBreaker);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), !self.rules.is_empty());
        if !self.rules.is_empty() {
            target_ref::refuse_for_gateway(violations, self.target_ref.as_ref(), "spec.rules", "use spec.to");
        }
        if self.to.is_empty() && self.rules.is_empty() {
            violations.add("spec", TO_OR_RULES);
        }
        policy_parts::check_to(violations, &self.to, target_ref::MESH_AND_DESTINATIONS, |to| to.default.violations());
        for (i, rule) in self.rules.iter().enumerate() {
            // The reference still says `from` here.
            violations.nest(&format!("spec.from[{i}].default"), rule.default.violations());
            if rule.default.slow_threshold().is_some() {
                let field = format!("spec.rules[{i}].default.outlierDetection.slowResponseThreshold");
                violations.add(field, "has no effect on incoming calls, which have only one endpoint: use spec.to");
            }
        }
    }
}

impl CircuitBreakerConf {
    /// The `slowResponseThreshold` of the outlier detection.
    pub fn slow_threshold(&self) -> Option<GoDuration> {
        self.outlier_detection.as_ref()?.slow_response_threshold
    }

    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.connection_limits.is_none() && self.outlier_detection.is_none() {
            violations.add("", "at least one of: 'connectionLimits' or 'outlierDetection' should be configured");
        }
        if let Some(limits) = &self.connection_limits {
            for (path, limit) in [
                ("connectionLimits.maxConnections", limits.max_connections),
                ("connectionLimits.maxConnectionPools", limits.max_connection_pools),
                ("connectionLimits.maxPendingRequests", limits.max_pending_requests),
                ("connectionLimits.maxRetries", limits.max_retries),
                ("connectionLimits.maxRequests", limits.max_requests),
            ] {
                above_zero(&mut violations, path, limit);
            }
        }
        if let Some(detection) = &self.outlier_detection {
            violations.nest("outlierDetection", detection.violations());
        }
        violations
    }
}

fn at_most_100(violations: &mut Violations, path: &str, share: Option<u32>) {
    if share.is_some_and(|share| share > 100) {
        violations.add(path, PERCENT);
    }
}

impl OutlierDetection {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        positive(&mut violations, "interval", self.interval);
        positive(&mut violations, "baseEjectionTime", self.base_ejection_time);
        positive(&mut violations, "slowResponseThreshold", self.slow_response_threshold);
        at_most_100(&mut violations, "maxEjectionPercent", self.max_ejection_percent);
        if let Some(threshold) = &self.healthy_panic_threshold {
            percentage(&mut violations, "healthyPanicThreshold", threshold);
        }
        match &self.detectors {
            None => violations.add("detectors", MUST_BE_DEFINED),
            Some(detectors) => violations.nest("detectors", detectors.violations()),
        }
        violations
    }
}

impl Detectors {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if *self == Self::default() {
            let names = ["totalFailures", "gatewayFailures", "localOriginFailures", "successRate", "failurePercentage"];
            violations.add("", at_least_one(&names));
        }
        for (path, failures) in [
            ("totalFailures.consecutive", &self.total_failures),
            ("gatewayFailures.consecutive", &self.gateway_failures),
            ("localOriginFailures.consecutive", &self.local_origin_failures),
        ] {
            above_zero(&mut violations, path, failures.as_ref().and_then(|failures| failures.consecutive));
        }
        if let Some(rate) = &self.success_rate {
            above_zero(&mut violations, "successRate.minimumHosts", rate.minimum_hosts);
            above_zero(&mut violations, "successRate.requestVolume", rate.request_volume);
            match rate.standard_deviation_factor.as_ref().map(IntOrString::as_decimal) {
                Some(None) => violations.add("successRate.standardDeviationFactor", "invalid number"),
                Some(Some(factor)) if factor <= 0.0 => {
                    violations.add("successRate.standardDeviationFactor", GREATER_THAN_0);
                }
                None | Some(Some(_)) => {}
            }
        }
        if let Some(share) = &self.failure_percentage {
            above_zero(&mut violations, "failurePercentage.minimumHosts", share.minimum_hosts);
            above_zero(&mut violations, "failurePercentage.requestVolume", share.request_volume);
            at_most_100(&mut violations, "failurePercentage.threshold", share.threshold);
        }
        violations
    }
}

pub(crate) const CODEC: Codec = plain::<MeshCircuitBreaker>();
