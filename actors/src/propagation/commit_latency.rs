//! How long recent changes took to reach proxies.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Number of recent changes that are remembered.
const REMEMBERED: usize = 1024;

/// Percentiles of the time that recent changes took to reach a proxy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PropagationLatency {
    /// Number of measured changes.
    pub count: usize,
    /// Median.
    pub p50: Duration,
    /// 99th percentile.
    pub p99: Duration,
}

/// A sliding window over recent changes.
#[derive(Debug, Default)]
pub(crate) struct CommitLatency {
    took: Mutex<VecDeque<Duration>>,
}

impl CommitLatency {
    /// Records the time from commit to ACK.
    pub(crate) fn record(&self, took: Duration) {
        let mut all = self.took.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() == REMEMBERED {
            all.pop_front();
        }
        all.push_back(took);
    }

    pub(crate) fn percentiles(&self) -> PropagationLatency {
        let mut sorted: Vec<_> = self.took.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect();
        sorted.sort_unstable();
        let count = sorted.len();
        let at = |percent: usize| sorted.get((count * percent / 100).min(count.saturating_sub(1))).copied();
        PropagationLatency { count, p50: at(50).unwrap_or_default(), p99: at(99).unwrap_or_default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_of_the_latest() {
        let latency = CommitLatency::default();
        assert_eq!(latency.percentiles(), PropagationLatency::default());
        (1..=2000).map(Duration::from_millis).for_each(|took| latency.record(took));
        let found = latency.percentiles();
        assert_eq!((found.count, found.p50.as_millis(), found.p99.as_millis()), (1024, 1489, 1990));
    }
}
