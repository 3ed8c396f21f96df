//! Validation of MeshRetry.

use super::{
    BackOff, GrpcRetry, HostPredicate, HostSelection, HttpRetry, MeshRetry, RateLimitedBackOff, RetryConf, TcpRetry,
};
use crate::envoy::size;
use crate::input::hint;
use crate::kinds::duration::GoDuration;
use crate::kinds::policy_parts;
use crate::kinds::registered::SpecType;
use crate::kinds::rules::{GREATER_THAN_0, MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, not_negative, positive};
use crate::kinds::target_ref;
use crate::schema::derive_schema;
use crate::violation::Violations;

const NOT_POSITIVE: &str = "must be defined and greater than zero";

/// Conditions of HTTP that stand for Envoy's or for a method.
const HTTP_RETRY_ON: &[&str] = &[
    "5xx",
    "GatewayError",
    "Reset",
    "Retriable4xx",
    "ConnectFailure",
    "EnvoyRatelimited",
    "RefusedStream",
    "Http3PostConnectFailure",
    "HttpMethodConnect",
    "HttpMethodDelete",
    "HttpMethodGet",
    "HttpMethodHead",
    "HttpMethodOptions",
    "HttpMethodPatch",
    "HttpMethodPost",
    "HttpMethodPut",
    "HttpMethodTrace",
];

/// Whether an item of `retryOn` is a condition or a registered status code.
fn is_http_retry_on(item: &str) -> bool {
    HTTP_RETRY_ON.contains(&item) || item.parse().is_ok_and(is_registered_status)
}

fn is_registered_status(status: u16) -> bool {
    matches!(
        status,
        100..=103 | 200..=208 | 226 | 300..=305 | 307 | 308 | 400..=418 | 421..=426 | 428 | 429 | 431 | 451 | 500..=508
            | 510 | 511
    )
}

impl SpecType for MeshRetry {
    derive_schema!(MeshRetry);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        size::check(violations, &self.to);
        policy_parts::check_to(violations, &self.to, target_ref::ALL_TO, |to| {
            // The reference has one segment too many here.
            let mut violations = Violations::new();
            violations.nest("conf", to.default.violations());
            violations
        });
    }
}

impl RetryConf {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.tcp.is_none() && self.http.is_none() && self.grpc.is_none() {
            violations.add("", "at least one of the 'tcp', 'http', 'grpc' must be specified");
        }
        match &self.tcp {
            Some(TcpRetry { max_connect_attempt: None }) => violations.add("tcp", MUST_NOT_BE_EMPTY),
            Some(TcpRetry { max_connect_attempt: Some(0) }) => violations.add("tcp.maxConnectAttempt", GREATER_THAN_0),
            None | Some(_) => {}
        }
        if let Some(http) = &self.http {
            violations.nest("http", http.violations());
        }
        if let Some(grpc) = &self.grpc {
            violations.nest("grpc", grpc.violations());
        }
        violations
    }
}

fn back_off_violations(back_off: Option<&BackOff>, rate_limited: Option<&RateLimitedBackOff>) -> Violations {
    let mut violations = Violations::new();
    if let Some(back_off) = back_off {
        /// The base when none is given.
        const BASE_INTERVAL: GoDuration = GoDuration::from_millis(25);
        if *back_off == BackOff::default() {
            violations.add("backOff", MUST_NOT_BE_EMPTY);
        }
        positive(&mut violations, "backOff.baseInterval", back_off.base_interval);
        let base = back_off.base_interval.unwrap_or(BASE_INTERVAL);
        if back_off.max_interval.is_some_and(|max| max < base) {
            violations.add("backOff.maxInterval", format!("must not be below baseInterval, which is {base}"));
        }
    }
    if let Some(rate_limited) = rate_limited {
        if rate_limited.max_interval.is_some_and(|interval| interval.nanos <= 0) {
            violations.add("rateLimitedBackOff.maxInterval", NOT_POSITIVE);
        }
        match &rate_limited.reset_headers {
            None => violations.add("rateLimitedBackOff.resetHeaders", MUST_BE_DEFINED),
            Some(headers) if headers.is_empty() => {
                violations.add("rateLimitedBackOff.resetHeaders", MUST_NOT_BE_EMPTY);
            }
            Some(headers) => {
                for (n, _) in headers.iter().enumerate().filter(|(_, header)| header.name.is_empty()) {
                    violations.add(format!("rateLimitedBackOff.resetHeaders[{n}].name"), MUST_BE_DEFINED);
                }
            }
        }
    }
    violations
}

impl HttpRetry {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        // The reference does not count hostSelectionMaxAttempts.
        if (Self { host_selection_max_attempts: None, ..self.clone() }) == Self::default() {
            violations.add("", MUST_NOT_BE_EMPTY);
        }
        violations.append(back_off_violations(self.back_off.as_ref(), self.rate_limited_back_off.as_ref()));
        not_negative(&mut violations, "perTryTimeout", self.per_try_timeout);
        for (field, headers) in [
            ("retriableResponseHeaders", &self.retriable_response_headers),
            ("retriableRequestHeaders", &self.retriable_request_headers),
        ] {
            for (n, header) in headers.iter().flatten().enumerate() {
                violations.nest(&format!("{field}[{n}]"), header.violations());
            }
        }
        for (n, item) in self.retry_on.iter().flatten().enumerate().filter(|(_, item)| !is_http_retry_on(item)) {
            let mut remedy = hint(item, None, HTTP_RETRY_ON.iter().copied());
            if remedy.is_empty() {
                remedy = format!(" (use a registered HTTP status, or one of {})", HTTP_RETRY_ON.join(", "));
            }
            violations.add(format!("retryOn[{n}]"), format!("unknown item '{item}'{remedy}"));
        }
        let mut priorities = 0;
        for (n, selection) in self.host_selection.iter().flatten().enumerate() {
            let path = format!("hostSelection[{n}]");
            if selection.predicate == HostPredicate::OmitPreviousPriorities {
                priorities += 1;
                if priorities > 1 {
                    violations.add(format!("{path}.predicate"), "OmitPreviousPriorities must only be specified once");
                }
            }
            violations.nest(&path, selection.violations());
        }
        violations
    }
}

impl HostSelection {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        match &self.predicate {
            HostPredicate::OmitPreviousHosts => {}
            HostPredicate::OmitHostsWithTags if self.tags.is_none() => violations.add("tags", MUST_BE_DEFINED),
            HostPredicate::OmitHostsWithTags => {}
            HostPredicate::OmitPreviousPriorities => {
                if self.update_frequency.is_some_and(|frequency| frequency <= 0) {
                    violations.add("updateFrequency", NOT_POSITIVE);
                }
            }
            HostPredicate::Unknown(text) => violations.add("predicate", format!("unknown predicate type '{text}'")),
        }
        violations
    }
}

impl GrpcRetry {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if *self == Self::default() {
            violations.add("", MUST_NOT_BE_EMPTY);
        }
        violations.append(back_off_violations(self.back_off.as_ref(), self.rate_limited_back_off.as_ref()));
        not_negative(&mut violations, "perTryTimeout", self.per_try_timeout);
        for (n, item) in self.retry_on.iter().flatten().enumerate().filter(|(_, item)| !item.is_known()) {
            violations.add(format!("retryOn[{n}]"), format!("unknown item '{item}'"));
        }
        violations
    }
}
