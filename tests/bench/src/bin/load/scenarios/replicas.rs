//! Replicas stop and start while all proxies keep running.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use sandbox::Place;
use tokio::fs::read_to_string;
use tokio::time::Instant;

use super::probe::Probe;
use super::storm::Storm;
use crate::figures::{Figures, ms};
use crate::fleet::Fleet;
use crate::plan::TIMEOUT;
use crate::proxies::Order;
use crate::target::Target;

/// Replicas compare their numbers of proxies this often.
const BALANCE_INTERVAL: Duration = Duration::from_secs(2);

/// The figures include the shutdown and the start of the replicas.
pub(crate) async fn restart_all(target: &mut Target, fleet: &Fleet) -> Result<Figures> {
    let places = target.replicas.places();
    let pods = target.mesh.pods;
    let storm = Storm::start(target, fleet, Probe::default()).await?;
    target.stop(&places, Signal::SIGTERM).await?;
    fleet.until(|progress| progress.served == 0).await?;
    target.start_again(&places).await?;
    fleet.until(|progress| progress.served == pods).await?;
    storm.finish_moves(target, fleet, "all reconnect").await
}

/// The CPU time includes the start of the replica.
pub(crate) async fn add(target: &mut Target, fleet: &Fleet) -> Result<Figures> {
    let mut probe = Probe::default();
    probe.connect(target, None).await?;
    let mut storm = Storm::start(target, fleet, probe).await?;
    let start = Instant::now();
    storm.probe.observe_services(target.add_replica()).await?;
    let joined = start.elapsed();
    fleet.tell(&Order::SetPorts(target.ports())).await?;
    storm.probe.observe_services(until_balanced(target, fleet)).await?;
    let balanced = start.elapsed();
    let mut figures = storm.finish_moves(target, fleet, "new replica").await?;
    let arrivals = count_connections(&target.ports()).await?.last().copied().unwrap_or_default();
    figures.add("new replica: proxies", arrivals as f64);
    figures.add("new replica: votes after, ms", ms(joined));
    figures.add("new replica: balanced after, ms", ms(balanced));
    Ok(figures)
}

pub(crate) async fn kill_leader(target: &mut Target, fleet: &Fleet) -> Result<Figures> {
    let leader = target.replicas.leader().await?;
    let mut probe = Probe::default();
    probe.connect(target, Some(leader)).await?;
    let mut storm = Storm::start(target, fleet, probe).await?;
    storm.probe.observe_services(evacuate(target, fleet, leader, Signal::SIGKILL)).await?;
    let figures = storm.finish_moves(target, fleet, "replica lost").await?;
    target.start_again(&[leader]).await?;
    Ok(figures)
}

/// The figures include the shutdown and the start of the replicas.
pub(crate) async fn restart_in_turn(target: &mut Target, fleet: &Fleet) -> Result<Figures> {
    let mut storm = Storm::start(target, fleet, Probe::default()).await?;
    for place in target.replicas.places() {
        storm.probe.connect(target, Some(place)).await?;
        let restart = async {
            evacuate(target, fleet, place, Signal::SIGTERM).await?;
            target.start_again(&[place]).await
        };
        storm.probe.observe_services(restart).await?;
    }
    storm.finish_moves(target, fleet, "rolling restart").await
}

/// Waits until the replicas move no more proxies: their numbers differ by at most two, or a tenth of the mean.
pub(crate) async fn until_balanced(target: &Target, fleet: &Fleet) -> Result<()> {
    let mut smallest_gap = usize::MAX;
    let mut improved_at = Instant::now();
    loop {
        fleet.until(|progress| progress.served == target.mesh.pods).await?;
        let counts = count_connections(&target.ports()).await?;
        let gap = counts.iter().max().zip(counts.iter().min()).map_or(0, |(most, fewest)| most - fewest);
        if gap <= (counts.iter().sum::<usize>() / counts.len() / 10).max(2) {
            return Ok(());
        }
        if gap < smallest_gap {
            eprintln!("the replicas have {counts:?} proxies");
            (smallest_gap, improved_at) = (gap, Instant::now());
        }
        ensure!(improved_at.elapsed() < TIMEOUT, "the replicas stay at {counts:?} proxies");
        tokio::time::sleep(BALANCE_INTERVAL).await;
    }
}

/// Stops a replica, and waits until the others have a leader and serve all proxies.
async fn evacuate(target: &mut Target, fleet: &Fleet, place: Place, signal: Signal) -> Result<()> {
    let before = fleet.progress().await?.served_streams;
    // Once half have moved, `served` counts no dead stream. The moving Pod and the proxy of the probe are not counted.
    let moves = count_connections(&target.ports()).await?[place].saturating_sub(2).div_ceil(2);
    target.stop(&[place], signal).await?;
    fleet.until(|progress| progress.served_streams >= before + moves && progress.served == target.mesh.pods).await?;
    target.replicas.leader().await.map(drop)
}

/// The established connections to each port. Metrics have them too, but a scrape costs as much as many moves.
async fn count_connections(ports: &[u16]) -> Result<Vec<usize>> {
    const ESTABLISHED: &str = "01";
    let table = read_to_string("/proc/net/tcp").await? + &read_to_string("/proc/net/tcp6").await.unwrap_or_default();
    let local_ports = Vec::from_iter(table.lines().filter_map(|line| {
        let mut fields = line.split_ascii_whitespace();
        let local = fields.nth(1)?;
        let state = fields.nth(1)?;
        u16::from_str_radix(local.split_once(':')?.1, 16).ok().filter(|_| state == ESTABLISHED)
    }));
    Ok(ports.iter().map(|port| local_ports.iter().filter(|local| *local == port).count()).collect())
}
