//! The metrics of kuma-dp itself.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tokio_util::sync::CancellationToken;

use super::conversion::add_labels;
use super::exposition::{self, Family};
use crate::dns::FIRST_TABLE;

/// Bounds of the buckets of histograms, in seconds.
const BUCKETS: &[f64] = &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
const FIRST_TABLE_BUCKETS: &[f64] = &[0.1, 0.5, 1.0, 2.0, 5.0, 10.0, 30.0];

/// What the names begin with when they are told.
const PREFIX: &str = "kuma_dp_";

/// How often samples are added to their histograms.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Holds what the parts of this process count.
#[derive(Clone, Debug)]
pub(crate) struct OwnMetrics(PrometheusHandle);

impl OwnMetrics {
    /// Begins to count. What is made before is not counted.
    ///
    /// # Errors
    /// When it was begun already.
    pub(crate) fn install() -> Result<Self> {
        builder()?.install_recorder().map(Self).context("metrics were started twice")
    }

    /// Adds samples to their histograms until `stop`. They take memory until then.
    pub(crate) async fn run(self, stop: CancellationToken) -> Result<()> {
        let mut tick = tokio::time::interval(UPKEEP_INTERVAL);
        while stop.run_until_cancelled(tick.tick()).await.is_some() {
            self.0.run_upkeep();
        }
        Ok(())
    }

    /// What was counted, with the labels of the proxy.
    pub(super) fn families(&self, extra_labels: &BTreeMap<String, String>) -> Vec<Family> {
        let mut families = exposition::parse(&self.0.render()).unwrap_or_default();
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

fn builder() -> Result<PrometheusBuilder> {
    let first_table = Matcher::Full(FIRST_TABLE.to_owned());
    let builder = PrometheusBuilder::new().set_buckets(BUCKETS)?;
    Ok(builder.set_buckets_for_metric(first_table, FIRST_TABLE_BUCKETS)?)
}

#[cfg(test)]
impl OwnMetrics {
    /// Counts what this thread does, until the guard is dropped.
    pub(crate) fn of_this_thread() -> (Self, impl Drop) {
        let recorder: &'static _ = Box::leak(Box::new(builder().unwrap().build_recorder()));
        (Self(recorder.handle()), metrics::set_default_local_recorder(recorder))
    }

    /// What is told of it.
    pub(crate) fn text(&self) -> String {
        exposition::write(&self.families(&BTreeMap::from([("mesh".to_owned(), "default".to_owned())])))
    }
}
