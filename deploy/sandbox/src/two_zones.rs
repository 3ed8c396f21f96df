//! Two zones with the same service in both, another one in west alone, and a client in each.

use anyhow::Result;

use crate::Sandbox;
use crate::control_plane::ControlPlaneProcess;
use crate::proxy::{Proxy, ProxySettings, Upstream};
use crate::resources::{identity, mesh_with_trust, multi_zone_service};
use crate::workload::RunningWorkload;
use crate::zone::SandboxZone;

const MESH: &str = "default";

/// The port of the service that runs in both zones.
const BACKEND_PORT: u16 = 80;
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
    /// The outbound of clients to a MeshExternalService `bank`, if somebody creates one.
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
        step("starting the zones east and west, each with its own control plane, zone ingress and zone egress");
        let (mut east, mut west) = tokio::try_join!(
            SandboxZone::start(sandbox, MESH, "east", global, port),
            SandboxZone::start(sandbox, MESH, "west", global, port),
        )?;
        global.apply(&identity(expiry)).await?;
        global.apply(&mesh_with_trust()).await?;
        step("a MeshIdentity on the global one: each zone has a certificate authority, and trusts that of the other");

        step("joining the service backend in both zones, orders in west alone, and a client in each");
        let workloads = [
            RunningWorkload::start("backend in east").await?,
            RunningWorkload::start("backend in west").await?,
            RunningWorkload::start("orders in west").await?,
        ];
        let join = async |zone: &SandboxZone, settings: ProxySettings| {
            Proxy::start(sandbox, &zone.control_plane, &settings).await
        };
        let service = |name: &str, service_name: &str, at: usize| service(name, service_name, &workloads[at]);
        let (east_backend, west_backend, orders) = tokio::try_join!(
            join(&east, service("east-backend", "backend", 0)),
            join(&west, service("west-backend", "backend", 1)),
            join(&west, service("west-orders", "orders", 2)),
        )?;
        global.apply(&multi_zone_service("backend", BACKEND_PORT)).await?;
        let (east_client, west_client) = tokio::try_join!(
            join(&east, client("east-client", orders.inbound_port())),
            join(&west, client("west-client", orders.inbound_port())),
        )?;
        tokio::try_join!(east.ready(), west.ready())?;
        let (backends, clients) = ([east_backend, west_backend], [east_client, west_client]);
        Ok(Self { east, west, backends, orders, clients, workloads })
    }

    /// Joins one more client to a zone.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn join_client(&self, sandbox: &Sandbox, zone: &SandboxZone, name: &str) -> Result<Proxy> {
        Proxy::start(sandbox, &zone.control_plane, &client(name, self.orders.inbound_port())).await
    }

    /// Starts the service `backend` in east again.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn restart_backend(&mut self, sandbox: &Sandbox) -> Result<()> {
        let settings = service("east-backend", "backend", &self.workloads[0]);
        self.backends[0] = Proxy::start(sandbox, &self.east.control_plane, &settings).await?;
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

/// Probed, so that no request goes to a proxy that has just started.
fn service(name: &str, service: &str, workload: &RunningWorkload) -> ProxySettings {
    ProxySettings { is_probed: true, ..ProxySettings::service(MESH, name, service, workload.port()) }
}

fn client(name: &str, orders_port: u16) -> ProxySettings {
    let to = |kind, name: &str, zone, port| Upstream { kind, name: name.to_owned(), zone, port };
    let outbounds = vec![
        to("MeshMultiZoneService", "backend", None, BACKEND_PORT),
        to("MeshService", "orders", Some("west"), orders_port),
        to("MeshExternalService", "bank", None, BANK_PORT),
    ];
    ProxySettings::client(MESH, name, "client", outbounds)
}
