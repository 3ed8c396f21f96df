//! Tells whether this replica is busy with starting proxies. Work that can wait is then done in larger batches.
//!
//! Neither CPU time nor the queue for admission shows this. Other processes can have the CPU, and proxies wait for their
//! bootstraps and TLS handshakes before they reach that queue. Starts at other replicas count too: each replica applies them, and
//! updates its callers.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A replica is busy after `EVENTS_MIN` events of one type within `WINDOW`, of which the last is within `QUIET_TIME`.
const EVENTS_MIN: usize = 64;
const WINDOW: Duration = Duration::from_secs(10);
const QUIET_TIME: Duration = Duration::from_secs(2);

/// How fast proxies arrive. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct AdmissionRate {
    /// The streams that this replica has admitted. Those that only reconnect write nothing.
    pub(crate) admissions: RecentEvents,
    /// The proxies that have begun to serve, at any replica.
    pub(crate) starts: RecentEvents,
}

impl AdmissionRate {
    pub(crate) fn is_busy(&self) -> bool {
        self.admissions.are_frequent() || self.starts.are_frequent()
    }
}

/// The times of the last events of one type, newest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecentEvents(Arc<Mutex<VecDeque<Instant>>>);

impl RecentEvents {
    pub(crate) fn record(&self) {
        let mut times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        times.push_front(Instant::now());
        times.truncate(EVENTS_MIN);
    }

    fn are_frequent(&self) -> bool {
        let times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_within = |index: usize, limit| times.get(index).is_some_and(|at| at.elapsed() < limit);
        is_within(0, QUIET_TIME) && is_within(EVENTS_MIN - 1, WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_storm_makes_a_replica_busy_until_it_ends_and_a_deployment_does_not() {
        for (per_second, replicas, expected) in
            [(5, 1, false), (10, 1, true), (1000, 1, true), (5, 5, false), (10, 5, true)]
        {
            let rate = AdmissionRate::default();
            for proxy in 0..100 {
                tokio::time::advance(Duration::from_secs(1) / per_second).await;
                if proxy % replicas == 0 {
                    rate.admissions.record();
                }
                rate.starts.record();
            }
            assert_eq!(rate.is_busy(), expected, "{per_second} a second at {replicas} replicas");
            tokio::time::advance(QUIET_TIME).await;
            assert!(!rate.is_busy());
        }
    }
}
