//! Growing pauses between attempts.

use std::time::Duration;

use tokio::time::Instant;

use crate::api::ApiError;

/// The first pause.
const SHORTEST: Duration = Duration::from_millis(200);
/// No pause is longer, but for what the API server asks for.
const LONGEST: Duration = Duration::from_secs(15);
/// An API server that has just restarted answers 401 and 403 until it has loaded accounts and roles. They count as transient
/// for this long after an outage.
const WARM_UP: Duration = Duration::from_secs(20);

/// Pauses that double with each failure in a row. They differ by chance, so that many clients do not come back at once.
#[derive(Clone, Debug, Default)]
pub struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Notes a failure, and gives the pause after it. `asked` is what the API server asks for.
    pub fn failed(&mut self, asked: Option<Duration>) -> Duration {
        let longest = SHORTEST.saturating_mul(1 << self.failures.min(10)).min(LONGEST);
        self.failures += 1;
        let pause = longest.mul_f64(rand::random_range(0.5..1.0));
        asked.map_or(pause, |asked| asked.min(LONGEST * 4) + pause)
    }

    /// Notes a success: the next pause is short again.
    pub fn succeeded(&mut self) {
        self.failures = 0;
    }
}

/// The attempts of one request.
pub(crate) struct Retries {
    began: Instant,
    limit: Duration,
    backoff: Backoff,
    last_transient: Option<Instant>,
}

impl Retries {
    pub(crate) fn new(limit: Duration) -> Self {
        Self { began: Instant::now(), limit, backoff: Backoff::default(), last_transient: None }
    }

    /// Waits until the next attempt is due. Returns the error if there is none.
    pub(crate) async fn pause_after(&mut self, error: ApiError) -> Result<(), ApiError> {
        let is_warming_up = self.last_transient.is_some_and(|at| at.elapsed() < WARM_UP)
            && error.status().is_some_and(|status| matches!(status.code, 401 | 403));
        let pause = self.backoff.failed(error.retry_after());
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
        let mut backoff = Backoff::default();
        let pauses: Vec<_> = (0..12).map(|_| backoff.failed(None)).collect();
        assert!(pauses[0] < SHORTEST && pauses[11] > LONGEST / 3 && pauses.iter().all(|pause| *pause < LONGEST));
        assert!(backoff.failed(Some(Duration::from_secs(30))) > Duration::from_secs(30));
        backoff.succeeded();
        assert!(backoff.failed(None) < SHORTEST);
    }
}
