//! A control plane starts in a full cluster and restarts. Then proxies connect, and Pods are replaced.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use envoy_model::Type;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};

use super::cluster::{Cluster, Phase, run_all};
use super::meter::Meter;
use crate::figures::{Figures, ms, table};
use crate::fleet::Fleet;
use crate::mesh::{MESH, Mesh, Profile, address};
use crate::plan::{TIMEOUT, raise_file_limit};
use crate::proxies::{Behavior, Goal, Order, Subject};
use crate::scenarios::changes::has_endpoint;

/// What to run.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The kuma-cp to measure [default: the one beside this program]
    #[arg(long)]
    program: Option<PathBuf>,
    /// Number of Pods with a sidecar
    #[arg(long, default_value_t = 5000)]
    pods: usize,
    /// Number of Services. The Pods are spread over them
    #[arg(long, default_value_t = 1000)]
    services: usize,
    /// Number of namespaces. The Services are spread over them
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u16).range(1..))]
    namespaces: u16,
    /// The proxies of this many Pods connect
    #[arg(long, default_value_t = 500)]
    proxies: usize,
    /// With a scope, each service gets this many others
    #[arg(long, default_value_t = 20)]
    permitted: usize,
    /// Pods that are replaced with a scope, and again without. Figures are medians
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// How long the idle control plane is measured
    #[arg(long, default_value_t = 20)]
    seconds: u64,
}

/// Runs all phases and prints their figures.
pub(crate) async fn run(flags: Flags) -> Result<()> {
    let mesh = Mesh::new(Profile::Production, flags.services, flags.pods, Some(flags.permitted))?;
    ensure!((2..=flags.pods).contains(&flags.proxies), "--proxies: expected 2 to {}", flags.pods);
    raise_file_limit(flags.proxies)?;
    let sandbox = Sandbox::for_control_planes()?;
    let mut cluster = Cluster::start(Mesh { namespaces: flags.namespaces.into(), ..mesh }).await?;
    let variables = cluster.list_variables()?;
    let program = flags.program.clone().unwrap_or_else(|| sandbox.bin("kuma-cp"));
    let mut control_plane =
        ControlPlaneProcess::launch_kuma(&sandbox, &program, "kuma-cp", ControlPlaneSettings { variables })?;
    let result = measure(&flags, &mut cluster, &mut control_plane).await;
    result.with_context(|| format!("the log of the control plane:\n{}", control_plane.process().log_tail()))
}

async fn measure(flags: &Flags, cluster: &mut Cluster, control_plane: &mut ControlPlaneProcess) -> Result<()> {
    let mut starts = Figures::default();
    let no_proxies = Fleet::default();
    let meter = Meter::new(control_plane).await?;
    for (kind, count) in
        [("dataplanes", flags.pods), ("meshservices", flags.services), ("workloads", flags.services), ("meshtrusts", 1)]
    {
        until_stored(meter.control_plane, kind, count).await?;
    }
    meter.stop(&no_proxies, "first start", &mut starts).await?;
    control_plane.process().stop().await?;
    cluster.confirm_policies().await?;
    control_plane.launch_again()?;
    let mut meter = Meter::new(control_plane).await?;
    meter.stop(&no_proxies, "restart", &mut starts).await?;
    starts.add("RSS without proxies, MiB", meter.usage()?.rss_mib());
    println!("{}\n", table(&[("value".to_owned(), starts)]));

    let scoped = measure_with_proxies(flags, cluster, &mut meter).await?;
    cluster.remove_scope().await?;
    meter.settle(&no_proxies).await?;
    let unscoped = measure_with_proxies(flags, cluster, &mut meter).await?;
    println!("{}", table(&[("with a scope".to_owned(), scoped), ("without".to_owned(), unscoped)]));
    Ok(())
}

/// Waits for as long as the number grows. It asks rarely, because each request costs CPU time.
pub(crate) async fn until_stored(control_plane: &ControlPlaneProcess, kind: &str, count: usize) -> Result<()> {
    let path = format!("/meshes/{MESH}/{kind}?size=1");
    let mut total = None;
    loop {
        total = control_plane.until(&path, TIMEOUT, |list| list["total"].as_u64() > total).await?["total"].as_u64();
        if total >= Some(count as u64) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn measure_with_proxies(flags: &Flags, cluster: &mut Cluster, meter: &mut Meter<'_>) -> Result<Figures> {
    let fleet =
        Fleet::new(cluster.mesh, flags.proxies, vec![meter.control_plane.dp_port()], Behavior::default()).await?;
    let launches = run_all(cluster.pods[..flags.proxies].iter().map(|pod| cluster.prepare_launch(*pod))).await?;
    let mut figures = Figures::default();
    meter.start(&fleet).await?;
    fleet.start(launches).await?;
    fleet.until(|progress| progress.configured == flags.proxies).await?;
    meter.stop(&fleet, "all connect", &mut figures).await?;
    figures.add("RSS, MiB", meter.usage()?.rss_mib());

    meter.start(&fleet).await?;
    tokio::time::sleep(Duration::from_secs(flags.seconds)).await;
    meter.stop(&fleet, "idle", &mut figures).await?;
    for _ in 0..flags.rounds {
        // The Pods before this one are its callers.
        replace_pod(cluster, flags.proxies - 1, &fleet, meter, &mut figures).await?;
    }
    Ok(figures)
}

/// Makes the writes of a rolling update, and measures each step.
async fn replace_pod(
    cluster: &mut Cluster,
    place: usize,
    fleet: &Fleet,
    meter: &mut Meter<'_>,
    figures: &mut Figures,
) -> Result<()> {
    let mesh = cluster.mesh;
    let old = cluster.pods[place];
    let new = old + mesh.pods.next_multiple_of(mesh.services);
    let service = mesh.service(old);

    let in_table = Goal::new(mesh, Type::Filter, Subject::Any, |pod| mesh.reaches(pod, service));
    let arrival = fleet.track(vec![in_table.containing(format!(" {}=", address(new)).as_bytes())]).await?;
    meter.start(fleet).await?;
    cluster.create_pod(new, false).await?;
    cluster.write_slice(new, Some(Phase::Starting)).await?;
    arrival.await?;
    let mut cpu = meter.stop(fleet, "new Pod gets its address", figures).await?;

    let launch = cluster.prepare_launch(new).await?;
    meter.start(fleet).await?;
    fleet.start([launch]).await?;
    fleet.until_configured(new).await?;
    cpu += meter.stop(fleet, "its proxy connects", figures).await?;

    let arrival = fleet.track(vec![has_endpoint(mesh, service, &address(new), |_| true)]).await?;
    meter.start(fleet).await?;
    cluster.write_status(new, true).await?;
    cluster.write_slice(new, Some(Phase::Ready)).await?;
    arrival.await?;
    cpu += meter.stop(fleet, "it gets ready", figures).await?;

    cluster.pods[place] = new;
    meter.start(fleet).await?;
    cluster.delete_pod(old, 30).await?;
    cluster.write_slice(old, Some(Phase::Terminating)).await?;
    fleet.tell(&Order::Stop(old)).await?;
    cluster.delete_pod(old, 0).await?;
    cluster.write_slice(old, None).await?;
    cluster.until_dataplane_is_deleted(old).await?;
    cpu += meter.stop(fleet, "old Pod ends", figures).await?;
    figures.add("replaced Pod: CPU of these four steps, ms", ms(cpu));
    Ok(())
}
