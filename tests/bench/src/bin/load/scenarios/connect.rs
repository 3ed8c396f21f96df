//! All proxies connect, stay connected, and reconnect.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use envoy_model::Type;
use futures::future::try_join_all;

use super::stopwatch::Stopwatch;
use crate::figures::{Figures, ms};
use crate::mesh::{address, pod_name};
use crate::proxies::{Fleet, Goal, Subject};
use crate::target::Target;
use crate::usage::Usage;

/// How long the samples may still be incomplete after all proxies have their services.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(20);

/// Starts all proxies, and checks the configuration of some.
pub(crate) async fn connect(target: &Target, fleet: &mut Fleet, is_stored: bool) -> Result<Figures> {
    let (pods, mut figures) = (target.mesh.pods, Figures::default());
    let empty = target.until_idle(|| 0).await?;
    if is_stored {
        let start = Instant::now();
        target.store_dataplanes().await?;
        figures.add("Dataplanes stored per second", pods as f64 / start.elapsed().as_secs_f64());
        target.until_idle(|| 0).await?;
    }
    let tool = Usage::read(std::process::id())?;
    let stopwatch = Stopwatch::start(target, fleet)?;
    for pod in 0..pods {
        fleet.start(pod, is_stored);
    }
    let mut configured = stopwatch.start;
    for pod in 0..pods {
        configured = configured.max(fleet.board.until_configured(pod).await?);
    }
    figures.add("all connect: all have their services, ms", ms(configured - stopwatch.start));
    while let Err(error) = check_samples(target, fleet) {
        if configured.elapsed() > SAMPLE_TIMEOUT {
            return Err(error);
        }
        target.until_idle(|| fleet.board.responses()).await?;
    }
    let traffic = stopwatch.stop(target, fleet, "all connect", &mut figures).await?;
    for (ty, bytes) in Type::ALL.into_iter().zip(traffic.bytes_by_type) {
        figures.add(&format!("all connect: {ty:?}s sent to each, KB"), bytes as f64 / 1000.0 / pods as f64);
    }
    figures.add("all connect: failed streams", traffic.failed_streams as f64);
    figures.add("all connect: CPU of this tool, ms", ms(Usage::read(std::process::id())?.cpu_since(&tool)));
    for sample in fleet.board.samples().values() {
        figures.add("resources of a proxy, KB", sample.0.values().map(Vec::len).sum::<usize>() as f64 / 1000.0);
    }
    let rss_mib = target.usage()?.rss_mib;
    figures.add("RSS with all proxies, MiB", rss_mib);
    figures.add("RSS added by each proxy, KiB", (rss_mib - empty.rss_mib) * 1024.0 / pods as f64);
    Ok(figures)
}

pub(crate) async fn idle(target: &Target, seconds: u16) -> Result<Figures> {
    let (before, mut figures) = (target.usage()?, Figures::default());
    tokio::time::sleep(Duration::from_secs(seconds.into())).await;
    figures.add("idle: CPU, ms per second", ms(target.usage()?.cpu_since(&before)) / f64::from(seconds));
    Ok(figures)
}

/// Restarts the control plane. The time includes its start.
pub(crate) async fn reconnect(target: &mut Target, fleet: &Fleet) -> Result<Figures> {
    target.control_plane.process().stop().await?;
    let (mesh, mut figures) = (target.mesh, Figures::default());
    let stopwatch = Stopwatch { start: Instant::now(), control_plane: Usage::default() };
    // A proxy gets an answer for both types, even if it has everything.
    let goals =
        [Type::Cluster, Type::Listener].map(|ty| fleet.board.track(Goal::new(mesh, ty, Subject::Response, |_| true)));
    target.start_again().await?;
    try_join_all(goals).await?;
    stopwatch.stop(target, fleet, "all reconnect", &mut figures).await?;
    Ok(figures)
}

fn check_samples(target: &Target, fleet: &Fleet) -> Result<()> {
    let samples = fleet.board.samples();
    samples.iter().try_for_each(|(pod, sample)| sample.check(target.mesh, *pod, &address(*pod)).context(pod_name(*pod)))
}
