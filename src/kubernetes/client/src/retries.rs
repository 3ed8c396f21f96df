//! When a request to the API server is repeated.

use std::time::Duration;

use background::Backoff;
use tokio::time::Instant;

use crate::error::ApiError;

/// The first pause.
const SHORTEST: Duration = Duration::from_millis(200);
/// The longest pause, unless the API server asks for more.
const LONGEST: Duration = Duration::from_secs(15);
/// An API server that has just restarted answers 401 and 403 until it has loaded accounts and roles. They count as transient
/// for this long after an outage.
const WARM_UP: Duration = Duration::from_secs(20);

/// The pauses between failed requests to the API server.
pub const API_BACKOFF: Backoff = Backoff::new(SHORTEST, LONGEST).with_jitter(0.5, 1.0);

/// The attempts of one request.
pub(crate) struct Retries {
    began: Instant,
    limit: Duration,
    backoff: Backoff,
    last_transient: Option<Instant>,
}

impl Retries {
    pub(crate) fn new(limit: Duration) -> Self {
        Self { began: Instant::now(), limit, backoff: API_BACKOFF, last_transient: None }
    }

    /// Waits until the next attempt is due. Returns the error if there is none.
    pub(crate) async fn pause_after(&mut self, error: ApiError) -> Result<(), ApiError> {
        let is_warming_up = self.last_transient.is_some_and(|at| at.elapsed() < WARM_UP)
            && error.status().is_some_and(|status| matches!(status.code, 401 | 403));
        let pause = self.backoff.next_pause_after(error.retry_after());
        if !(error.is_transient() || is_warming_up) || self.began.elapsed() + pause > self.limit {
            return Err(error);
        }
        if error.is_transient() {
            self.last_transient = Some(Instant::now());
        }
        tokio::time::sleep(pause).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_a_limit_and_respect_the_server() {
        let mut backoff = API_BACKOFF;
        let pauses: Vec<_> = (0..12).map(|_| backoff.next_pause()).collect();
        assert!(pauses[0] < SHORTEST && pauses[11] > LONGEST / 3 && pauses.iter().all(|pause| *pause < LONGEST));
        assert!(backoff.next_pause_after(Some(Duration::from_secs(30))) > Duration::from_secs(30));
        backoff.reset();
        assert!(backoff.next_pause() < SHORTEST);
    }
}
