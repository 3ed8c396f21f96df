//! Tells the operator which zones are not let in. A zone tries again and again, but each reason is logged once.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use server::limits::LogLimit;

use super::authentication::ZoneRefused;

/// At most this many reasons are remembered, because anybody can cause them. Further ones are logged each time, within [`LINES`].
const REASONS_MAX: usize = 256;
/// After this time a reason is logged again.
const REMINDER: Duration = Duration::from_secs(3600);

static LINES: LogLimit = LogLimit::for_refusals();

/// The reasons that were logged, and when.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<BTreeMap<String, Instant>>);

impl Refusals {
    /// Logs why a zone is not let in, unless that was done lately.
    pub(crate) fn log(&self, refused: &ZoneRefused) {
        let reason = refused.to_string();
        if self.is_news(&reason, Instant::now(), || LINES.allows()) {
            tracing::warn!(reason, "a zone is refused");
        }
    }

    /// A reason for which the log has no room is news again the next time.
    fn is_news(&self, reason: &str, now: Instant, has_room: impl Fn() -> bool) -> bool {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|_, at| now.duration_since(*at) < REMINDER);
        let is_news = !logged.contains_key(reason) && has_room();
        if is_news && logged.len() < REASONS_MAX {
            logged.insert(reason.to_owned(), now);
        }
        is_news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_is_logged_once_an_hour_and_many_are_not_remembered() {
        let refusals = Refusals::default();
        let now = Instant::now();
        let is_news = |reason: &str, at| refusals.is_news(reason, at, || true);
        assert!(!refusals.is_news("a", now, || false));
        assert!(is_news("a", now) && !is_news("a", now) && is_news("b", now));
        assert!(is_news("a", now + REMINDER));
        assert!((0..999).all(|reason| is_news(&reason.to_string(), now + REMINDER)));
        assert_eq!(refusals.0.lock().unwrap().len(), REASONS_MAX);
    }
}
