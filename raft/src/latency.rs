//! Tracks the latency percentiles of one type of operation, for the replica's status and metrics.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

const SAMPLES_MAX: usize = 1024;

/// A sliding window of the latest latency samples. Clones share the window.
#[derive(Clone, Debug)]
pub(crate) struct Latency {
    metric: &'static str,
    samples: Arc<Mutex<VecDeque<Duration>>>,
}

/// Percentiles of the latest samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Percentiles {
    /// The median.
    pub p50: Duration,
    /// The 99th percentile.
    pub p99: Duration,
}

impl Latency {
    /// Creates an empty window. Samples are also recorded in the histogram `metric`, in seconds.
    pub(crate) fn new(metric: &'static str) -> Self {
        Self { metric, samples: Arc::default() }
    }

    pub(crate) fn record(&self, sample: Duration) {
        metrics::histogram!(self.metric).record(sample.as_secs_f64());
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    /// Returns the current percentiles, which are zero if there are no samples.
    pub(crate) fn percentiles(&self) -> Percentiles {
        let mut sorted: Vec<_> = self.samples.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect();
        sorted.sort_unstable();
        let at = |percent: usize| sorted.get((sorted.len() * percent / 100).min(sorted.len().saturating_sub(1)));
        Percentiles { p50: at(50).copied().unwrap_or_default(), p99: at(99).copied().unwrap_or_default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_of_the_latest_samples() {
        let latency = Latency::new("test");
        assert_eq!(latency.percentiles(), Percentiles::default());
        for ms in 1..=2048 {
            latency.record(Duration::from_millis(ms));
        }
        let found = latency.percentiles();
        assert_eq!((found.p50.as_millis(), found.p99.as_millis()), (1537, 2038));
    }
}
