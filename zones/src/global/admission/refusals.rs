//! Logs why zones are rejected. A rejected zone keeps retrying, so each reason is logged only once an hour.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use server::limits::LogLimit;
use tokio::time::Instant;

use super::error::ZoneRefused;

/// The maximum number of remembered rejection reasons. The limit is needed because anonymous clients can cause rejections.
/// Reasons that do not fit are logged every time they occur, subject to the rate limit [`LINES`].
const REASONS_MAX: usize = 256;
/// After this time a reason is logged again.
const REMINDER: Duration = Duration::from_secs(3600);

static LINES: LogLimit = LogLimit::for_refusals();

/// The reasons that were logged, and when.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<BTreeMap<String, Instant>>);

impl Refusals {
    /// Logs why a zone is rejected, unless the same reason was logged recently.
    pub(crate) fn log(&self, refused: &ZoneRefused) {
        let reason = refused.to_string();
        if self.should_log(&reason, Instant::now(), || LINES.allows()) {
            tracing::warn!(reason, "rejected a connection from a zone");
        }
    }

    /// Whether a rejection reason should be logged now. If the rate limit suppresses a reason, the reason is not remembered, so
    /// that a later occurrence can be logged.
    fn should_log(&self, reason: &str, now: Instant, has_room: impl Fn() -> bool) -> bool {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|_, at| now.duration_since(*at) < REMINDER);
        let should_log = !logged.contains_key(reason) && has_room();
        if should_log && logged.len() < REASONS_MAX {
            logged.insert(reason.to_owned(), now);
        }
        should_log
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_is_logged_once_an_hour_and_many_are_not_remembered() {
        let refusals = Refusals::default();
        let now = Instant::now();
        let should_log = |reason: &str, at| refusals.should_log(reason, at, || true);
        assert!(!refusals.should_log("a", now, || false));
        assert!(should_log("a", now) && !should_log("a", now) && should_log("b", now));
        assert!(should_log("a", now + REMINDER));
        assert!((0..999).all(|reason| should_log(&reason.to_string(), now + REMINDER)));
        assert_eq!(refusals.0.lock().unwrap().len(), REASONS_MAX);
    }
}
