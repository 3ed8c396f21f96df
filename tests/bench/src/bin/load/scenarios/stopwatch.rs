//! Measures everything that an event causes, until the control plane is idle again.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::Instant;

use crate::figures::{Figures, ms};
use crate::fleet::{Fleet, to_instant};
use crate::proxies::Traffic;
use crate::target::Target;
use crate::usage::GroupUsage;

/// The state before an event.
pub(super) struct Stopwatch {
    pub(super) start: Instant,
    control_plane: GroupUsage,
    /// CPU time of all replicas that the measurement itself has caused.
    pub(super) overhead: Duration,
}

impl Stopwatch {
    pub(super) async fn start(target: &Target, fleet: &Fleet) -> Result<Self> {
        let traffic = fleet.take_traffic().await?;
        check_streams(target, &traffic)?;
        if traffic.affected_proxies > 0 {
            eprintln!("warning: the previous figures lack late responses to {} proxies", traffic.affected_proxies);
        }
        Ok(Self { control_plane: target.usage()?, start: Instant::now(), overhead: Duration::ZERO })
    }

    /// Waits until nothing happens any more, and adds the figures of the event.
    pub(super) async fn stop(
        &self,
        target: &Target,
        fleet: &Fleet,
        event: &str,
        figures: &mut Figures,
    ) -> Result<Traffic> {
        let usage = target.until_idle(fleet).await?;
        let traffic = fleet.take_traffic().await?;
        self.add_figures(target, &usage, &traffic, event, figures).await?;
        Ok(traffic)
    }

    pub(super) fn cpu(&self, usage: &GroupUsage) -> Duration {
        usage.cpu_since(&self.control_plane).saturating_sub(self.overhead)
    }

    pub(super) async fn add_figures(
        &self,
        target: &Target,
        usage: &GroupUsage,
        traffic: &Traffic,
        event: &str,
        figures: &mut Figures,
    ) -> Result<()> {
        let mut add = |name: &str, value| figures.add(&format!("{event}: {name}"), value);
        add("last ACK, ms", traffic.last_ack.map_or(f64::NAN, |time| ms(to_instant(time) - self.start)));
        add("CPU, ms", ms(self.cpu(usage)));
        let replicas = target.running().count() as u32;
        if replicas > 1 {
            let (busiest, cpu) = usage.busiest_since(&self.control_plane);
            add("CPU of the busiest replica, ms", ms(cpu.saturating_sub(self.overhead / replicas)));
            add("the busiest replica is the leader", f64::from(target.replicas.leader().await? == busiest));
        }
        add("affected proxies", traffic.affected_proxies as f64);
        add("responses", traffic.responses as f64);
        add("sent to each, KB", traffic.kb() / traffic.affected_proxies as f64);
        Ok(())
    }
}

/// Checks a time in which no replica or proxy has stopped. Several replicas may end streams to balance them.
pub(super) fn check_streams(target: &Target, traffic: &Traffic) -> Result<()> {
    let Traffic { failed_streams, removals, .. } = *traffic;
    ensure!(failed_streams == 0 || target.ports().len() > 1, "{failed_streams} streams have ended");
    ensure!(removals == 0, "callers have lost running instances {removals} times");
    Ok(())
}
