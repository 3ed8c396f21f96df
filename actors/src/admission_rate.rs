//! Tells whether this replica is busy with admitting proxies. Work that can wait is then done in larger batches.
//!
//! Neither CPU time nor the queue for admission shows this. Other processes can have the CPU, and proxies wait for their
//! bootstraps and TLS handshakes before they reach that queue.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A replica is busy if it has admitted `ADMISSIONS_MIN` proxies within `WINDOW`, and the last one within `QUIET_TIME`.
const ADMISSIONS_MIN: usize = 64;
const WINDOW: Duration = Duration::from_secs(10);
const QUIET_TIME: Duration = Duration::from_secs(2);

/// The times of the last admissions, newest first. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct AdmissionRate(Arc<Mutex<VecDeque<Instant>>>);

impl AdmissionRate {
    pub(crate) fn record(&self) {
        let mut times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        times.push_front(Instant::now());
        times.truncate(ADMISSIONS_MIN);
    }

    pub(crate) fn is_busy(&self) -> bool {
        let times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_within = |index: usize, limit| times.get(index).is_some_and(|at| at.elapsed() < limit);
        is_within(0, QUIET_TIME) && is_within(ADMISSIONS_MIN - 1, WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_storm_makes_a_replica_busy_until_it_ends_and_a_deployment_does_not() {
        for (per_second, expected) in [(5, false), (10, true), (1000, true)] {
            let rate = AdmissionRate::default();
            for _ in 0..100 {
                tokio::time::advance(Duration::from_secs(1) / per_second).await;
                rate.record();
            }
            assert_eq!(rate.is_busy(), expected, "{per_second} a second");
            tokio::time::advance(QUIET_TIME).await;
            assert!(!rate.is_busy());
        }
    }
}
