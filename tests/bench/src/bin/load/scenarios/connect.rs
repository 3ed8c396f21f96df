//! All proxies start, and stay connected.

use std::time::Duration;

use anyhow::Result;
use envoy_model::Type;
use nix::sys::signal::Signal;
use tokio::time::Instant;

use super::changes::moving_pod;
use super::probe::Probe;
use super::storm::Storm;
use crate::figures::{Figures, ms};
use crate::fleet::Fleet;
use crate::idle::STATUS_DELAY;
use crate::plan::Plan;
use crate::proxies::{Behavior, Order, Role};
use crate::target::Target;
use crate::usage::GroupUsage;

/// How long the samples may still be incomplete after all proxies have their services.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(20);

/// Starts all proxies for the first time.
pub(crate) async fn connect(target: &mut Target, fleet: &mut Fleet, plan: &Plan) -> Result<Figures> {
    let pods = target.mesh.pods as f64;
    let mut figures = Figures::default();
    let mut probe = Probe::default();
    probe.connect(target, None).await?;
    let empty = target.until_idle(fleet).await?;
    if plan.stored {
        let start = Instant::now();
        target.store_dataplanes().await?;
        figures.add("Dataplanes stored per second", pods / start.elapsed().as_secs_f64());
        let added_mib = target.until_idle(fleet).await?.rss_mib() - empty.rss_mib();
        figures.add("RSS added by each stored Dataplane, KiB", added_mib * 1024.0 / pods);
    }
    *fleet = start_workers(target, plan).await?;
    let empty_workers = fleet.usage()?;
    let mut storm = Storm::start(target, fleet, probe).await?;
    storm.probe.observe(start_proxies(target, fleet, plan)).await?;
    let traffic = storm.finish_start(target, fleet, "all connect", &mut figures).await?;
    for (ty, bytes) in Type::ALL.into_iter().zip(traffic.bytes_by_type) {
        figures.add(&format!("all connect: {ty:?}s sent to each, KB"), bytes as f64 / 1000.0 / pods);
    }
    for bytes in fleet.check_samples().await? {
        figures.add("resources of a proxy, KB", bytes as f64 / 1000.0);
    }
    let usage = target.usage()?;
    let workers = fleet.usage()?;
    let added_kib = |after: &GroupUsage, before: &GroupUsage| (after.rss_mib() - before.rss_mib()) * 1024.0 / pods;
    figures.add("RSS with all proxies, MiB", usage.rss_mib());
    figures.add("RSS added by each proxy, KiB", added_kib(&usage, &empty));
    figures.add("this tool: CPU for each proxy, µs", workers.cpu_since(&empty_workers).as_micros() as f64 / pods);
    figures.add("this tool: RSS for each proxy, KiB", added_kib(&workers, &empty_workers));
    Ok(figures)
}

/// Kills and starts everything. The figures include the start of the replicas, and their first election.
pub(crate) async fn start_cold(target: &mut Target, fleet: &mut Fleet, plan: &Plan) -> Result<Figures> {
    let places = target.replicas.places();
    let mut figures = Figures::default();
    let new_fleet = start_workers(target, plan).await?;
    let mut storm = Storm::start(target, &new_fleet, Probe::default()).await?;
    let start = Instant::now();
    target.stop(&places, Signal::SIGKILL).await?;
    *fleet = new_fleet;
    target.reset_peak()?;
    target.start_again(&places).await?;
    storm.probe.connect(target, None).await?;
    figures.add("cold start: replicas are ready, ms", ms(start.elapsed()));
    fleet.start([target.prepare_launch(moving_pod(target.mesh), Role::Unmeasured)]).await?;
    storm.probe.observe(start_proxies(target, fleet, plan)).await?;
    storm.finish_start(target, fleet, "cold start", &mut figures).await?;
    Ok(figures)
}

pub(crate) async fn idle(target: &Target, seconds: u16) -> Result<Figures> {
    let before = target.usage()?;
    let mut figures = Figures::default();
    tokio::time::sleep(Duration::from_secs(seconds.into())).await;
    figures.add("idle: CPU, ms per second", ms(target.usage()?.cpu_since(&before)) / f64::from(seconds));
    Ok(figures)
}

async fn start_workers(target: &mut Target, plan: &Plan) -> Result<Fleet> {
    let behavior = Behavior { handshakes: plan.handshakes.map(usize::from), pings: plan.reports };
    let fleet = Fleet::new(target.mesh, target.mesh.pods, target.ports(), behavior).await?;
    fleet.tell(&Order::SetBusy(plan.reports)).await?;
    target.gets_reports = plan.reports;
    Ok(fleet)
}

/// Waits until each proxy has all instances of its services, and checks the configuration of some.
async fn start_proxies(target: &Target, fleet: &Fleet, plan: &Plan) -> Result<()> {
    let pods = target.mesh.pods;
    fleet.start((0..pods).map(|pod| target.prepare_launch(pod, plan.role()))).await?;
    fleet.until(|progress| progress.configured == pods).await?;
    // Instances that are not known to run yet are endpoints until the first one is, so complete endpoints can shrink again.
    tokio::time::sleep(STATUS_DELAY).await;
    fleet.until(|progress| progress.served == pods && progress.incomplete_services == 0).await?;
    let check = async || Ok(fleet.check_samples().await);
    test_support::poll("the samples are complete", SAMPLE_TIMEOUT, check, Result::is_ok).await?.map(drop)
}
