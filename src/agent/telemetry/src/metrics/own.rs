//! The metrics of kuma-dp itself.

use anyhow::Result;
use metric_catalog::{MetricRegistry, MetricSource};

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

    /// The current values. `applications` are their names, and whether they have just answered.
    pub(super) fn families(&self, applications: &[(String, bool)]) -> Vec<Family> {
        let mut scrape = self.0.scrape();
        applications.iter().for_each(|(name, is_up)| scrape.sample("application_up", &[name], (*is_up).into()));
        let mut families = exposition::parse(&scrape.render(&[])).unwrap_or_default();
        for family in &mut families {
            family.name.insert_str(0, PREFIX);
            for sample in &mut family.samples {
                sample.name.insert_str(0, PREFIX);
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
