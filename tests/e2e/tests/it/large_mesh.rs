//! A sidecar that calls every service gets all of a large, ordinary mesh: 750 services with 1,500 ports and 5,000 endpoints,
//! mTLS, health checks and access logs. One service has 300 instances. In the gate, a service has one port instead of two.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, RunningWorkload, Sandbox};
use serde_json::{Value, json};
use test_support::{poll, short_or_long};

use crate::kumactl::Kumactl;
use crate::world::{allow_all, identity};

const SERVICES: usize = 750;
/// None of them runs, so all must fail their health checks.
const INSTANCES: usize = 2500;
const INSTANCES_OF_LARGEST: usize = 300;
const TIMEOUT: Duration = Duration::from_secs(240);

fn list_inbounds() -> Vec<Value> {
    let ports = [("http", 2), ("metrics", 3)].into_iter().take(short_or_long(1, 2));
    ports.map(|(name, port)| json!({"name": name, "port": port, "protocol": "http"})).collect()
}

fn instance(number: usize) -> Value {
    let service = if number < INSTANCES_OF_LARGEST { 0 } else { 1 + number % (SERVICES - 1) };
    let workload = format!("service-{service}");
    json!({
        "type": "Dataplane", "mesh": "default", "name": format!("instance-{number}"),
        "labels": {"kuma.io/workload": workload, "app": workload, "version": "v1"},
        "networking": {
            "address": format!("127.1.{}.{}", number / 250, 1 + number % 250),
            "inbound": list_inbounds(),
        },
    })
}

fn for_all_calls(kind: &str, conf: &Value) -> Value {
    let to = json!([{"targetRef": {"kind": "Mesh"}, "default": conf}]);
    json!({"type": kind, "mesh": "default", "name": "all", "spec": {"to": to}})
}

/// What Envoy reports about its outbounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Outbounds {
    listeners: usize,
    checked_clusters: usize,
    endpoints: usize,
    healthy_endpoints: usize,
    warming: usize,
}

/// The values of the statistics whose names match a regular expression.
async fn stats(sidecar: &Proxy, filter: &str) -> Result<Vec<(String, usize)>> {
    let text = sidecar.admin(&format!("/stats?filter={filter}")).await?;
    let pairs = text.lines().filter_map(|line| line.rsplit_once(": "));
    Ok(pairs.filter_map(|(name, value)| Some((name.to_owned(), value.parse().ok()?))).collect())
}

async fn outbounds(sidecar: &Proxy) -> Result<Outbounds> {
    // Reading the statistics is expensive, and would slow down the start.
    ensure!(sidecar.admin("/ready").await?.contains("LIVE"), "Envoy is still starting");
    let all =
        stats(sidecar, "kri_msvc.*(membership_total|membership_healthy|health_check.attempt)|manager.*warming").await?;
    let values = |part: &'static str| all.iter().filter(move |(name, _)| name.contains(part)).map(|(_, value)| *value);
    Ok(Outbounds {
        listeners: sidecar.admin("/listeners").await?.matches("kri_msvc").count(),
        checked_clusters: values("health_check.attempt").filter(|attempts| *attempts > 0).count(),
        endpoints: values("membership_total").sum(),
        healthy_endpoints: values("membership_healthy").sum(),
        warming: values("warming").sum(),
    })
}

/// The anonymous memory of the agent and its Envoy, which counts against the limit of their container.
async fn resident_bytes(sidecar: &Proxy) -> Result<usize> {
    let info: Value = serde_json::from_str(&sidecar.admin("/server_info").await?)?;
    let bootstrap = info["command_line_options"]["config_path"].as_str().context("no bootstrap")?;
    let (work_dir, _) = bootstrap.rsplit_once('/').context("no work directory")?;
    let sizes = std::fs::read_dir("/proc")?.flatten().filter_map(|process| {
        let read = |file: &str| std::fs::read_to_string(process.path().join(file)).ok();
        read("cmdline").filter(|arguments| arguments.contains(work_dir))?;
        read("status")?.split_once("RssAnon:")?.1.split_whitespace().next()?.parse::<usize>().ok()
    });
    let sizes: Vec<_> = sizes.collect();
    ensure!(sizes.len() == 2, "expected the agent and Envoy, found {sizes:?}");
    Ok(sizes.iter().sum::<usize>() << 10)
}

/// Waits until Envoy runs these outbounds, within its memory.
async fn expect(sidecar: &Proxy, ports: usize, endpoints: usize, healthy_endpoints: usize) -> Result<()> {
    let expected = Outbounds { listeners: ports, checked_clusters: ports, endpoints, healthy_endpoints, warming: 0 };
    let start = tokio::time::Instant::now();
    let is_expected = |found: &Result<Outbounds>| found.as_ref().is_ok_and(|found| *found == expected);
    poll(&format!("{expected:?}"), TIMEOUT, async || Ok(outbounds(sidecar).await), is_expected).await??;
    let bytes = resident_bytes(sidecar).await?;
    let heap = stats(sidecar, "fixed_heap.pressure").await?;
    println!("{expected:?} after {:?}: {} MiB, {heap:?}", start.elapsed(), bytes >> 20);
    ensure!(bytes >> 20 < short_or_long(320, 512), "the sidecar uses {} MiB", bytes >> 20);
    let problems = stats(sidecar, "overload.*stop_accepting.*active|ds.update_rejected").await?;
    ensure!(problems.iter().all(|(_, value)| *value == 0), "{problems:?}");
    Ok(())
}

#[tokio::test]
async fn a_sidecar_gets_all_of_a_large_mesh_and_changes_of_every_listener_and_cluster() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let control_plane = &ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let log = json!({"backends": [{"type": "File", "file": {"path": sandbox.dir().join("access.log")}}]});
    let checks = for_all_calls("MeshHealthCheck", &json!({"healthyThreshold": 1, "http": {"path": "/health"}}));
    for resource in [identity("24h"), allow_all(), checks, for_all_calls("MeshAccessLog", &log)] {
        control_plane.apply(&resource).await?;
    }
    let writes = stream::iter(0..INSTANCES).map(|number| async move { control_plane.apply(&instance(number)).await });
    writes.buffer_unordered(16).try_collect::<()>().await?;
    control_plane.until("/meshes/default/meshservices?size=1", TIMEOUT, |list| list["total"] == SERVICES).await?;

    let mut sidecar = Proxy::launch_sidecar(&sandbox, control_plane, "sidecar").await?;
    let inbounds = list_inbounds().len();
    let ports = inbounds * SERVICES;
    let endpoints = inbounds * INSTANCES;
    expect(&sidecar, ports, endpoints, 0).await.context("at the start")?;
    sidecar.ready().await?;

    let kumactl = Kumactl::for_control_plane(&sandbox, control_plane).await?;
    let log = json!({"backends": [{"type": "File", "file": {"path": "/dev/stdout"}}]});
    let limit = json!({"connectionLimits": {"maxConnections": 2000}});
    for mut change in [for_all_calls("MeshAccessLog", &log), for_all_calls("MeshCircuitBreaker", &limit)] {
        change["name"] = json!("sidecar");
        change["spec"]["targetRef"] = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "sidecar"}});
        control_plane.apply(&change).await?;
        kumactl.ok(&["wait", "-f", "-", "--timeout=240s"], &change.to_string()).await?;
    }

    control_plane.apply(&instance(INSTANCES)).await?;
    let workload = RunningWorkload::start("new").await?;
    let _new =
        Proxy::start(&sandbox, control_plane, &ProxySettings::service("default", "new-1", "new", workload.port()))
            .await?;
    // The new service is healthy only if the sidecar reaches it with mTLS.
    expect(&sidecar, ports + 1, endpoints + inbounds + 1, 1).await.context("after the changes")?;
    let modified = stats(&sidecar, "manager.(listener|cluster)_modified").await?;
    ensure!(matches!(modified[..], [(_, clusters), (_, ..10)] if clusters >= ports), "wrong changes: {modified:?}");
    let filters = sidecar.admin("/config_dump?resource=ecds_filters&name_regex=.*service-9_.*").await?;
    ensure!(filters.matches("/dev/stdout").count() == inbounds, "the last batch lacks the new access log: {filters}");
    Ok(())
}
