//! All proxies report calls.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use call_stats::{
    CallRole, CallSide, CallingWorkload, RETENTION_S, ReportedPort, ReportingProxy, SeriesFilter, TrafficQuery,
    TrafficTable,
};
use tokio::time::Instant;

use crate::figures::{Figures, ms};
use crate::fleet::Fleet;
use crate::mesh::{MESH, Mesh, outbound, pod_name, workload};
use crate::proxies::{Order, build_report};
use crate::target::Target;
use crate::usage::Usage;

/// By then every proxy has sent a report, and has got its final interval.
const WARM_UP: Duration = Duration::from_secs(call_stats::REPORT_INTERVAL_MAX_S as u64 + 2);

pub(crate) async fn report(target: &Target, fleet: &Fleet, seconds: u16) -> Result<Figures> {
    let idle = target.usage()?;
    let mut figures = Figures::default();
    fleet.tell(&Order::SetBusy(true)).await?;
    tokio::time::sleep(WARM_UP).await;
    let before = target.usage()?;
    tokio::time::sleep(Duration::from_secs(seconds.into())).await;
    let after = target.usage()?;
    figures.add("calls: CPU, ms per second", ms(after.cpu_since(&before)) / f64::from(seconds));
    figures.add("calls: added RSS, MiB", after.rss_mib() - idle.rss_mib());
    let list = format!("/meshes/{MESH}/_traffic");
    for (name, path, rate) in [
        ("check", "/check", "/traffic/callsPerSecond"),
        ("top services", &list, "/services/0/traffic/requests"),
        ("top service", &format!("{list}/{}", workload(1)), "/callers/0/traffic/requests"),
    ] {
        let started = Instant::now();
        let answer = target.api()?.get(path).await?;
        figures.add(&format!("calls: {name}, ms"), ms(started.elapsed()));
        ensure!(answer.pointer(rate).and_then(|it| it.as_f64()) > Some(0.0), "{path}: {:.2000}", answer.to_string());
    }
    let before = target.usage()?;
    let text = target.api()?.scrape().await?;
    figures.add("calls: scrape, ms of CPU", ms(target.usage()?.cpu_since(&before)));
    figures.add("calls: series in a scrape", text.lines().filter(|line| line.starts_with("mesh_")).count() as f64);
    fleet.tell(&Order::SetBusy(target.gets_reports)).await?;
    Ok(figures)
}

/// Fills a table in this process with the same reports, by a simulated clock: one for each bucket of an hour. It must run
/// first, or the table reuses memory that the process has freed.
pub(crate) fn measure_full_table(mesh: Mesh, figures: &mut Figures) -> Result<()> {
    // Just before a minute ends, there are the most short buckets.
    const NOW: u32 = 1_800_000_295;
    let reports: Vec<_> = (0..mesh.pods).map(|pod| build_report(mesh, pod)).collect();
    let before = Usage::read(std::process::id())?;
    let table = TrafficTable::new(0, usize::MAX);
    let steps = [(NOW - RETENTION_S..NOW - 900, 300), (NOW - 900..NOW - 120, 60), (NOW - 120..NOW + 1, 5)];
    for now in steps.into_iter().flat_map(|(times, step)| times.step_by(step)) {
        for (pod, report) in reports.iter().enumerate() {
            let own = outbound(mesh.service(pod));
            let workload = Arc::new(CallingWorkload { name: workload(mesh.service(pod)), services: vec![own.clone()] });
            let proxy = ReportingProxy { name: pod_name(pod).into(), workload, is_staged: false };
            for calls in &report.targets {
                let (service, role) = match calls.side() {
                    CallSide::Inbound => (own.clone(), CallRole::Server),
                    _ => (calls.port.clone(), CallRole::Caller(None)),
                };
                let port = table.add_port(ReportedPort { service, section: "".into(), mesh: MESH.into() });
                table.record(now, &proxy, &port, role, calls);
            }
        }
    }
    figures.add("calls: series", table.series() as f64);
    figures.add("calls: table after an hour, MiB", Usage::read(std::process::id())?.rss_mib - before.rss_mib);
    let started = Instant::now();
    let series = SeriesFilter::Suspects(call_stats::TrafficThresholds::default());
    table.query(NOW, &TrafficQuery::new(series, NOW));
    figures.add("calls: search of that table for problems, ms", ms(started.elapsed()));
    Ok(())
}
