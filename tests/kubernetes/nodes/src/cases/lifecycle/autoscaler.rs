//! The chart's autoscaler adds and removes replicas of the control plane, under traffic.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_support::until;
use tokio::time::Instant;

use super::shop::Shop;
use crate::harness::Cluster;

const SERVERS: u64 = 6;
/// The servers and the client.
const PROXIES: u64 = SERVERS + 1;

/// The metrics of one replica.
#[derive(Debug)]
struct ReplicaLoad {
    proxies: u64,
    moved_away: u64,
}

/// The cluster has no metrics server, so the limits of the autoscaler make it scale.
///
/// # Errors
/// If a request fails, or proxies do not reach the replica to which they are moved.
pub(crate) async fn scale_out_and_in(cluster: &Cluster) -> Result<()> {
    cluster.install(&["--set=controlPlane.autoscaling.enabled=true,controlPlane.autoscaling.minReplicas=1"]).await?;
    cluster.enable_mtls().await?;
    let shop = Shop::open(cluster).await?;
    cluster.kubectl(&["--namespace=shop", "scale", "deployment/server", &format!("--replicas={SERVERS}")], "").await?;
    cluster.kubectl(&["--namespace=shop", "rollout", "status", "deployment/server", "--timeout=180s"], "").await?;
    let before = shop.until_permitted().await?;

    let started = Instant::now();
    let replicas = scale(cluster, 3).await?;
    // A proxy that missed its target would connect through the Service, and often return to the first replica.
    let first = replicas.iter().max_by_key(|replica| replica.moved_away).context("no replica runs")?;
    ensure!(first.proxies + first.moved_away == PROXIES, "some proxies have come back: {replicas:?}");
    cluster.say(format!("three replicas after {:.0?}: {replicas:?}", started.elapsed()));

    scale(cluster, 1).await?;
    cluster.say(format!("three replicas and back to one: {}", shop.failed_since(&before, 100).await?));
    Ok(())
}

/// Waits until `count` replicas have all proxies, in nearly equal numbers.
async fn scale(cluster: &Cluster, count: usize) -> Result<Vec<ReplicaLoad>> {
    let patch = format!("--patch={}", json!({"spec": {"minReplicas": count, "maxReplicas": count}}));
    cluster.kubectl(&["--namespace=kuma-system", "patch", "hpa/kuma-control-plane", &patch], "").await?;
    let is_balanced = |replicas: &Vec<ReplicaLoad>| {
        let proxies = || replicas.iter().map(|replica| replica.proxies);
        let is_even = proxies().min().zip(proxies().max()).is_some_and(|(fewest, most)| most <= fewest + 2);
        replicas.len() == count && proxies().sum::<u64>() == PROXIES && is_even
    };
    until("the replicas share the proxies", async || read_replicas(cluster).await, is_balanced).await
}

async fn read_replicas(cluster: &Cluster) -> Result<Vec<ReplicaLoad>> {
    let pods = cluster.get("/api/v1/namespaces/kuma-system/pods?labelSelector=app%3Dkuma-control-plane").await?;
    let mut replicas = Vec::new();
    for pod in pods["items"].as_array().into_iter().flatten() {
        let address = pod["status"]["podIP"].as_str().context("a replica has no address")?;
        let metrics = reqwest::get(format!("http://{address}:5680/metrics")).await?.error_for_status()?.text().await?;
        let read = |name: &str| {
            let sample = metrics.lines().find(|line| line.starts_with(name));
            sample.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or(0)
        };
        replicas.push(ReplicaLoad { proxies: read("xds_streams_active"), moved_away: read("xds_streams_moved_total") });
    }
    Ok(replicas)
}
