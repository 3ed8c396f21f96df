//! Two zones with the same service in both, another one in west alone, and a client in each.

use anyhow::Result;
use serde_json::json;

use crate::Sandbox;
use crate::control_plane::ControlPlaneProcess;
use crate::ports::free_port;
use crate::proxy::{JoinRole, Proxy};
use crate::resources::{identity, mesh_with_trust, multi_zone_service};
use crate::workload::RunningWorkload;
use crate::zone::SandboxZone;

/// The name, workload and address of each instance of a service. All have the same port.
const INSTANCES: [(&str, &str, &str); 3] = [
    ("east-backend", "backend", "127.0.0.2"),
    ("west-backend", "backend", "127.0.0.3"),
    ("west-orders", "orders", "127.0.0.4"),
];

/// The port of the external service.
const BANK_PORT: u16 = 443;

/// The running zones.
#[derive(Debug)]
pub struct TwoZones {
    /// The zone east.
    pub east: SandboxZone,
    /// The zone west.
    pub west: SandboxZone,
    /// The service `backend`, in east and in west.
    pub backends: [Proxy; 2],
    /// The service `orders`, which runs in west alone.
    pub orders: Proxy,
    /// A client in east and one in west. Their outbounds are [`TwoZones::BACKEND`] and those after it.
    pub clients: [Proxy; 2],
    workloads: [RunningWorkload; 3],
}

impl TwoZones {
    /// The outbound of clients to the MeshMultiZoneService `backend`.
    pub const BACKEND: usize = 0;
    /// The outbound of clients to the service `orders` in west.
    pub const ORDERS: usize = 1;
    /// The outbound of clients to a MeshExternalService `bank`; see [`TwoZones::start_bank`].
    pub const BANK: usize = 2;

    /// Starts the zones. They connect to a port of the global control plane: its own, or one that leads there.
    /// Certificates live for `expiry`. Nothing is permitted yet. Each step is told to `step`.
    ///
    /// # Errors
    /// When something does not come up.
    pub async fn start(
        sandbox: &Sandbox,
        global: &ControlPlaneProcess,
        port: u16,
        expiry: &str,
        step: impl Fn(&str),
    ) -> Result<Self> {
        step("a MeshIdentity and a label on the Mesh: each zone will have its own CA, and trust those of the others");
        global.apply(&identity(expiry)).await?;
        global.apply(&mesh_with_trust()).await?;
        Self::join(sandbox, global, port, step).await
    }

    /// The same with the identities and the permissions that the mesh already has.
    ///
    /// # Errors
    /// When something does not come up.
    pub async fn join(sandbox: &Sandbox, global: &ControlPlaneProcess, port: u16, step: impl Fn(&str)) -> Result<Self> {
        step("joining the zones east and west, each with a zone ingress and a zone egress");
        step("  kumactl generate join-token --zone east       prints: kuma-cp join TOKEN");
        step("  kumactl generate join-token --zone-ingress    prints: kuma-dp join TOKEN");
        let (east, west) = tokio::try_join!(
            Box::pin(SandboxZone::start(sandbox, "east", global, port)),
            Box::pin(SandboxZone::start(sandbox, "west", global, port)),
        )?;

        step("joining the service backend in both zones, orders in west alone, and a client in each");
        step("  kumactl generate join-token --workload orders, then: kuma-dp join TOKEN --service-port PORT");
        let workloads = [
            RunningWorkload::start("backend in east").await?,
            RunningWorkload::start("backend in west").await?,
            RunningWorkload::start("orders in west").await?,
        ];
        let port = free_port()?;
        let join = |zone, at| Box::pin(join_instance(sandbox, zone, &workloads, at, port));
        let (east_backend, west_backend, orders) = tokio::try_join!(join(&east, 0), join(&west, 1), join(&west, 2))?;
        global.apply(&multi_zone_service("backend", port)).await?;
        let destinations = destinations(port);
        let (east_client, west_client) = tokio::try_join!(
            Proxy::join(sandbox, &east.control_plane, "east-client", JoinRole::Client(&destinations)),
            Proxy::join(sandbox, &west.control_plane, "west-client", JoinRole::Client(&destinations)),
        )?;
        let backends = [east_backend, west_backend];
        let clients = [east_client, west_client];
        Ok(Self { east, west, backends, orders, clients, workloads })
    }

    /// Starts a workload outside the mesh, and creates the MeshExternalService `bank` for it.
    ///
    /// # Errors
    /// When the workload cannot listen, or the write is refused.
    pub async fn start_bank(global: &ControlPlaneProcess) -> Result<RunningWorkload> {
        let bank = RunningWorkload::start("bank").await?;
        let spec = json!({
            "match": {"type": "HostnameGenerator", "port": BANK_PORT, "protocol": "http"},
            "endpoints": [{"address": "127.0.0.1", "port": bank.port()}],
        });
        global.apply(&json!({"type": "MeshExternalService", "mesh": "default", "name": "bank", "spec": spec})).await?;
        Ok(bank)
    }

    /// Joins one more client to a zone.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn join_client(&self, sandbox: &Sandbox, zone: &SandboxZone, name: &str) -> Result<Proxy> {
        let destinations = destinations(self.orders.inbound_port());
        Proxy::join(sandbox, &zone.control_plane, name, JoinRole::Client(&destinations)).await
    }

    /// Starts the service `backend` in east again.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn restart_backend(&mut self, sandbox: &Sandbox) -> Result<()> {
        self.backends[0] = join_instance(sandbox, &self.east, &self.workloads, 0, self.orders.inbound_port()).await?;
        Ok(())
    }

    /// Stops everything in order.
    ///
    /// # Errors
    /// When a process cannot be waited for.
    pub async fn stop(&mut self) -> Result<()> {
        for proxy in self.clients.iter_mut().chain(&mut self.backends).chain([&mut self.orders]) {
            proxy.process().stop().await?;
        }
        self.east.stop().await?;
        self.west.stop().await
    }
}

async fn join_instance(
    sandbox: &Sandbox,
    zone: &SandboxZone,
    workloads: &[RunningWorkload; 3],
    at: usize,
    port: u16,
) -> Result<Proxy> {
    let (name, workload, address) = INSTANCES[at];
    let role = JoinRole::Service { workload, address, port, service_port: workloads[at].port() };
    Proxy::join(sandbox, &zone.control_plane, name, role).await
}

fn destinations(port: u16) -> [String; 3] {
    [format!("backend@any:{port}"), format!("orders@west:{port}"), format!("bank@external:{BANK_PORT}")]
}
