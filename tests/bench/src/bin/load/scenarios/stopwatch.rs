//! Measures everything that an event causes, until the control plane is idle again.

use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::figures::{Figures, ms};
use crate::proxies::{Fleet, Traffic};
use crate::target::Target;
use crate::usage::Usage;

/// The state before an event.
pub(super) struct Stopwatch {
    pub(super) start: Instant,
    pub(super) control_plane: Usage,
}

impl Stopwatch {
    pub(super) fn start(target: &Target, fleet: &Fleet) -> Result<Self> {
        let Traffic { failed_streams, responses, .. } = fleet.board.take_traffic()?;
        ensure!(failed_streams == 0, "{failed_streams} streams have ended");
        if responses > 0 {
            eprintln!("warning: the previous figures lack {responses} late responses");
        }
        Ok(Self { control_plane: target.usage()?, start: Instant::now() })
    }

    /// Waits until nothing happens any more, and adds the figures of the event.
    pub(super) async fn stop(
        &self,
        target: &Target,
        fleet: &Fleet,
        event: &str,
        figures: &mut Figures,
    ) -> Result<Traffic> {
        let usage = target.until_idle(|| fleet.board.responses()).await?;
        let traffic = fleet.board.take_traffic()?;
        let last_ack = traffic.last_ack.context("no proxy got a response")?;
        figures.add(&format!("{event}: last ACK, ms"), ms(last_ack - self.start));
        figures.add(&format!("{event}: CPU, ms"), ms(usage.cpu_since(&self.control_plane)));
        figures.add(&format!("{event}: affected proxies"), traffic.affected_proxies() as f64);
        figures.add(&format!("{event}: sent to each, KB"), traffic.kb_per_affected_proxy());
        Ok(traffic)
    }
}
