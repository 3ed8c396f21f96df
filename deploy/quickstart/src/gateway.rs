//! A gateway that lets clients outside the mesh call a service.

use anyhow::{Context, Result};
use sandbox::{Calls, ControlPlaneProcess, JoinRole, Proxy, Sandbox, free_port};
use serde_json::json;

use crate::demo::{CHANGE_LIMIT, Steps};
use crate::resources::{MESH, permission};

const IDENTITY: &str = "spiffe://default.default.mesh.local/workload/edge";

/// Publishes the service `orders`. Returns the instance of the gateway, and its port.
pub(crate) async fn start(
    sandbox: &Sandbox,
    control_plane: &ControlPlaneProcess,
    steps: &Steps,
) -> Result<(Proxy, u16)> {
    let port = free_port()?;
    let named = |kind: &str, name: &str| json!({"kind": kind, "labels": {"kuma.io/display-name": name}});
    let rule = json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "default": {"backendRefs": [named("MeshService", "orders")]}});
    for (kind, spec) in [
        ("MeshGateway", json!({"conf": {"listeners": [{"port": port, "protocol": "HTTP"}]}})),
        (
            "MeshHTTPRoute",
            json!({"targetRef": named("MeshGateway", "edge"), "to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule]}]}),
        ),
    ] {
        control_plane.apply(&json!({"type": kind, "mesh": MESH, "name": "edge", "spec": spec})).await?;
    }
    let orders = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "orders"}});
    control_plane.apply(&permission("edge-to-orders", &orders, &[IDENTITY])).await?;
    let instance = Proxy::join(sandbox, control_plane, "edge-1", JoinRole::Gateway("127.0.0.1")).await?;
    let mut calls = Calls::start(port, std::time::Duration::from_millis(100))?;
    calls
        .until(CHANGE_LIMIT, |made| made.iter().any(|call| call.is_from("orders")))
        .await
        .context("the gateway did not answer")?;
    steps.say("outside -> orders, through the gateway edge with a route and a permission: 200");
    Ok((instance, port))
}
