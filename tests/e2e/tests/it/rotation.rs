//! Certificates, CAs and TLS settings that are replaced while requests flow.

use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::kumactl::Kumactl;
use crate::status::{expect, resource};
use crate::world::{SOON, World, identity};

/// The pause between requests.
const PACE: Duration = Duration::from_millis(20);

pub(crate) const ROTATE: &[&str] = &["rotate", "mesh-ca", "--timeout", "90s"];

#[tokio::test]
async fn certificates_are_renewed_before_they_expire_without_a_failed_request() -> Result<()> {
    let world = World::permitted("15s").await?;
    let first = world.client.certificate().await?;
    let deadline = tokio::time::Instant::now() + Duration::from_secs(120);
    let mut renewed = 0;
    let mut current = first;
    let mut pace = tokio::time::interval(PACE);
    while renewed < 2 {
        pace.tick().await;
        let (status, body) = world.client.call("/").await?;
        anyhow::ensure!(status == 200, "a request failed with {status}: {body}");
        let now = world.client.certificate().await?;
        if now != current {
            renewed += 1;
            current = now;
        }
        anyhow::ensure!(tokio::time::Instant::now() < deadline, "renewed {renewed} times only");
    }
    Ok(())
}

#[tokio::test]
async fn smoke_the_ca_of_a_standalone_zone_is_rotated_without_a_failed_request() -> Result<()> {
    let world = World::permitted("24h").await?;
    let kumactl = Kumactl::for_control_plane(&world.sandbox, &world.control_plane).await?;
    let trust = async || world.control_plane.get("/meshes/default/meshtrusts/identity").await;
    let old_trust = trust().await?;
    let old_certificate = world.client.certificate().await?;
    let calls = async {
        let mut pace = tokio::time::interval(PACE / 4);
        loop {
            pace.tick().await;
            let (status, body) = world.client.call("/").await?;
            anyhow::ensure!(status == 200, "a request failed with {status}: {body}");
        }
    };
    tokio::select! {
        result = calls => return result,
        result = expect(&kumactl, ROTATE, &Value::Null, 0, "is replaced") => result?,
    }
    assert_ne!(trust().await?["spec"]["caBundles"][0], old_trust["spec"]["caBundles"][0]);
    assert_ne!(world.client.certificate().await?, old_certificate);

    let spire = resource("MeshIdentity", "spire", json!({"provider": {"type": "Spire", "spire": {}}}));
    world.control_plane.apply(&spire).await?;
    expect(&kumactl, ROTATE, &Value::Null, 1, "rotate the CA there").await
}

#[tokio::test]
async fn changes_of_mtls_wait_for_a_caller_whose_agent_is_stalled_and_fail_no_request() -> Result<()> {
    let mut world = World::permitted("24h").await?;
    let kumactl = Kumactl::for_control_plane(&world.sandbox, &world.control_plane).await?;
    let versions = |version| {
        let rule = json!({"default": {"tlsVersion": {"min": version, "max": version}}});
        json!({"apply": [resource("MeshTLS", "versions", json!({"rules": [rule]}))]})
    };
    let mesh = |mode| json!({"type": "Mesh", "name": "default", "mode": mode});
    let off = json!({"apply": [mesh("Plaintext")], "delete": [identity("24h")]});
    let on = json!({"apply": [mesh("Encrypted"), identity("24h")]});
    let port = world.client.outbound_port(0).context("no outbound")?;
    let calls = async {
        let mut pace = tokio::time::interval(PACE);
        loop {
            pace.tick().await;
            let (status, body) = sandbox::call(port, "/").await?;
            anyhow::ensure!(status == 200, "a request failed with {status}: {body}");
        }
    };
    let changes = async {
        // A first step may wait only for the server, and end.
        let waits = |faults: &Value| faults["warnings"].to_string().contains("proxy client-1");
        for change in [versions("TLS12"), versions("TLS13"), off, on] {
            world.client.process().signal(Signal::SIGSTOP)?;
            let report = world.control_plane.post("/apply", &change).await?;
            world.control_plane.until("/faults", SOON, waits).await?;
            expect(&kumactl, &["wait", "mesh", "default", "--timeout=3s"], &Value::Null, 3, "proxy client-1").await?;
            world.client.process().signal(Signal::SIGCONT)?;
            let progress = format!("/propagation?revision={}&wait=5s", report["revision"]);
            world.control_plane.until(&progress, SOON, |it| it["folded"] == true).await?;
        }
        world.client.call_until(SOON, |_, body| body.contains("saw spiffe://")).await.map(drop)
    };
    tokio::select! {
        result = calls => result,
        result = changes => result,
    }
}
