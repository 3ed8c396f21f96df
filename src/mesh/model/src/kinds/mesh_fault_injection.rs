//! MeshFaultInjection: faults that are made on purpose.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::duration::GoDuration;
use super::int_or_string::IntOrString;
use super::policy_parts::{self, Rule, To};
use super::registered::{SpecType, plain};
use super::rules::{MUST_BE_DEFINED, MUST_NOT_BE_DEFINED, not_negative, percentage};
use super::target_ref::{self, RefKind, TargetRef};
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Injects errors and delays into HTTP requests, to test how callers handle them.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshFaultInjection {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// Accepted for compatibility with Kuma, but has no effect. Use `rules`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<To<FaultInjectionConf>>,
    /// The configuration for incoming traffic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = super::policy_parts::require_default)]
    pub rules: Vec<Rule<FaultInjectionConf>>,
}

/// Faults.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FaultInjectionConf {
    /// The faults to inject into HTTP requests.
    pub http: Option<Vec<InjectedFault>>,
}

/// Faults of HTTP requests.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct InjectedFault {
    /// Responds with an error instead of forwarding the request.
    pub abort: Option<Abort>,
    /// Delays requests.
    pub delay: Option<Delay>,
    /// Limits the speed of responses.
    pub response_bandwidth: Option<ResponseBandwidth>,
}

/// Requests that are answered at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Abort {
    /// The status code of the response.
    pub http_status: i32,
    /// The percentage of requests to abort. Quote decimals: `"0.5"`.
    pub percentage: IntOrString,
}

/// Requests that are held up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Delay {
    /// The length of the delay.
    pub value: GoDuration,
    /// The percentage of requests to delay. Quote decimals: `"0.5"`.
    pub percentage: IntOrString,
}

/// Responses that are slowed down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResponseBandwidth {
    /// The bandwidth: a number with `kbps`, `Mbps` or `Gbps`.
    pub limit: String,
    /// The percentage of responses to limit. Quote decimals: `"0.5"`.
    pub percentage: IntOrString,
}

impl ResponseBandwidth {
    /// The limit in kbps; `None` when it is none, or greater than 64 bits hold.
    pub fn kbps(&self) -> Option<u64> {
        let units = [("kbps", 1), ("Mbps", 1_000), ("Gbps", 1_000_000)];
        let limit = self.limit.trim();
        let (number, factor) = units.iter().find_map(|(unit, factor)| Some((limit.strip_suffix(unit)?, *factor)))?;
        number.trim_end().parse::<u64>().ok()?.checked_mul(factor)
    }
}

impl SpecType for MeshFaultInjection {
    derive_schema!(MeshFaultInjection);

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
        for (i, rule) in self.rules.iter().enumerate() {
            for (j, one) in rule.matches.iter().enumerate() {
                violations.nest(&format!("spec.rules[{i}].matches[{j}]"), one.violations());
            }
            violations.nest(&format!("spec.rules[{i}].default"), rule.default.violations());
        }
        if !self.to.is_empty() && !target_ref::is_mesh(top) {
            violations.add("spec.to", MUST_NOT_BE_DEFINED);
        }
        policy_parts::check_to(violations, &self.to, &[RefKind::Mesh], |to| to.default.violations());
    }
}

impl FaultInjectionConf {
    // The index stands after the name of the fault, as in the reference.
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        for (j, fault) in self.http.iter().flatten().enumerate() {
            if let Some(abort) = &fault.abort {
                if !(100..600).contains(&abort.http_status) {
                    violations.add(format!("http.abort[{j}].httpStatus"), "must be in inclusive range [100, 599]");
                } else if abort.http_status < 200 {
                    let message = "must be at least 200, because Envoy ends requests with a final status only";
                    violations.add(format!("http.abort[{j}].httpStatus"), message);
                }
                percentage(&mut violations, &format!("http.abort[{j}].percentage"), &abort.percentage);
            }
            if let Some(delay) = &fault.delay {
                not_negative(&mut violations, &format!("http.delay[{j}].value"), Some(delay.value));
                percentage(&mut violations, &format!("http.delay[{j}].percentage"), &delay.percentage);
            }
            if let Some(bandwidth) = &fault.response_bandwidth {
                if bandwidth.limit.is_empty() {
                    violations.add(format!("http.responseBandwidth[{j}].limit"), MUST_BE_DEFINED);
                } else if !is_bandwidth(&bandwidth.limit) {
                    violations.add(format!("http.responseBandwidth[{j}].limit"), "must be in kbps/Mbps/Gbps units");
                } else if bandwidth.kbps().is_none_or(|kbps| kbps == 0) {
                    let message = "must be a number above zero with one of the units kbps, Mbps and Gbps";
                    violations.add(format!("http.responseBandwidth[{j}].limit"), message);
                }
                percentage(&mut violations, &format!("http.responseBandwidth[{j}].percentage"), &bandwidth.percentage);
            }
        }
        violations
    }
}

/// Digits, at most one blank, and a unit; the reference wants neither digits nor a single prefix.
fn is_bandwidth(text: &str) -> bool {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let rest = rest.strip_prefix(char::is_whitespace).unwrap_or(rest);
    let prefixes = rest.strip_suffix("bps").unwrap_or_default();
    !prefixes.is_empty() && prefixes.bytes().all(|b| matches!(b, b'G' | b'M' | b'k'))
}

pub(crate) const CODEC: Codec = plain::<MeshFaultInjection>();
