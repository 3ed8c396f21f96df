//! Real Envoys: how long each of them waits until a change is in force, as its workload sees it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use futures::StreamExt;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, RunningWorkload, Sandbox, Upstream};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::figures::percentiles;
use crate::mesh::MESH;
use crate::mesh::policies::{identity, timeout};

/// How long a change may take.
const LIMIT: Duration = Duration::from_secs(60);

/// How often each workload looks. A result is up to so much too long. More requests would take the processors from the
/// Envoys, which share this machine.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// How many Envoys start at once.
const STARTS: usize = 4;

/// What to run.
#[derive(Clone, Debug, Args)]
pub(crate) struct Flags {
    /// How many Envoys call a service.
    #[arg(long, default_value_t = 50)]
    envoys: usize,
    /// How often their route leads elsewhere.
    #[arg(long, default_value_t = 20)]
    rounds: usize,
}

/// A control plane, two services, and clients of the first of them.
struct Mesh {
    clients: Vec<Arc<Proxy>>,
    /// Ports of both services.
    ports: [u16; 2],
    control_plane: ControlPlaneProcess,
    _services: Vec<(RunningWorkload, Proxy)>,
}

const SERVICES: [&str; 2] = ["blue", "green"];

/// Runs the Envoys and prints how long they waited.
pub(crate) async fn run(flags: Flags) -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let mesh = Mesh::start(&sandbox, flags.envoys).await?;
    eprintln!("{} Envoys are ready", mesh.clients.len());
    let mut waits = Vec::new();
    for round in 0..flags.rounds {
        let took = mesh.round(round).await.with_context(|| format!("round {round}"))?;
        eprintln!("round {round}: {}", percentiles(&took));
        waits.extend(took);
    }
    let results = json!({"envoys": flags.envoys, "rounds": flags.rounds, "wait_ms": percentiles(&waits)});
    println!("{results:#}");
    Ok(())
}

impl Mesh {
    async fn start(sandbox: &Sandbox, clients: usize) -> Result<Self> {
        let control_plane =
            ControlPlaneProcess::start(sandbox, "kuma-cp", ControlPlaneSettings { variables: vec![] }).await?;
        control_plane.apply(&identity()).await?;
        control_plane.apply(&permission()).await?;
        let mut services = Vec::new();
        for name in SERVICES {
            let workload = RunningWorkload::start(name).await?;
            let settings = ProxySettings::service(MESH, &format!("{name}-1"), name, workload.port());
            let proxy = Proxy::start(sandbox, &control_plane, &settings).await?;
            services.push((workload, proxy));
        }
        let ports = [services[0].1.inbound_port(), services[1].1.inbound_port()];
        let start = async |number| {
            let settings = ProxySettings::client(
                MESH,
                &format!("client-{number}"),
                "client",
                vec![Upstream { kind: "MeshService", name: SERVICES[0].to_owned(), port: ports[0] }],
            );
            Proxy::start(sandbox, &control_plane, &settings).await.map(Arc::new)
        };
        let clients = futures::stream::iter(0..clients).map(start).buffer_unordered(STARTS);
        let clients: Vec<_> = clients.collect().await;
        let clients = clients.into_iter().collect::<Result<Vec<_>>>()?;
        let mesh = Self { clients, ports, control_plane, _services: services };
        mesh.until_all_see(SERVICES[0], Instant::now()).await?;
        Ok(mesh)
    }

    /// Their route leads to the other service, whose cluster they do not have, while all clusters change.
    async fn round(&self, round: usize) -> Result<Vec<Duration>> {
        let to = (round + 1) % 2;
        self.control_plane.apply(&timeout(10 + round)).await?;
        let began = Instant::now();
        self.control_plane.apply(&route(SERVICES[to], self.ports[to])).await?;
        self.until_all_see(SERVICES[to], began).await
    }

    /// How long after `began` each client was answered by this service.
    async fn until_all_see(&self, service: &'static str, began: Instant) -> Result<Vec<Duration>> {
        let look = async |client: Arc<Proxy>| {
            let mut looks = tokio::time::interval(LOOK_EVERY);
            looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            loop {
                looks.tick().await;
                let answer = client.call("/").await;
                if answer.as_ref().is_ok_and(|(status, body)| *status == 200 && body.starts_with(service)) {
                    return Ok(began.elapsed());
                }
                anyhow::ensure!(began.elapsed() < LIMIT, "{} still gets {answer:?}", client.name());
            }
        };
        futures::future::try_join_all(self.clients.iter().cloned().map(look)).await
    }
}

fn permission() -> Value {
    json!({
        "type": "MeshTrafficPermission", "mesh": MESH, "name": "allow",
        "spec": {"rules": [{"default": {"allow": [
            {"spiffeID": {"type": "Prefix", "value": "spiffe://default.default.mesh.local/"}},
        ]}}]},
    })
}

/// Requests to the first service go to this one.
fn route(service: &str, port: u16) -> Value {
    let named = |name: &str| json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}});
    let mut backend = named(service);
    backend["port"] = json!(port);
    json!({
        "type": "MeshHTTPRoute", "mesh": MESH, "name": "route",
        "spec": {
            "targetRef": {"kind": "Mesh"},
            "to": [{"targetRef": named(SERVICES[0]), "rules": [{
                "matches": [{"path": {"type": "PathPrefix", "value": "/"}}],
                "default": {"backendRefs": [backend]},
            }]}],
        },
    })
}
