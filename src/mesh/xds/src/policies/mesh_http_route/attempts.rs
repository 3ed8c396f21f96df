//! The timeouts and retries of a rule. MeshTimeout and MeshRetry run later, and keep them.

use std::time::Duration;

use model::kinds::duration::GoDuration;
use model::kinds::mesh_http_route::{HttpRouteRuleConf, RouteRetry};

use crate::envoy::route::retry_policy::RetryBackOff;
use crate::envoy::route::{RetryPolicy, RouteAction};
use crate::envoy::{UInt32Value, duration};

const RETRY_ON: &str = "connect-failure,refused-stream,reset,retriable-status-codes";
/// Envoy's default.
const BACKOFF: Duration = Duration::from_millis(25);
/// Envoy's longest delay before a retry, as a multiple of the base.
const BACKOFF_GROWTH: u32 = 10;

/// Sets what the rule specifies. Only a route with a timeout of its own gets an idle timeout here.
pub(super) fn apply(conf: &HttpRouteRuleConf, action: &mut RouteAction) {
    action.retry_policy = conf.retry.as_ref().map(|retry| RetryPolicy {
        retry_on: RETRY_ON.to_owned(),
        retriable_status_codes: retry.codes.clone(),
        num_retries: Some(UInt32Value { value: retries(retry) }),
        retry_back_off: Some(RetryBackOff { base_interval: Some(duration(backoff(retry))), max_interval: None }),
        ..Default::default()
    });
    let Some(timeouts) = &conf.timeouts else { return };
    let attempt = timeouts.backend_request.map(GoDuration::to_std);
    if let Some(attempt) = attempt {
        action.retry_policy.get_or_insert_default().per_try_timeout = Some(duration(attempt));
    }
    // The default timeout of requests must not end an attempt that may take longer.
    let all_attempts = attempt.map(|attempt| total(attempt, conf.retry.as_ref()));
    if let Some(request) = timeouts.request.map(GoDuration::to_std).or(all_attempts) {
        action.timeout = Some(duration(request));
        action.idle_timeout = action.timeout;
    }
}

/// The timeout that [`apply`] has set, until MeshTimeout edits the route.
pub(in crate::policies) fn rule_timeout(action: &RouteAction) -> Option<GoDuration> {
    let timeout = action.idle_timeout.and(action.timeout)?;
    Some(Duration::new(timeout.seconds.unsigned_abs(), timeout.nanos.unsigned_abs()).into())
}

/// The longest time for all attempts and the delays between them; zero means unlimited.
fn total(attempt: Duration, retry: Option<&RouteRetry>) -> Duration {
    let Some(retry) = retry.filter(|_| !attempt.is_zero()) else { return attempt };
    (attempt + backoff(retry) * BACKOFF_GROWTH).saturating_mul(retries(retry)).saturating_add(attempt)
}

fn retries(retry: &RouteRetry) -> u32 {
    retry.attempts.unwrap_or(1)
}

/// Envoy refuses zero.
fn backoff(retry: &RouteRetry) -> Duration {
    retry.backoff.map_or(BACKOFF, GoDuration::to_std).max(Duration::from_millis(1))
}
