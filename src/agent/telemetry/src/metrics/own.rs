//! The metrics of kuma-dp itself.

use std::collections::BTreeMap;

use anyhow::Result;
use metric_catalog::{MetricRegistry, MetricSource};

use super::conversion::add_labels;
use super::exposition::{self, Family};

/// The prefix of the exported names.
const PREFIX: &str = "kuma_dp_";

/// Holds what the parts of this process count.
#[derive(Clone, Debug)]
pub struct OwnMetrics(MetricRegistry);

impl OwnMetrics {
    /// Begins to count. What is made before is not counted.
    ///
    /// # Errors
    /// When it was begun already.
    pub fn install() -> Result<Self> {
        Ok(Self(MetricRegistry::install(MetricSource::Agent)?))
    }

    /// The current values, with the labels of the proxy.
    pub(super) fn families(&self, extra_labels: &BTreeMap<String, String>) -> Vec<Family> {
        let mut families = exposition::parse(&self.0.scrape().render(&[])).unwrap_or_default();
        for family in &mut families {
            family.name.insert_str(0, PREFIX);
            for sample in &mut family.samples {
                sample.name.insert_str(0, PREFIX);
                add_labels(sample, extra_labels);
            }
        }
        families
    }
}

#[cfg(test)]
impl OwnMetrics {
    /// Counts what this thread does, until the guard is dropped.
    pub(crate) fn for_this_thread() -> (Self, impl Drop) {
        let recorder: &'static _ = Box::leak(Box::new(MetricRegistry::new(MetricSource::Agent)));
        (Self(recorder.clone()), metrics::set_default_local_recorder(recorder))
    }
}
