//! When sidecars resume TLS sessions, and what ends a session.

use anyhow::{Result, ensure};
use sandbox::ControlPlaneSettings;
use serde_json::json;
use test_support::poll;

use crate::application::Application;
use crate::services::Services;
use crate::world::SOON;

#[tokio::test]
async fn by_default_either_side_refuses_to_resume_a_session() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::with_protocol("tcp", &[("app", application.port())]).await?;
    let patch = |resource: &str, origin: &str, path: &str, value| {
        let patches = json!([{"op": "add", "path": path, "value": value}]);
        json!({resource: {"operation": "Patch", "match": {"origin": origin}, "jsonPatches": patches}})
    };
    let client = patch("cluster", "outbound", "/transportSocket/typedConfig/maxSessionKeys", json!(1));
    let no_tickets = "/filterChains/0/transportSocket/typedConfig/disableStatelessSessionResumption";
    let server = patch("listener", "inbound", no_tickets, json!(false));
    for version in ["TLS13", "TLS12"] {
        limit_version(&mesh, version).await?;
        for (willing, expected) in [(json!([client]), false), (json!([server]), false), (json!([client, server]), true)]
        {
            mesh.apply("MeshProxyPatch", "resume", json!({"default": {"appendModifications": willing}})).await?;
            assert_eq!(resumes(&mesh).await?, expected, "{version}: {willing}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_resumed_session_is_short_and_ends_with_its_permission() -> Result<()> {
    let application = Application::start("app", None).await?;
    let settings = ControlPlaneSettings { variables: vec![("KUMA_POLICIES_RESUME_TLS12_SESSIONS", "true".to_owned())] };
    let mesh = Services::with_settings(settings, "tcp", &[("app", application.port())]).await?;
    assert!(!resumes(&mesh).await?, "with TLS 1.3");
    limit_version(&mesh, "TLS12").await?;
    assert!(resumes(&mesh).await?);

    poll("a session in use expires", SOON, async || call_is_resumed(&mesh).await, |is_resumed| !is_resumed).await?;
    assert!(resumes(&mesh).await?);

    let id = json!({"type": "Exact", "value": "spiffe://default.default.mesh.local/workload/client"});
    mesh.apply("MeshTrafficPermission", "deny", json!({"rules": [{"default": {"deny": [{"spiffeID": id}]}}]})).await?;
    let before = mesh.client.handshakes().await?;
    assert_eq!(mesh.ask("GET", "/", "").await.unwrap_or_default(), "");
    assert_eq!(mesh.client.handshakes().await?.resumed, before.resumed);
    Ok(())
}

async fn limit_version(mesh: &Services, max: &str) -> Result<()> {
    mesh.apply("MeshTLS", "version", json!({"rules": [{"default": {"tlsVersion": {"max": max}}}]})).await
}

/// Whether one of several new connections resumes a session.
async fn resumes(mesh: &Services) -> Result<bool> {
    let mut is_resumed = false;
    for _ in 0..5 {
        is_resumed |= call_is_resumed(mesh).await?;
    }
    Ok(is_resumed)
}

async fn call_is_resumed(mesh: &Services) -> Result<bool> {
    let before = mesh.client.handshakes().await?;
    let answer = mesh.ask("GET", "/", "").await?;
    let after = mesh.client.handshakes().await?;
    ensure!(answer.starts_with("HTTP/1.1 200 ") && after.total > before.total, "{after:?}: {answer}");
    Ok(after.resumed > before.resumed)
}
