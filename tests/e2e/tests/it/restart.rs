//! A control plane that goes away and comes back while requests flow.

use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Result;
use sandbox::Proxy;
use serde_json::Value;
use test_support::until;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::world::{SOON, World, allow, allow_all, identity};

#[tokio::test]
async fn smoke_requests_go_on_while_the_control_plane_restarts_and_it_knows_everything_afterwards() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let before = world.control_plane.get("/meshes/default/meshservices/backend").await?;

    let stop = Arc::new(AtomicBool::new(false));
    let answered = Arc::new(AtomicUsize::new(0));
    let port = world.client.outbound_port(0).unwrap_or_default();
    let calls = tokio::spawn(call_until(port, Arc::clone(&stop), Arc::clone(&answered)));
    until_more(&answered, 20).await?;
    world.control_plane.process().kill().await?;
    until_more(&answered, 50).await?;
    world.control_plane.start_again().await?;
    until_more(&answered, 50).await?;

    let online = |overview: &Value| {
        let subscriptions = overview.pointer("/dataplaneInsight/subscriptions").and_then(Value::as_array);
        subscriptions.is_some_and(|all| all.iter().any(|s| s.get("disconnectTime").is_none()))
    };
    for name in ["client-1", "backend-1"] {
        let path = format!("/meshes/default/dataplanes/{name}/_overview");
        world.control_plane.until(&path, Duration::from_secs(90), online).await?;
    }
    let after = world.control_plane.get("/meshes/default/meshservices/backend").await?;
    assert_eq!(before.pointer("/status/vips"), after.pointer("/status/vips"));

    stop.store(true, Ordering::Release);
    let failed = calls.await?;
    assert_eq!(failed, Vec::<String>::new(), "of {} requests", answered.load(Ordering::Acquire));

    // What the restarted control plane sends is obeyed.
    world.control_plane.apply(&allow("Exact", "spiffe://default.default.mesh.local/workload/other")).await?;
    world.client.call_until(SOON, |status, _| status == 403).await?;
    Ok(())
}

#[tokio::test]
async fn a_proxy_that_gets_no_new_certificate_keeps_its_own_and_obeys_changed_permissions() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let control_plane = &mut world.control_plane;
    let name = identity("24h")["name"].as_str().unwrap_or_default().to_owned();
    control_plane.delete(&format!("/meshes/default/secrets/{name}-private-key")).await?;
    control_plane.process().kill().await?;
    control_plane.start_again().await?;
    let both_keep_theirs = |faults: &Value| {
        let text = faults.to_string();
        ["keeps its previous certificate", "backend-1", "client-1"].iter().all(|part| text.contains(part))
    };
    control_plane.until("/faults", Duration::from_secs(90), both_keep_theirs).await?;

    control_plane.apply(&allow("Exact", "spiffe://default.default.mesh.local/workload/other")).await?;
    world.client.call_until(SOON, |status, _| status == 403).await?;
    control_plane.apply(&allow_all()).await?;
    world.client.call_until(SOON, |status, body| status == 200 && body.ends_with("/workload/client")).await?;
    Ok(())
}

#[tokio::test]
async fn both_proxies_restart_without_a_control_plane_and_a_removed_permission_stays_removed() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let cache = world.sandbox.dir().join("backend-1/kuma-xds-cache/config.gz");
    until_acknowledged(&world).await?;
    world.client.process().stop().await?;
    world.control_plane.process().kill().await?;
    restart_from_cache(&mut world.backend).await?;
    restart_from_cache(&mut world.client).await?;
    world.client.call_until(SOON, |status, body| status == 200 && body.ends_with("/workload/client")).await?;
    assert_eq!(cache.metadata()?.mode() & 0o777, 0o600);

    let mut open = TcpStream::connect(("127.0.0.1", world.client.outbound_port(0).unwrap_or_default())).await?;
    world.control_plane.start_again().await?;
    let streams = async || world.control_plane.metric("xds_streams_active", "").await;
    until("both proxies are connected", streams, |count| *count >= 2.0).await?;
    world.control_plane.apply(&allow("Exact", "spiffe://default.default.mesh.local/workload/other")).await?;
    world.client.call_until(SOON, |status, _| status == 403).await?;
    until_acknowledged(&world).await?;
    world.control_plane.process().kill().await?;
    restart_from_cache(&mut world.backend).await?;
    world.client.call_until(SOON, |status, _| status == 403).await?;
    open.write_all(b"GET / HTTP/1.1\r\nhost: backend\r\n\r\n").await?;
    assert_eq!(open.read_u8().await?, b'H', "a connection from the time of the cache stays open");

    world.backend.process().kill().await?;
    std::fs::write(&cache, "damaged")?;
    world.backend.process().respawn(&[])?;
    let process = &*world.backend.process();
    let waits = |log: &String| log.contains("cache: it is damaged") && log.contains("could not fetch bootstrap");
    until("the cache is ignored", async || Ok(process.log()), waits).await.map(drop)
}

async fn until_acknowledged(world: &World) -> Result<()> {
    world.control_plane.until("/propagation", SOON, |it| it["complete"] == true).await.map(drop)
}

async fn restart_from_cache(proxy: &mut Proxy) -> Result<()> {
    if proxy.process().id().is_some() {
        proxy.process().kill().await?;
    }
    proxy.process().clear_log()?;
    proxy.process().respawn(&[])?;
    proxy.ready().await?;
    let log = proxy.process().log();
    assert!(log.contains("running from the cached configuration, whose certificate expires at"), "{log}");
    Ok(())
}

/// Calls the backend through the client's Envoy until told to stop; what failed.
pub(crate) async fn call_until(port: u16, stop: Arc<AtomicBool>, answered: Arc<AtomicUsize>) -> Vec<String> {
    let mut failed = Vec::new();
    let mut pace = tokio::time::interval(Duration::from_millis(10));
    while !stop.load(Ordering::Acquire) {
        pace.tick().await;
        match sandbox::call(port, "/").await {
            Ok((200, _)) => {}
            other => failed.push(format!("{other:?}")),
        }
        answered.fetch_add(1, Ordering::AcqRel);
    }
    failed
}

pub(crate) async fn until_more(answered: &AtomicUsize, more: usize) -> Result<()> {
    let goal = answered.load(Ordering::Acquire) + more;
    until(&format!("{goal} answers"), async || Ok(answered.load(Ordering::Acquire)), |count| *count >= goal)
        .await
        .map(drop)
}
