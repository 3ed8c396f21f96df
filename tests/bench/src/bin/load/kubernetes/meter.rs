//! Measures what an event costs the control plane, the proxies and the API server.

use std::time::Duration;

use anyhow::{Context, Result};
use envoy_model::Type;
use sandbox::ControlPlaneProcess;
use tokio::time::Instant;

use crate::figures::{Figures, ms};
use crate::fleet::{Fleet, to_instant};
use crate::idle::{STATUS_DELAY, until_idle};
use crate::plan::TIMEOUT;
use crate::usage::GroupUsage;

/// Lists and watches count as `GET`.
const METHODS: [&str; 5] = ["GET", "POST", "PUT", "PATCH", "DELETE"];

pub(super) struct Meter<'a> {
    pub(super) control_plane: &'a ControlPlaneProcess,
    pid: u32,
    start: Instant,
    usage: GroupUsage,
    requests: [f64; METHODS.len()],
}

impl<'a> Meter<'a> {
    /// For a control plane that has just been launched. The first event begins with its process.
    pub(super) async fn new(control_plane: &'a mut ControlPlaneProcess) -> Result<Self> {
        let start = Instant::now();
        let pid = control_plane.process().id().context("the control plane has ended")?;
        eprintln!("the control plane is process {pid}");
        control_plane.ready(TIMEOUT).await?;
        Ok(Self { control_plane, pid, start, usage: GroupUsage::default(), requests: Default::default() })
    }

    pub(super) fn usage(&self) -> Result<GroupUsage> {
        GroupUsage::read([(0, self.pid)])
    }

    pub(super) async fn start(&mut self, fleet: &Fleet) -> Result<()> {
        fleet.take_traffic().await?;
        (self.requests, self.usage, self.start) = (self.count_requests().await?, self.usage()?, Instant::now());
        Ok(())
    }

    /// Waits until the control plane is idle. As it may only be waiting for the API server, that must last for a while.
    pub(super) async fn settle(&self, fleet: &Fleet) -> Result<GroupUsage> {
        loop {
            let before = until_idle(|| self.usage(), fleet, TIMEOUT).await?;
            tokio::time::sleep(STATUS_DELAY).await;
            let after = self.usage()?;
            if after.cpu_since(&before) < STATUS_DELAY / 20 {
                return Ok(after);
            }
        }
    }

    /// Adds the figures since the start, and returns the CPU time.
    pub(super) async fn stop(&self, fleet: &Fleet, event: &str, figures: &mut Figures) -> Result<Duration> {
        let usage = self.settle(fleet).await?;
        let cpu = usage.cpu_since(&self.usage);
        let traffic = fleet.take_traffic().await?;
        eprintln!("{event}: {cpu:.0?} of CPU time");
        let mut add = |name: &str, value| figures.add(&format!("{event}: {name}"), value);
        add("CPU, ms", ms(cpu));
        if let Some(last_ack) = traffic.last_ack {
            let proxies = traffic.affected_proxies as f64;
            add("last ACK, ms", ms(to_instant(last_ack) - self.start));
            add("affected proxies", proxies);
            add("sent to each, KB", traffic.kb() / proxies);
            add(
                "of that filters and Pod addresses, KB",
                traffic.bytes_by_type[Type::Filter as usize] as f64 / 1000.0 / proxies,
            );
        } else {
            add("duration, ms", ms(self.start.elapsed()));
        }
        for ((method, before), after) in METHODS.iter().zip(self.requests).zip(self.count_requests().await?) {
            add(&format!("{method} requests"), after - before);
        }
        // After a change, a scrape checks the whole mesh for faults. Without it, the leader would do so within five seconds.
        figures.add("scrape after each event: CPU, ms", ms(self.usage()?.cpu_since(&usage)));
        Ok(cpu)
    }

    async fn count_requests(&self) -> Result<[f64; METHODS.len()]> {
        let text = self.control_plane.scrape().await?;
        Ok(METHODS.map(|method| {
            let lines =
                text.lines().filter(|line| line.starts_with("rest_client_requests_total") && line.contains(method));
            lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u32>().ok()).sum::<u32>().into()
        }))
    }
}
