//! Adds an instance that fails, and shows how `kumactl check` finds it.

use std::net::Ipv4Addr;

use anyhow::{Context, Result};
use axum::http::StatusCode;
use sandbox::{ControlPlaneProcess, Proxy, ProxySettings, Sandbox};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::demo::{CHANGE_LIMIT, Steps};
use crate::explore::{run_kumactl, send_requests};
use crate::resources::MESH;

const NAME: &str = "backend-2";

/// Leaves the mesh as it was.
pub(crate) async fn show(
    sandbox: &Sandbox,
    control_plane: &ControlPlaneProcess,
    [client, backend]: [&Proxy; 2],
    steps: &Steps,
) -> Result<()> {
    steps.say(format!("joining {NAME}, whose application answers every request with the status 500"));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let mut tasks = JoinSet::new();
    let settings = ProxySettings {
        address: "127.0.0.2",
        inbound_port: Some(backend.inbound_port()),
        ..ProxySettings::service(MESH, NAME, "backend", listener.local_addr()?.port())
    };
    tasks.spawn(async {
        drop(axum::serve(listener, axum::Router::new().fallback(StatusCode::INTERNAL_SERVER_ERROR)).await)
    });
    tasks.spawn(send_requests(sandbox::http_client().build()?, client.outbound_port(0).context("no outbound")?));
    let mut broken = Proxy::start(sandbox, control_plane, &settings).await?;

    let is_named = |report: &Value| report["findings"][0].to_string().contains(&format!("only at instance {NAME}"));
    control_plane.until("/check", CHANGE_LIMIT, is_named).await.context("check did not find the instance")?;
    steps
        .say(format!("kumactl check finds it:\n\n{}", run_kumactl(sandbox, &control_plane.api(), ["check"], 1).await?));

    broken.process().stop().await?;
    // The control plane may have removed it already.
    control_plane.delete(&format!("/meshes/{MESH}/dataplanes/{NAME}")).await.ok();
    let passes = |report: &Value| report["findings"][0]["severity"] != "error";
    control_plane.until("/check", CHANGE_LIMIT, passes).await.context("check still fails")?;
    steps.say(format!("{NAME} is removed, and kumactl check passes again"));
    Ok(())
}
