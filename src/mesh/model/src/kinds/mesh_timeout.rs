//! MeshTimeout: connection, idle and request timeouts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::duration::GoDuration;
use super::matches::Match;
use super::registered::{SpecType, plain};
use super::rules::{NOT_PER_CALLER, TO_OR_RULES, not_negative, positive};
use super::target_ref::{self, TargetRef};
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Sets the timeouts of connections, requests and streams.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshTimeout {
    /// The proxies that the policy applies to: kind `Mesh`, `Dataplane` or `MeshGateway`. Default: all proxies.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The configuration for outgoing traffic, by destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<TimeoutTo>,
    /// The configuration for incoming traffic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<TimeoutRule>,
}

/// Timeouts of calls to a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["targetRef"]))]
pub struct TimeoutTo {
    /// The destination of the calls. Each kind except `Mesh` needs `labels`. Only MeshTimeout, MeshRetry,
    /// MeshAccessLog and MeshLoadBalancingStrategy can target a `MeshHTTPRoute`.
    #[schemars(transform = super::target_ref::to_kinds)]
    pub target_ref: TargetRef,
    /// The timeouts. `0s` disables one.
    pub default: TimeoutConf,
}

/// Timeouts of calls that are taken.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TimeoutRule {
    /// The rule applies to calls that match any item. Default: all calls.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub matches: Vec<Match>,
    /// The timeouts. `0s` disables one.
    pub default: TimeoutConf,
}

/// Timeouts; zero switches one off, absent leaves it as it is.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TimeoutConf {
    /// The timeout for opening a TCP connection. If absent, 5 seconds, or 3 between zones.
    pub connection_timeout: Option<GoDuration>,
    /// Closes a connection that was idle for this long. The default policies disable it; without them it is 1 hour.
    pub idle_timeout: Option<GoDuration>,
    /// Timeouts for HTTP and gRPC.
    pub http: Option<HttpTimeouts>,
}

/// Timeouts of HTTP.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HttpTimeouts {
    /// The time from the end of a request to the end of its response, including retries. The default policies disable it;
    /// without them it is 15 seconds in `to`.
    pub request_timeout: Option<GoDuration>,
    /// Resets a request or stream without activity for this long. The default policies disable it; without them it is at least
    /// 30 minutes.
    pub stream_idle_timeout: Option<GoDuration>,
    /// The maximum lifetime of a request or stream. Default: no limit.
    pub max_stream_duration: Option<GoDuration>,
    /// A connection of this age gets no new requests, and is closed after its last one. If absent, 15 seconds in `to`.
    pub max_connection_duration: Option<GoDuration>,
    /// The timeout for receiving the headers of a request.
    pub request_headers_timeout: Option<GoDuration>,
}

impl SpecType for MeshTimeout {
    derive_schema!(MeshTimeout);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), !self.rules.is_empty());
        if !self.rules.is_empty() {
            target_ref::refuse_for_gateway(violations, self.target_ref.as_ref(), "spec.rules", "use spec.to");
        }
        match (self.to.is_empty(), self.rules.is_empty()) {
            (false, false) => violations.add("spec", "fields 'to' must be empty when 'rules' is defined"),
            (true, true) => violations.add("spec", TO_OR_RULES),
            (true, false) | (false, true) => {}
        }
        for (i, to) in self.to.iter().enumerate() {
            violations.nest(&format!("spec.to[{i}].targetRef"), to.target_ref.violations(target_ref::ALL_TO, false));
            violations.nest(&format!("spec.to[{i}].default"), to.default.violations());
        }
        for (i, rule) in self.rules.iter().enumerate() {
            for (k, one) in rule.matches.iter().enumerate() {
                violations.nest(&format!("spec.rules[{i}].matches[{k}]"), one.strict_violations());
            }
            let path = format!("spec.rules[{i}].default");
            violations.nest(&path, rule.default.violations());
            if rule.matches.iter().any(|one| one.spiffe_id.is_some()) {
                violations.nest(&path, rule.default.per_caller_violations());
            }
        }
    }
}

impl TimeoutConf {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.connection_timeout.is_none() && self.idle_timeout.is_none() && self.http.is_none() {
            violations.add("", "at least one timeout should be configured");
        }
        positive(&mut violations, "connectionTimeout", self.connection_timeout);
        not_negative(&mut violations, "idleTimeout", self.idle_timeout);
        if let Some(http) = &self.http {
            violations.nest("http", http.violations());
        }
        violations
    }

    /// Timeouts that hold for a connection cannot depend on who calls.
    fn per_caller_violations(&self) -> Violations {
        let mut violations = Violations::new();
        let http = self.http.as_ref();
        for (path, span) in [
            ("connectionTimeout", self.connection_timeout),
            ("idleTimeout", self.idle_timeout),
            ("http.requestHeadersTimeout", http.and_then(|http| http.request_headers_timeout)),
            ("http.maxStreamDuration", http.and_then(|http| http.max_stream_duration)),
            ("http.maxConnectionDuration", http.and_then(|http| http.max_connection_duration)),
        ] {
            if span.is_some() {
                violations.add(path, NOT_PER_CALLER);
            }
        }
        violations
    }
}

impl HttpTimeouts {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        // Kuma does not count requestHeadersTimeout, so its zones would refuse such a policy.
        let counted =
            [self.request_timeout, self.stream_idle_timeout, self.max_stream_duration, self.max_connection_duration];
        if counted.iter().all(Option::is_none) {
            let remedy = self
                .request_headers_timeout
                .map_or("", |_| " besides requestHeadersTimeout, such as `maxStreamDuration: 0s`");
            violations.add("", format!("at least one timeout in this section should be configured{remedy}"));
        }
        for (path, span) in [
            ("requestTimeout", self.request_timeout),
            ("streamIdleTimeout", self.stream_idle_timeout),
            ("maxStreamDuration", self.max_stream_duration),
            ("maxConnectionDuration", self.max_connection_duration),
            ("requestHeadersTimeout", self.request_headers_timeout),
        ] {
            not_negative(&mut violations, path, span);
        }
        violations
    }
}

pub(crate) const CODEC: Codec = plain::<MeshTimeout>();
