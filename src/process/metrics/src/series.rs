//! The value of a metric for one set of labels. It has a fixed size, and is updated without a lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use metrics::{CounterFn, GaugeFn, HistogramFn};

use crate::MetricType;
use crate::definition::Merge;

#[derive(Debug)]
pub(crate) struct Series {
    /// The bits of an `f64`. Of a histogram, the sum.
    value: AtomicU64,
    /// Each upper bound, and the number of samples between it and the previous one.
    buckets: Box<[(f64, AtomicU64)]>,
}

impl Series {
    pub(crate) fn new(ty: MetricType) -> Self {
        Self {
            value: AtomicU64::new(0),
            buckets: ty.buckets().iter().map(|bound| (*bound, AtomicU64::new(0))).collect(),
        }
    }

    /// One series for several of the same metric.
    pub(crate) fn merge(ty: MetricType, parts: &[Arc<Self>], merge: Merge) -> Self {
        let combine: fn(f64, f64) -> f64 = match merge {
            Merge::Sum => |one, other| one + other,
            Merge::Min => f64::min,
            Merge::Max => f64::max,
        };
        let merged = Self::new(ty);
        merged.set(parts.iter().map(|part| part.value()).reduce(combine).unwrap_or_default());
        for part in parts {
            for ((_, total), (_, count)) in merged.buckets.iter().zip(&part.buckets) {
                total.fetch_add(count.load(Ordering::Relaxed), Ordering::Relaxed);
            }
        }
        merged
    }

    pub(crate) fn value(&self) -> f64 {
        f64::from_bits(self.value.load(Ordering::Relaxed))
    }

    /// Adds so many samples with one value to a histogram.
    pub(crate) fn add_samples(&self, value: f64, count: u64) {
        if let Some((_, total)) = self.buckets.iter().find(|(bound, _)| value <= *bound) {
            total.fetch_add(count, Ordering::Relaxed);
            GaugeFn::increment(self, value * count as f64);
        }
    }

    /// Each upper bound, and the number of samples up to it.
    pub(crate) fn cumulative_buckets(&self) -> impl Iterator<Item = (f64, u64)> {
        self.buckets.iter().scan(0, |total, (bound, count)| {
            *total += count.load(Ordering::Relaxed);
            Some((*bound, *total))
        })
    }
}

impl CounterFn for Series {
    fn increment(&self, value: u64) {
        GaugeFn::increment(self, value as f64);
    }

    fn absolute(&self, value: u64) {
        self.set(value as f64);
    }
}

impl GaugeFn for Series {
    fn increment(&self, value: f64) {
        GaugeFn::increment(&self.value, value);
    }

    fn decrement(&self, value: f64) {
        self.value.decrement(value);
    }

    fn set(&self, value: f64) {
        self.value.set(value);
    }
}

impl HistogramFn for Series {
    fn record(&self, value: f64) {
        self.add_samples(value, 1);
    }
}
