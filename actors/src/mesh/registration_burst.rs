//! First configurations wait while many proxies of their mesh register.
//!
//! Each registration adds an endpoint for all callers. A proxy that is served in the middle of a burst gets the same services again and
//! again, and that work slows down the remaining registrations. Proxies that have a configuration never wait.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// A burst is so many registrations within [`WINDOW`].
const BURST_LEN: usize = 16;
const WINDOW: Duration = Duration::from_millis(500);
/// How long a proxy waits at most.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The times of the newest registrations in a mesh.
#[derive(Debug, Default)]
pub(crate) struct RegistrationBurst(Mutex<VecDeque<Instant>>);

impl RegistrationBurst {
    /// Counts a Dataplane that a proxy has written.
    pub(crate) fn count(&self) {
        let mut times = self.times();
        if times.len() == BURST_LEN {
            times.pop_front();
        }
        times.push_back(Instant::now());
    }

    pub(crate) fn is_active(&self) -> bool {
        self.end().is_some_and(|end| end > Instant::now())
    }

    /// Waits until there is no burst, at most for [`WAIT_MAX`].
    pub(crate) async fn ended(&self) {
        let deadline = Instant::now() + WAIT_MAX;
        while let Some(end) = self.end().map(|end| end.min(deadline)).filter(|end| *end > Instant::now()) {
            sleep_until(end).await;
        }
    }

    /// When the burst ends, unless more proxies register.
    fn end(&self) -> Option<Instant> {
        let times = self.times();
        times.front().filter(|_| times.len() == BURST_LEN).map(|oldest| *oldest + WINDOW)
    }

    fn times(&self) -> MutexGuard<'_, VecDeque<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_proxy_waits_only_during_a_burst_and_not_for_long() {
        let ms = Duration::from_millis;
        for (case, earlier, later, pause, expected) in [
            ("a few at once", BURST_LEN - 1, 0, ms(0), ms(0)),
            ("a short burst", 100, 0, ms(0), WINDOW),
            ("a longer one", 100, 100, ms(5), ms(5) * 85 + WINDOW),
            ("an endless one", 100, 10_000, ms(5), WAIT_MAX),
            ("a burst, and then a low rate", 100, 10_000, ms(40), WINDOW),
        ] {
            let (burst, started) = (RegistrationBurst::default(), Instant::now());
            (0..earlier).for_each(|_| burst.count());
            let registrations = async {
                for _ in 0..later {
                    tokio::time::sleep(pause).await;
                    burst.count();
                }
            };
            let wait = async {
                burst.ended().await;
                started.elapsed()
            };
            assert_eq!(tokio::join!(wait, registrations).0, expected, "{case}");
        }
    }
}
