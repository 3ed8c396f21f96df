//! One control plane with two services, a client and a gateway.

use anyhow::{Context, Result, bail};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, RunningWorkload, Sandbox, Upstream};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::demo::{CHANGE_LIMIT, Demo, Steps, ms};
use crate::explore::RunningMesh;
use crate::resources::{MESH, is_ready, permission};
use crate::{bad_change, gateway, incident};

/// The identity of the client.
const CLIENT: &str = "spiffe://default.default.mesh.local/workload/client";

/// The running mesh.
pub(crate) struct OneZone {
    control_plane: ControlPlaneProcess,
    backend: Proxy,
    orders: Proxy,
    client: Proxy,
    gateway: Proxy,
    gateway_port: u16,
    _workloads: [RunningWorkload; 2],
}

impl Demo for OneZone {
    async fn start(sandbox: &Sandbox, steps: &Steps) -> Result<Self> {
        steps.say("starting kuma-cp with its embedded store");
        let settings = ControlPlaneSettings::with_encrypted_meshes();
        let control_plane = ControlPlaneProcess::start(sandbox, "kuma-cp", settings).await?;
        control_plane
            .until(&format!("/meshes/{MESH}/meshidentities/mesh-identity-all-{MESH}"), CHANGE_LIMIT, is_ready)
            .await
            .context("the identity did not become ready")?;
        steps.say("a new mesh is encrypted: it has a certificate authority and issues SPIFFE identities");
        join(sandbox, control_plane, steps).await
    }

    async fn show(&mut self, sandbox: &Sandbox, steps: &Steps) -> Result<()> {
        for proxy in [&self.backend, &self.orders, &self.client] {
            let certificates = proxy.admin("/certs").await.unwrap_or_default();
            let id = certificates.split('"').find(|part| part.starts_with("spiffe://") && part.contains("/workload/"));
            steps.say(format!("{} is {}", proxy.name(), id.unwrap_or("not asked for its certificate yet")));
        }
        let service = format!("/meshes/{MESH}/meshservices/backend");
        let tls = |service: &Value| service.pointer("/status/tls/status").is_some_and(|status| status == "Ready");
        self.control_plane.until(&service, CHANGE_LIMIT, tls).await.context("mTLS did not come up")?;
        steps.say("mTLS is on between all of them");

        let answered = self.client.call_until(CHANGE_LIMIT, |status, _| status == 200).await;
        let (status, _) = answered.context("a workload of the mesh was not let in")?;
        steps.say(format!("client -> backend with the default permission: {status}. Deleting that permission"));
        self.control_plane.delete(&format!("/meshes/{MESH}/meshtrafficpermissions/mesh-own-workloads-{MESH}")).await?;
        let denied = self.client.call_until(CHANGE_LIMIT, |status, _| status == 403).await;
        let (status, _) = denied.context("a request without permission was not denied")?;
        steps.say(format!("client -> backend without a permission: {status}, denied"));

        let backend = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "backend"}});
        let written = Instant::now();
        self.control_plane.apply(&permission("client-to-backend", &backend, &[CLIENT])).await?;
        let answered = self.client.call_until(CHANGE_LIMIT, |status, _| status == 200).await;
        let (status, body) = answered.context("a request with permission was not answered")?;
        let took = written.elapsed();
        steps.say(format!("client -> backend with a permission: {status}, \"{body}\""));
        steps.say(format!("from the write of the permission to the first answer: {}", ms(took)));

        let (status, _) = self.orders.call("/").await?;
        if status != 403 {
            bail!("orders has no permission and got {status}");
        }
        steps.say(format!("orders -> backend, which nobody permitted: {status}, denied"));
        incident::show(sandbox, &self.control_plane, [&self.client, &self.backend], steps).await?;
        let mistyped = permission("client-to-backend", &backend, &[&CLIENT.replace("client", "clinet")]);
        bad_change::show(sandbox, &self.control_plane, &self.client, &mistyped, steps).await
    }

    fn running(&mut self) -> RunningMesh<'_> {
        RunningMesh {
            control_planes: vec![("default", &mut self.control_plane)],
            calls: vec![
                ("client -> backend", self.client.outbound_port(0)),
                ("orders -> backend, denied", self.orders.outbound_port(0)),
                ("gateway -> orders", Some(self.gateway_port)),
            ],
        }
    }

    async fn stop(mut self) -> Result<()> {
        for proxy in [&mut self.gateway, &mut self.client, &mut self.backend, &mut self.orders] {
            proxy.process().stop().await?;
        }
        self.control_plane.process().stop().await?;
        Ok(())
    }
}

/// Joins two services and a client, as VMs would: each with a token, through `kuma-dp`.
async fn join(sandbox: &Sandbox, control_plane: ControlPlaneProcess, steps: &Steps) -> Result<OneZone> {
    let workloads = [RunningWorkload::start("backend").await?, RunningWorkload::start("orders").await?];
    let backend = ProxySettings::service(MESH, "backend-1", "backend", workloads[0].port());
    steps.say("joining the services backend and orders through kuma-dp");
    let backend = Proxy::start(sandbox, &control_plane, &backend).await?;
    let port = backend.inbound_port();
    let outbounds = vec![Upstream { kind: "MeshService", name: "backend".to_owned(), port }];
    let orders = ProxySettings {
        outbounds: outbounds.clone(),
        ..ProxySettings::service(MESH, "orders-1", "orders", workloads[1].port())
    };
    let orders = Proxy::start(sandbox, &control_plane, &orders).await?;
    steps.say("joining the client");
    let client = ProxySettings::client(MESH, "client-1", "client", outbounds);
    let client = Proxy::start(sandbox, &control_plane, &client).await?;
    let (gateway, gateway_port) = gateway::start(sandbox, &control_plane, steps).await?;
    Ok(OneZone { control_plane, backend, orders, client, gateway, gateway_port, _workloads: workloads })
}
