//! Pauses that grow while something does not succeed.

use std::time::Duration;

use tokio::time::Instant;

/// The pause between two looks for something that has no event, and is expected soon after `since`. It adds at most a sixteenth
/// to a longer wait.
pub fn scale_pause(since: Instant, max: Duration) -> Duration {
    const PAUSE_MIN: Duration = Duration::from_millis(10);
    (since.elapsed() / 16).max(PAUSE_MIN).min(max)
}

/// Pauses that double with each failure in a row.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    next: Duration,
    /// The bounds of the random factor of each pause.
    jitter: (f64, f64),
}

impl Backoff {
    /// Starts with the pause `first`, and doubles it up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, next: first, jitter: (1.0, 1.0) }
    }

    /// Multiplies each pause by a random factor from `low` to `high`, so that many clients do not retry at once.
    #[must_use]
    pub const fn with_jitter(self, low: f64, high: f64) -> Self {
        Self { jitter: (low, high), ..self }
    }

    /// Counts a failure, and returns the pause before the next attempt.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.next;
        let (low, high) = self.jitter;
        self.next = pause.saturating_mul(2).min(self.max);
        if low < high { pause.mul_f64(rand::random_range(low..high)) } else { pause.mul_f64(low) }
    }

    /// Like [`Self::next_pause`], plus the time that the server has asked for. That is limited to four times `max`.
    pub fn next_pause_after(&mut self, retry_after: Option<Duration>) -> Duration {
        retry_after.unwrap_or_default().min(self.max.saturating_mul(4)) + self.next_pause()
    }

    /// Starts again with the first pause, after a success.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_maximum() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!([(); 5].map(|()| backoff.next_pause().as_secs()), [1, 2, 4, 5, 5]);
        assert_eq!(backoff.next_pause_after(Some(Duration::MAX)).as_secs(), 25);
        backoff.reset();
        assert_eq!(backoff.next_pause().as_secs(), 1);
    }
}
