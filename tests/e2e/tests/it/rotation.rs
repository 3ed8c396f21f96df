//! Certificates and CAs that are replaced while requests flow.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use crate::kumactl::Kumactl;
use crate::status::{expect, resource};
use crate::world::World;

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
