//! Counts the writes that an event causes, also those that replicas delay.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::Instant;

use crate::target::Target;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Releases that write heartbeats are never quiet for long, so the wait ends after this many times the quiet time.
const QUIET_TIMES_MAX: u32 = 3;

/// The writes of the control plane by process and kind, from its metrics.
#[derive(Debug, Default)]
pub(crate) struct WriteCounts(BTreeMap<(u32, String), f64>);

impl WriteCounts {
    /// A scrape costs CPU time, so call this outside a measurement.
    pub(crate) async fn read(target: &Target) -> Result<Self> {
        let mut counts = BTreeMap::new();
        for (place, replica) in target.running() {
            for sample in replica.scrape().await?.lines().filter(|line| line.starts_with("store_writes_total")) {
                let kind = sample.split_once("resource_type=\"").and_then(|(_, rest)| rest.split('"').next());
                let (kind, count) = kind.zip(sample.rsplit(' ').next()).context("a sample is malformed")?;
                counts.insert((target.pid(place)?, kind.to_owned()), count.parse()?);
            }
        }
        Ok(Self(counts))
    }

    /// The writes since `before`. Those of a process that has ended meanwhile are missing. Logs them by kind.
    pub(crate) fn count_since(&self, before: &Self) -> f64 {
        let mut by_kind = BTreeMap::<_, f64>::new();
        for (series @ (_, kind), count) in &self.0 {
            *by_kind.entry(kind).or_default() += count - before.0.get(series).unwrap_or(&0.0);
        }
        by_kind.retain(|_, count| *count > 0.0);
        eprintln!("writes, including those of the probe: {by_kind:?}");
        by_kind.values().sum()
    }
}

/// Waits until nothing has been written for the quiet time of the target. Calls `on_write` after each write.
pub(crate) async fn until_writes_stop(target: &Target, mut on_write: impl AsyncFnMut() -> Result<()>) -> Result<()> {
    let read_revision = async || target.api()?.get("/raft").await?["revision"].as_u64().context("no revision");
    let start = Instant::now();
    let mut revision = read_revision().await?;
    let mut written_at = start;
    while written_at.elapsed() < target.quiet_time && start.elapsed() < QUIET_TIMES_MAX * target.quiet_time {
        tokio::time::sleep(POLL_INTERVAL).await;
        let newest = read_revision().await?;
        if std::mem::replace(&mut revision, newest) != newest {
            written_at = Instant::now();
            on_write().await?;
        }
    }
    Ok(())
}
