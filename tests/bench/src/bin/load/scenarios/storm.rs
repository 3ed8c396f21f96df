//! Measures an event in which many proxies connect, and whether it disturbs the rest of the mesh.

use std::time::Duration;

use anyhow::{Context, Result};

use super::probe::Probe;
use super::stopwatch::Stopwatch;
use crate::figures::{Figures, ms};
use crate::fleet::{Fleet, to_instant};
use crate::idle::STATUS_DELAY;
use crate::proxies::Traffic;
use crate::target::Target;
use crate::writes::{WriteCounts, until_writes_stop};

/// The state before a storm.
pub(super) struct Storm {
    pub(super) probe: Probe,
    stopwatch: Stopwatch,
    term: u64,
    served_streams: usize,
    writes: WriteCounts,
}

/// What a storm has cost.
struct StormCost {
    cpu: Duration,
    writes: f64,
    traffic: Traffic,
}

impl Storm {
    pub(super) async fn start(target: &mut Target, fleet: &Fleet, probe: Probe) -> Result<Self> {
        target.reset_peak()?;
        let term = read_term(target).await?;
        let served_streams = fleet.progress().await?.served_streams;
        let writes = WriteCounts::read(target).await?;
        Ok(Self { probe, stopwatch: Stopwatch::start(target, fleet).await?, term, served_streams, writes })
    }

    /// Ends a storm of new proxies. Until they are configured, their instances may be out of service.
    pub(super) async fn finish_start(
        mut self,
        target: &Target,
        fleet: &Fleet,
        event: &str,
        figures: &mut Figures,
    ) -> Result<Traffic> {
        let StormCost { cpu, writes, traffic } = self.finish(target, fleet, event, figures).await?;
        let configured = to_instant(traffic.last_configured.context("no proxy was configured")?);
        figures.add(&format!("{event}: all have their services, ms"), ms(configured - self.stopwatch.start));
        figures.add(&format!("{event}: CPU for each proxy, µs"), cpu.as_micros() as f64 / target.mesh.pods as f64);
        figures.add(&format!("{event}: writes for each proxy"), writes / target.mesh.pods as f64);
        Ok(traffic)
    }

    /// Ends a storm of running proxies. One that has moved twice counts twice.
    pub(super) async fn finish_moves(mut self, target: &Target, fleet: &Fleet, event: &str) -> Result<Figures> {
        let mut figures = Figures::default();
        tokio::time::sleep(STATUS_DELAY).await;
        let StormCost { cpu, writes, traffic } = self.finish(target, fleet, event, &mut figures).await?;
        let moves = (fleet.progress().await?.served_streams - self.served_streams) as f64;
        figures.add(&format!("{event}: moves"), moves);
        figures.add(&format!("{event}: CPU for each move, µs"), cpu.as_micros() as f64 / moves);
        figures.add(&format!("{event}: writes for 100 moves"), 100.0 * writes / moves);
        figures.add(&format!("{event}: sent for each move, KB"), traffic.kb() / moves);
        figures.add_faults(&format!("{event}: endpoints removed at a caller"), traffic.removals);
        if self.probe.writes > 0 {
            figures.add_faults(&format!("{event}: services made a last resort"), self.probe.unavailable.len());
        }
        Ok(figures)
    }

    async fn finish(
        &mut self,
        target: &Target,
        fleet: &Fleet,
        event: &str,
        figures: &mut Figures,
    ) -> Result<StormCost> {
        let mut usage = target.until_idle(fleet).await?;
        until_writes_stop(target, async || target.until_idle(fleet).await.map(|later| usage = later)).await?;
        let traffic = fleet.take_traffic().await?;
        let writes = (WriteCounts::read(target).await?.count_since(&self.writes) - self.probe.count_stored()).max(0.0);
        self.stopwatch.overhead = self.probe.measure_overhead(target).await?;
        self.stopwatch.add_figures(target, &usage, &traffic, event, figures).await?;
        let mut add = |name: &str, value| figures.add(&format!("{event}: {name}"), value);
        add("failed streams", traffic.failed_streams as f64);
        add("elections", read_term(target).await?.saturating_sub(self.term) as f64);
        add("peak RSS, MiB", usage.peak_rss_mib());
        if self.probe.writes > 0 {
            add("slowest write, ms", ms(self.probe.slowest_write));
            add("slowest change of a connected proxy, ms", ms(self.probe.slowest_arrival));
            add("failed writes", self.probe.failed_writes as f64);
            add("subtracted CPU of these writes, ms", ms(self.stopwatch.overhead));
        }
        self.probe.disconnect(target).await?;
        Ok(StormCost { cpu: self.stopwatch.cpu(&usage), writes, traffic })
    }
}

/// Each election has a new term, even if nobody wins it.
async fn read_term(target: &Target) -> Result<u64> {
    target.api()?.get("/raft").await?["term"].as_u64().context("the replica reports no term")
}
