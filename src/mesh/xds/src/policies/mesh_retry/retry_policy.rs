//! Converts a conf into Envoy's retry policy.

use std::time::Duration;

use model::kinds::mesh_retry::{
    BackOff, GrpcRetry, GrpcRetryOn, HostPredicate, HostSelection, HttpRetry, RateLimitedBackOff, ResetFormat,
};

use crate::envoy::core::Metadata;
use crate::envoy::matcher::{RegexMatcher, string_matcher::MatchPattern};
use crate::envoy::route::header_matcher::HeaderMatchSpecifier;
use crate::envoy::route::retry_policy::{
    RateLimitedRetryBackOff, ResetHeader, ResetHeaderFormat, RetryBackOff, RetryHostPredicate, RetryPriority,
    retry_host_predicate, retry_priority,
};
use crate::envoy::route::{HeaderMatcher, RetryPolicy};
use crate::envoy::{UInt32Value, duration, pack, string_struct};
use crate::policies::mesh_http_route::matches::{header, header_matcher, string};
use envoy_types::pb::envoy::extensions::retry::host::omit_host_metadata::v3::OmitHostMetadataConfig;
use envoy_types::pb::envoy::extensions::retry::host::previous_hosts::v3::PreviousHostsPredicate;
use envoy_types::pb::envoy::extensions::retry::priority::previous_priorities::v3::PreviousPrioritiesConfig;

const HTTP_RETRY_ON: &str = "gateway-error,connect-failure,refused-stream";
/// Conditions under which the workload has received nothing of the request. It is then safe to send any request
/// again.
pub(crate) const NOTHING_SENT: &str = "connect-failure,refused-stream";
/// Methods whose requests may be repeated although the server has received them (RFC 9110, section 9.2.2).
const IDEMPOTENT_METHODS: &str = "GET|HEAD|OPTIONS|PUT|DELETE";
/// Without `retryOn`, responses are retried too. That is only for methods that change nothing.
const SAFE_METHODS: &str = "GET|HEAD|OPTIONS";
/// The condition without which Envoy ignores `retriable_headers`.
pub(crate) const RETRIABLE_HEADERS: &str = "retriable-headers";
/// The connection broke before the request was written to it.
pub(crate) const RESET_BEFORE_REQUEST: &str = "reset-before-request";
/// Envoy refuses a back-off without a base.
const BASE_INTERVAL: Duration = Duration::from_millis(25);
/// Default number of attempts after which Envoy recalculates priorities.
const UPDATE_FREQUENCY: i32 = 2;
/// Without a MeshRetry, a call fails after this many failed connects.
pub(crate) const CONNECT_ATTEMPTS: u32 = 5;

/// The policy without a conf. No workload gets a request twice.
pub(crate) fn for_unsent_requests() -> RetryPolicy {
    let num_retries = Some(UInt32Value { value: CONNECT_ATTEMPTS - 1 });
    RetryPolicy { retry_on: NOTHING_SENT.to_owned(), num_retries, ..Default::default() }
}

/// The policy for HTTP; `None` when retries are disabled.
pub(super) fn http(conf: &HttpRetry) -> Option<RetryPolicy> {
    let mut policy = base(conf.num_retries, conf.back_off.as_ref(), conf.rate_limited_back_off.as_ref())?;
    policy.per_try_timeout = conf.per_try_timeout.map(|timeout| duration(timeout.to_std()));
    let mut conditions = Vec::new();
    for item in conf.retry_on.iter().flatten() {
        match condition(item) {
            Some(Condition::Named(name)) => conditions.push(name),
            Some(Condition::Method(method)) => policy.retriable_request_headers.push(method),
            Some(Condition::Status(status)) => policy.retriable_status_codes.push(status),
            None => {}
        }
    }
    policy.retry_on = if conditions.is_empty() { HTTP_RETRY_ON.to_owned() } else { conditions.join(",") };
    if !policy.retriable_status_codes.is_empty() {
        add_condition(&mut policy, "retriable-status-codes");
    }
    policy.retriable_request_headers.extend(conf.retriable_request_headers.iter().flatten().filter_map(header_matcher));
    policy.retriable_headers = conf.retriable_response_headers.iter().flatten().filter_map(header_matcher).collect();
    if !policy.retriable_headers.is_empty() {
        add_condition(&mut policy, RETRIABLE_HEADERS);
    }
    conf.host_selection.iter().flatten().for_each(|selection| select_hosts(&mut policy, selection));
    policy.host_selection_retry_max_attempts = conf.host_selection_max_attempts.unwrap_or_default();
    Some(policy)
}

/// The policy for requests that must not be repeated after they were sent, with the matcher that selects them; `None` if one
/// policy applies to all requests, because the conf selects requests itself or has no condition that depends on the method.
pub(super) fn http_unsafe_methods(conf: &HttpRetry) -> Option<(HeaderMatcher, RetryPolicy)> {
    let mut policy = http(conf).filter(|policy| policy.retriable_request_headers.is_empty())?;
    let repeatable = if conf.retry_on.iter().flatten().next().is_none() {
        (policy.retry_on, policy.retriable_headers) = (NOTHING_SENT.to_owned(), Vec::new());
        SAFE_METHODS
    } else if has_condition(&policy, "reset") {
        let conditions = policy.retry_on.split(',').map(|it| if it == "reset" { RESET_BEFORE_REQUEST } else { it });
        policy.retry_on = conditions.collect::<Vec<_>>().join(",");
        IDEMPOTENT_METHODS
    } else {
        return None;
    };
    let methods = RegexMatcher { regex: repeatable.to_owned(), ..Default::default() };
    let mut method = header(":method", HeaderMatchSpecifier::StringMatch(string(MatchPattern::SafeRegex(methods))));
    method.invert_match = true;
    Some((method, policy))
}

pub(crate) fn has_condition(policy: &RetryPolicy, condition: &str) -> bool {
    policy.retry_on.split(',').any(|own| own == condition)
}

/// Whether it retries every 503, and so each failure of a proxy.
pub(crate) fn retries_all_failures(policy: &RetryPolicy) -> bool {
    has_condition(policy, "5xx") || has_condition(policy, "gateway-error")
}

pub(crate) fn add_condition(policy: &mut RetryPolicy, condition: &str) {
    if !has_condition(policy, condition) {
        policy.retry_on = format!("{},{condition}", policy.retry_on);
    }
}

/// The policy for gRPC; `None` when retries are disabled. It is unknown whether a call changes something, so by
/// default it is repeated only if the workload has received nothing of it.
pub(super) fn grpc(conf: &GrpcRetry) -> Option<RetryPolicy> {
    let mut policy = base(conf.num_retries, conf.back_off.as_ref(), conf.rate_limited_back_off.as_ref())?;
    policy.per_try_timeout = conf.per_try_timeout.map(|timeout| duration(timeout.to_std()));
    let conditions: Vec<_> = conf.retry_on.iter().flatten().filter_map(grpc_condition).collect();
    policy.retry_on = if conditions.is_empty() { NOTHING_SENT.to_owned() } else { conditions.join(",") };
    Some(policy)
}

fn base(
    num_retries: Option<u32>,
    back_off: Option<&BackOff>,
    rate_limited: Option<&RateLimitedBackOff>,
) -> Option<RetryPolicy> {
    if num_retries == Some(0) {
        return None;
    }
    Some(RetryPolicy {
        num_retries: num_retries.map(|value| UInt32Value { value }),
        retry_back_off: back_off.map(|back_off| {
            let base = back_off.base_interval.map_or(BASE_INTERVAL, |base| base.to_std());
            // Both may come from different policies. Envoy refuses a maximum below the base.
            let max = back_off.max_interval.map(|max| duration(max.to_std().max(base)));
            RetryBackOff { base_interval: Some(duration(base)), max_interval: max }
        }),
        rate_limited_retry_back_off: rate_limited.map(|back_off| RateLimitedRetryBackOff {
            reset_headers: back_off
                .reset_headers
                .iter()
                .flatten()
                .filter_map(|header| {
                    let format = match header.format {
                        ResetFormat::Seconds => ResetHeaderFormat::Seconds,
                        ResetFormat::UnixTimestamp => ResetHeaderFormat::UnixTimestamp,
                        ResetFormat::Unknown(_) => return None,
                    };
                    Some(ResetHeader { name: header.name.clone(), format: format.into() })
                })
                .collect(),
            max_interval: back_off.max_interval.map(|max| duration(max.to_std())),
        }),
        ..Default::default()
    })
}

/// An item of `retryOn` in Envoy's terms.
enum Condition {
    Named(&'static str),
    Method(HeaderMatcher),
    Status(u32),
}

fn condition(item: &str) -> Option<Condition> {
    let name = match item {
        "5xx" => "5xx",
        "GatewayError" => "gateway-error",
        "Reset" => "reset",
        "Retriable4xx" => "retriable-4xx",
        "ConnectFailure" => "connect-failure",
        "EnvoyRatelimited" => "envoy-ratelimited",
        "RefusedStream" => "refused-stream",
        "Http3PostConnectFailure" => "http3-post-connect-failure",
        other => {
            if let Some(method) = other.strip_prefix("HttpMethod") {
                let exact = string(MatchPattern::Exact(method.to_ascii_uppercase()));
                return Some(Condition::Method(header(":method", HeaderMatchSpecifier::StringMatch(exact))));
            }
            return other.parse().ok().filter(|status| (100..600).contains(status)).map(Condition::Status);
        }
    };
    Some(Condition::Named(name))
}

/// Envoy spells it "cancelled", and would ignore "canceled".
fn grpc_condition(item: &GrpcRetryOn) -> Option<&'static str> {
    match item {
        GrpcRetryOn::Canceled => Some("cancelled"),
        GrpcRetryOn::DeadlineExceeded => Some("deadline-exceeded"),
        GrpcRetryOn::Internal => Some("internal"),
        GrpcRetryOn::ResourceExhausted => Some("resource-exhausted"),
        GrpcRetryOn::Unavailable => Some("unavailable"),
        GrpcRetryOn::Unknown(_) => None,
    }
}

pub(crate) fn select_hosts(policy: &mut RetryPolicy, selection: &HostSelection) {
    let predicate = |name: &str, config| RetryHostPredicate {
        name: name.to_owned(),
        config_type: Some(retry_host_predicate::ConfigType::TypedConfig(config)),
    };
    match &selection.predicate {
        HostPredicate::OmitPreviousHosts => policy
            .retry_host_predicate
            .push(predicate("envoy.retry_host_predicates.previous_hosts", pack(&PreviousHostsPredicate {}))),
        HostPredicate::OmitHostsWithTags => {
            let tags = selection.tags.iter().flatten().filter(|(key, _)| key.as_str() != "kuma.io/service");
            let fields = string_struct(tags.map(|(key, value)| (key.as_str(), value.as_str())));
            let metadata = Metadata { filter_metadata: [("envoy.lb".to_owned(), fields)].into(), ..Default::default() };
            let config = OmitHostMetadataConfig { metadata_match: Some(metadata) };
            policy
                .retry_host_predicate
                .push(predicate("envoy.retry_host_predicates.omit_host_metadata", pack(&config)));
        }
        HostPredicate::OmitPreviousPriorities => {
            let config =
                PreviousPrioritiesConfig { update_frequency: selection.update_frequency.unwrap_or(UPDATE_FREQUENCY) };
            policy.retry_priority = Some(RetryPriority {
                name: "envoy.retry_priorities.previous_priorities".to_owned(),
                config_type: Some(retry_priority::ConfigType::TypedConfig(pack(&config))),
            });
        }
        HostPredicate::Unknown(_) => {}
    }
}
