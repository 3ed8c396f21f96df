//! MeshRateLimit: how many requests and connections a proxy takes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::duration::GoDuration;
use super::headers::{self, HeaderAdditions, HeaderChange};
use super::policy_parts::{self, Rule, To};
use super::registered::{SpecType, plain};
use super::rules::{MUST_BE_DEFINED, MUST_NOT_BE_DEFINED, NOT_PER_CALLER, TO_OR_RULES, above_zero, at_least_one};
use super::target_ref::{self, RefKind, TargetRef};
use crate::codec::{Codec, Document};
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Limits the rate of requests and connections that each proxy accepts.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshRateLimit {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// Accepted for compatibility with Kuma, but has no effect. Use `rules`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<To<RateLimitConf>>,
    /// The configuration for incoming traffic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<Rule<RateLimitConf>>,
}

/// Limits.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RateLimitConf {
    /// Limits that each proxy counts for itself.
    pub local: Option<Local>,
}

/// Limits that each proxy counts for itself.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Local {
    /// Limits HTTP requests.
    pub http: Option<LocalHttp>,
    /// Limits new TCP connections.
    pub tcp: Option<LocalTcp>,
}

/// A limit of HTTP requests.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LocalHttp {
    /// Disables the limit.
    pub disabled: Option<bool>,
    /// The allowed rate of requests.
    pub request_rate: Option<Rate>,
    /// The response to requests above the limit.
    pub on_rate_limit: Option<OnRateLimit>,
}

/// A limit of connections.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LocalTcp {
    /// Disables the limit.
    pub disabled: Option<bool>,
    /// The allowed rate of new connections.
    pub connection_rate: Option<Rate>,
}

/// A number in a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Rate {
    /// The number that is allowed in each interval.
    pub num: u32,
    /// The length of the interval.
    pub interval: GoDuration,
}

/// The answer to requests above the limit.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct OnRateLimit {
    /// The status code of the response. Default: `429`.
    pub status: Option<u32>,
    /// The headers of the response.
    pub headers: Option<HeaderAdditions>,
}

impl SpecType for MeshRateLimit {
    derive_schema!(MeshRateLimit);

    fn check(&self, violations: &mut Violations) {
        let top = self.target_ref.as_ref();
        target_ref::check_top(violations, top, !self.rules.is_empty());
        if self.rules.iter().any(|rule| !rule.matches.is_empty()) {
            target_ref::refuse_for_gateway(
                violations,
                top,
                "spec.rules[].matches",
                "select a listener with sectionName",
            );
        }
        match (self.to.is_empty(), self.rules.is_empty()) {
            (false, false) => violations.add("spec", "field 'to' must be empty when 'rules' is defined"),
            (true, true) => violations.add("spec", TO_OR_RULES),
            (true, false) | (false, true) => {}
        }
        if !self.rules.is_empty() && target_ref::is_mesh(top) {
            let remedy = "to limit all proxies, add `targetRef: {kind: Dataplane}`";
            violations.add("spec.rules", format!("{MUST_NOT_BE_DEFINED} for the whole mesh: {remedy}"));
        }
        for (i, rule) in self.rules.iter().enumerate() {
            for (j, one) in rule.matches.iter().enumerate() {
                violations.nest(&format!("spec.rules[{i}].matches[{j}]"), one.strict_violations());
            }
            let by_caller = rule.matches.iter().any(|one| one.spiffe_id.is_some());
            if by_caller && rule.default.local.as_ref().is_some_and(|local| local.tcp.is_some()) {
                violations.add(format!("spec.rules[{i}].default.local.tcp"), NOT_PER_CALLER);
            }
            violations.nest(&format!("spec.rules[{i}].default"), rule.default.violations());
        }
        if !self.to.is_empty() && !target_ref::is_mesh(top) {
            violations.add("spec.to", MUST_NOT_BE_DEFINED);
        }
        policy_parts::check_to(violations, &self.to, &[RefKind::Mesh], |to| to.default.violations());
    }

    fn warnings(&self, _document: &Document<'_>) -> Vec<String> {
        let of_rules = self.rules.iter().enumerate().map(|(i, rule)| (format!("rules[{i}]"), &rule.default));
        let of_to = self.to.iter().enumerate().map(|(i, to)| (format!("to[{i}]"), &to.default));
        of_rules
            .chain(of_to)
            .filter(|(_, conf)| conf.status().is_some_and(|status| status < 400))
            .map(|(path, _)| {
                format!(
                    "'spec.{path}.default.local.http.requestRate.status' must be 400 or higher. Please update your configuration."
                )
            })
            .collect()
    }
}

impl RateLimitConf {
    fn status(&self) -> Option<u32> {
        self.local.as_ref()?.http.as_ref()?.on_rate_limit.as_ref()?.status
    }

    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let Some(local) = &self.local else {
            violations.add("local", MUST_BE_DEFINED);
            return violations;
        };
        if local.http.is_none() && local.tcp.is_none() {
            violations.add("local", at_least_one(&["tcp", "http"]));
        }
        if let Some(http) = &local.http {
            if *http == LocalHttp::default() {
                violations.add("local.http", at_least_one(&["disabled", "requestRate", "onRateLimit"]));
            }
            check_rate(&mut violations, "local.http.requestRate", http.request_rate);
            let status = http.on_rate_limit.as_ref().and_then(|answer| answer.status);
            above_zero(&mut violations, "local.http.onRateLimit.status", status);
            if let Some(answer) = &http.on_rate_limit {
                violations.nest("local.http.onRateLimit", answer.violations());
            }
        }
        if let Some(tcp) = &local.tcp {
            if *tcp == LocalTcp::default() {
                violations.add("local.tcp", at_least_one(&["disabled", "connectionRate"]));
            }
            check_rate(&mut violations, "local.tcp.connectionRate", tcp.connection_rate);
        }
        violations
    }
}

impl OnRateLimit {
    fn violations(&self) -> Violations {
        /// How many headers Envoy adds to the answer.
        const HEADERS_MAX: usize = 10;
        let mut violations = Violations::new();
        if self.status.is_some_and(|status| status != 0 && !is_envoy_status(status)) {
            violations.add("status", "must be a registered HTTP status code, for example 429");
        }
        if let Some(HeaderAdditions { set, add }) = &self.headers {
            if set.iter().chain(add).flatten().count() > HEADERS_MAX {
                violations.add("headers", format!("must have at most {HEADERS_MAX} headers"));
            }
            let lists =
                [("set", set), ("add", add)].map(|(name, list)| (name, list.as_ref(), HeaderChange::InResponse));
            let mut inner = Violations::new();
            headers::check_changes(&mut inner, lists);
            violations.nest("headers", inner);
        }
        violations
    }
}

/// Whether Envoy can answer with the status: `envoy.type.v3.StatusCode` has it.
fn is_envoy_status(status: u32) -> bool {
    matches!(
        status,
        100 | 200..=208 | 226 | 300..=305 | 307 | 308 | 400..=417 | 421..=424 | 426 | 428 | 429 | 431 | 500..=508 | 510 | 511
    )
}

pub(crate) fn check_rate(violations: &mut Violations, path: &str, rate: Option<Rate>) {
    /// Envoy refills its buckets no faster.
    const INTERVAL_MIN: GoDuration = GoDuration::from_millis(50);
    if let Some(rate) = rate {
        above_zero(violations, &format!("{path}.num"), Some(rate.num));
        if rate.interval <= INTERVAL_MIN {
            violations.add(format!("{path}.interval"), "must be greater than: 50ms");
        }
    }
}

pub(crate) const CODEC: Codec = plain::<MeshRateLimit>();
