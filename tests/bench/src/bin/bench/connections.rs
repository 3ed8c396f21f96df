//! New TCP connections through two real sidecars with mTLS: their rate, and the CPU time that Envoy needs for one.
//!
//! Only the endpoint that began a TLS session can resume it, so services with one and with three instances are measured.
//! The meshes take turns, so that other load on the machine affects them alike.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, Sandbox, Upstream, resources};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

const TIMEOUT: Duration = Duration::from_secs(60);
/// How long one service of one mesh is called in each round.
const TURN: Duration = Duration::from_secs(1);
/// The services, and the label that selects their instances.
const SERVICES: [(&str, &str, &str); 2] =
    [("one-instance", "instance", "a"), ("three-instances", "kuma.io/workload", "server")];

#[derive(Debug, clap::Args)]
pub(crate) struct Flags {
    /// Another kuma-cp program to compare with
    #[arg(long)]
    other_kuma_cp: Option<PathBuf>,
    /// Connections that are opened at the same time
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..))]
    concurrency: u32,
    /// How often each service is called for a second
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
}

/// The meshes that are compared.
#[derive(Clone, Copy)]
enum Variant<'a> {
    Default,
    /// TLS 1.2 with `policies.resumeTls12Sessions`.
    Resumption,
    /// Another control plane with its defaults.
    Other(&'a Path),
}

struct Mesh {
    client: Proxy,
    servers: Vec<Proxy>,
    _control_plane: ControlPlaneProcess,
    _sandbox: Sandbox,
}

/// The sums of all rounds for one service.
#[derive(Clone, Copy, Default)]
struct Totals {
    connections: u32,
    resumed: u32,
    elapsed: Duration,
    cpu: Duration,
}

pub(crate) async fn run(flags: &Flags) -> Result<Value> {
    let workload = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    tokio::select! {
        figures = compare(flags, workload.local_addr()?.port()) => figures,
        error = serve(&workload) => Err(error).context("the workload failed"),
    }
}

async fn compare(flags: &Flags, workload_port: u16) -> Result<Value> {
    let mut variants = vec![("default", Variant::Default), ("resumption", Variant::Resumption)];
    variants.extend(flags.other_kuma_cp.as_deref().map(|program| ("other", Variant::Other(program))));
    let meshes = try_join_all(variants.iter().map(|(_, variant)| Mesh::start(*variant, workload_port))).await?;
    let mut figures = json!({});
    for (outbound, (service, ..)) in SERVICES.into_iter().enumerate() {
        let mut totals = vec![Totals::default(); meshes.len()];
        for _ in 0..flags.rounds {
            for (mesh, totals) in meshes.iter().zip(&mut totals) {
                mesh.measure(outbound, flags.concurrency, totals).await?;
            }
        }
        for ((name, _), own) in variants.iter().zip(&totals) {
            figures[service][name] = own.figures(totals[0]);
        }
    }
    Ok(figures)
}

impl Mesh {
    async fn start(variant: Variant<'_>, workload_port: u16) -> Result<Self> {
        let sandbox = Sandbox::new().await?;
        let control_plane = start_control_plane(&sandbox, variant).await?;
        let settings = |name, workload| ProxySettings {
            protocol: "tcp",
            labels: vec![("instance", name)],
            ..ProxySettings::service("default", name, workload, workload_port)
        };
        let servers = ["a", "b", "c"].map(|name| settings(name, "server"));
        let servers = try_join_all(servers.iter().map(|server| Proxy::start(&sandbox, &control_plane, server))).await?;
        // The client has an inbound, because Kuma applies no policies otherwise.
        let mut client = settings("client", "client");
        for (name, label, value) in SERVICES {
            control_plane.apply(&resources::service(name, "tcp", &json!({label: value}))).await?;
            let has_mtls = |service: &Value| service["status"]["tls"]["status"] == "Ready";
            control_plane.until(&format!("/meshes/default/meshservices/{name}"), TIMEOUT, has_mtls).await?;
            client.outbounds.push(Upstream { kind: "MeshService", name: name.to_owned(), port: 80 });
        }
        let mut client = Proxy::start(&sandbox, &control_plane, &client).await?;
        for outbound in 0..SERVICES.len() {
            let port = client.outbound_port(outbound).context("no outbound")?;
            let is_connected = async || try_join_all((0..30).map(|_| call(port))).await.is_ok();
            client.process().wait_until("connecting", TIMEOUT, is_connected).await?;
        }
        Ok(Self { client, servers, _control_plane: control_plane, _sandbox: sandbox })
    }

    async fn measure(&self, outbound: usize, concurrency: u32, totals: &mut Totals) -> Result<()> {
        let port = self.client.outbound_port(outbound).context("no outbound")?;
        let before = self.client.handshakes().await?;
        let cpu_before = self.envoy_cpu().await?;
        let start = Instant::now();
        let caller = async || {
            let mut connections = 0;
            while start.elapsed() < TURN {
                call(port).await.context("a connection failed")?;
                connections += 1;
            }
            anyhow::Ok(connections)
        };
        let connections: u32 = try_join_all((0..concurrency).map(|_| caller())).await?.iter().sum();
        totals.elapsed += start.elapsed();
        totals.cpu += self.envoy_cpu().await?.saturating_sub(cpu_before);
        let after = self.client.handshakes().await?;
        ensure!(after.total - before.total >= connections, "some connections had no TLS");
        totals.resumed += after.resumed - before.resumed;
        totals.connections += connections;
        Ok(())
    }

    /// The CPU time of all Envoys so far.
    async fn envoy_cpu(&self) -> Result<Duration> {
        let mut ticks = 0;
        for proxy in self.servers.iter().chain([&self.client]) {
            let stat = std::fs::read_to_string(format!("/proc/{}/stat", proxy.envoy_pid().await?))?;
            // Fields 14 and 15 of proc(5), in hundredths of a second. Field 2 ends with the parenthesis.
            for field in stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(11).take(2) {
                ticks += field.parse::<u64>()?;
            }
        }
        Ok(Duration::from_millis(ticks * 10))
    }
}

impl Totals {
    fn figures(self, default: Self) -> Value {
        let rate = |totals: Self| f64::from(totals.connections) / totals.elapsed.as_secs_f64();
        let cpu_us = |totals: Self| totals.cpu.as_secs_f64() * 1e6 / f64::from(totals.connections);
        let ratio = |own: f64, base: f64| (own / base * 100.0).round() / 100.0;
        json!({
            "connections_per_s": rate(self).round(),
            "envoy_cpu_per_connection_us": cpu_us(self).round(),
            "resumed_share": ratio(self.resumed.into(), self.connections.into()),
            "rate_to_default": ratio(rate(self), rate(default)),
            "cpu_to_default": ratio(cpu_us(self), cpu_us(default)),
        })
    }
}

/// Starts a control plane whose mesh has mTLS and permits all calls.
async fn start_control_plane(sandbox: &Sandbox, variant: Variant<'_>) -> Result<ControlPlaneProcess> {
    let everybody = json!({"spiffeID": {"type": "Prefix", "value": "spiffe://default.default.mesh.local/"}});
    let mut policies = vec![("MeshTrafficPermission", json!({"allow": [everybody]}))];
    let mut settings = ControlPlaneSettings::default();
    if matches!(variant, Variant::Resumption) {
        settings.variables.push(("KUMA_POLICIES_RESUME_TLS12_SESSIONS", "true".to_owned()));
        policies.push(("MeshTLS", json!({"tlsVersion": {"max": "TLS12"}})));
    }
    let mut control_plane = match variant {
        Variant::Default | Variant::Resumption => ControlPlaneProcess::launch(sandbox, "kuma-cp", settings, &[])?,
        Variant::Other(program) => ControlPlaneProcess::launch_kuma(sandbox, program, "kuma-cp", settings)?,
    };
    control_plane.ready(TIMEOUT).await?;
    control_plane.until("/meshes/default", TIMEOUT, |_| true).await?;
    control_plane.apply(&resources::identity("24h")).await?;
    for (kind, conf) in policies {
        let spec = json!({"rules": [{"default": conf}]});
        control_plane.apply(&json!({"type": kind, "mesh": "default", "name": "all", "spec": spec})).await?;
    }
    Ok(control_plane)
}

/// Opens a connection and exchanges one byte.
async fn call(port: u16) -> Result<()> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    stream.write_u8(1).await?;
    tokio::time::timeout(TIMEOUT, stream.read_u8()).await??;
    Ok(())
}

/// Echoes one byte on each connection. The caller reports a connection that fails.
async fn serve(listener: &TcpListener) -> std::io::Error {
    loop {
        let mut stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => return error,
        };
        tokio::spawn(async move {
            let byte = stream.read_u8().await?;
            stream.write_u8(byte).await
        });
    }
}
