//! Rates of calls, and their problems, as text.

use api_types::checks::CheckSeverity;
use api_types::{ProblemDetail, StatusClass, TrafficProblem, TrafficRates};
use jiff::Timestamp;

use super::{ago, clean, date};

/// Calls per second. A rate that is not zero never reads as zero.
pub(crate) fn format_rate(rate: f64) -> String {
    match rate {
        ..=0.0 | 100.0.. => format!("{rate:.0}"),
        ..0.1 => "<0.1".to_owned(),
        _ => format!("{rate:.1}"),
    }
}

/// Such as `950B` or `1.2MB`.
pub(crate) fn format_bytes(bytes: f64) -> String {
    match bytes {
        ..1e3 => format!("{bytes:.0}B"),
        ..1e6 => format!("{:.1}kB", bytes / 1e3),
        _ => format!("{:.1}MB", bytes / 1e6),
    }
}

/// Rounded down, so that only calls without a failure have 100%.
pub(crate) fn format_success(traffic: &TrafficRates) -> String {
    traffic.success_percent.map_or_else(|| "-".to_owned(), |percent| format!("{}%", (percent * 10.0).floor() / 10.0))
}

pub(crate) fn format_latency(millis: u32) -> String {
    match millis {
        0 => "<1ms".to_owned(),
        1..1000 => format!("{millis}ms"),
        1000.. => format!("{}.{}s", millis / 1000, millis % 1000 / 100),
    }
}

/// The two most frequent causes, the most frequent client error, and what has not failed a call yet.
pub(crate) fn format_causes(traffic: &TrafficRates) -> String {
    let mut causes = Vec::from_iter(traffic.causes.iter().take(2).map(|cause| cause.label.clone()));
    causes.extend(
        (causes.is_empty() && traffic.failed_connects > 0.0).then(|| "connects fail and are retried".to_owned()),
    );
    let client_error = traffic.statuses.iter().find(|status| status.class == StatusClass::ClientError);
    causes.extend(client_error.map(|it| format!("status {}", it.status)));
    causes.extend((traffic.stalled >= 0.5).then(|| format!("{:.0} stalled", traffic.stalled)));
    causes.extend((traffic.waiting >= 0.5).then(|| format!("{:.0} waiting", traffic.waiting)));
    causes.join(", ")
}

/// The lines below the message of a problem.
pub(crate) fn format_details(since: Option<Timestamp>, details: &[ProblemDetail], now: Timestamp) -> Vec<String> {
    let since = since.map(|time| format!("Since: {} ({} ago)", date(since), ago(Some(time.min(now)), now)));
    since.into_iter().chain(details.iter().map(|it| clean(&it.to_string()))).map(|line| format!("  {line}")).collect()
}

/// The lines of a problem, with its remedy.
pub(crate) fn format_problem(problem: &TrafficProblem, now: Timestamp) -> Vec<String> {
    let severity = if problem.severity == CheckSeverity::Error { "Error" } else { "Warning" };
    let [first, last] = [format!("{severity}: {}", problem.message), format!("  Remedy: {}", problem.remedy)]
        .map(|it| vec![clean(&it)]);
    [first, format_details(Some(problem.since), &problem.details, now), last].concat()
}
