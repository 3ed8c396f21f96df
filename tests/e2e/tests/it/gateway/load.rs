//! Slow clients, backends that restart or ignore an upgrade, and a gateway that stops.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::routing::get;
use nix::sys::signal::Signal;
use sandbox::{Proxy, ProxySettings, free_ports};
use serde_json::{Value, json};
use test_support::poll;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::edge::{expect, forward, route, rule, start_gateway};
use crate::application::{Application, read_head, request, start_router};
use crate::kumactl::Kumactl;
use crate::services::Services;
use crate::status::resource;
use crate::world::SOON;

const DOWNLOADS: u64 = 200;
/// A thousand downloads must fit into 512 MiB, with room for everything else.
const DOWNLOAD_BYTES_MAX: u64 = 350 << 10;

async fn read_heap_bytes(proxy: &Proxy) -> Result<u64> {
    let memory: Value = serde_json::from_str(&proxy.admin("/memory").await?)?;
    Ok(memory["allocated"].as_str().context("no heap")?.parse()?)
}

/// Returns when a proxy has stopped reading ahead.
async fn read_settled_heap_bytes(proxy: &Proxy) -> Result<u64> {
    let mut previous = 0;
    let read = async || {
        let bytes = read_heap_bytes(proxy).await?;
        Ok((std::mem::replace(&mut previous, bytes), bytes))
    };
    Ok(poll("the heap has settled", SOON, read, |(before, now)| before.abs_diff(*now) < 1 << 20).await?.1)
}

async fn start_download(port: u16) -> Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(16 << 10)?;
    let mut stream = socket.connect(([127, 0, 0, 1], port).into()).await?;
    stream.write_all(request("GET", "/download", "").as_bytes()).await?;
    Ok(stream)
}

/// Starts a mesh whose gateway has this much memory, and whose application, behind a sidecar with 512 MiB, sends endless downloads.
async fn start_downloads(gateway_memory_mib: u64) -> Result<(Services, u16)> {
    let endless =
        async || Body::from_stream(futures::stream::repeat(Ok::<_, Infallible>(Bytes::from_static(&[0; 64 << 10]))));
    let application = start_router(Router::new().route("/download", get(endless)).fallback(async || "small")).await?;
    let mut mesh = Services::with_protocol("http", &[("app", application)]).await?;
    let [port] = free_ports()?;
    start_gateway(&mut mesh, &json!([{"port": port, "protocol": "HTTP"}])).await?;
    for (proxy, memory_mib) in mesh.proxies.iter_mut().zip([512, gateway_memory_mib]) {
        let bytes = (memory_mib << 20).to_string();
        proxy.process().kill().await?;
        proxy.process().respawn(&[("KUMA_DATAPLANE_RESOURCES_MAX_MEMORY_BYTES", bytes.as_ref())])?;
        proxy.ready().await?;
    }
    mesh.apply("MeshHTTPRoute", "app", route(&[], &[rule("/", forward("app"))])).await?;
    Ok((mesh, port))
}

#[tokio::test]
async fn slow_downloads_stay_within_their_share_of_the_memory() -> Result<()> {
    let (mesh, port) = start_downloads(512).await?;
    let mut idle_bytes = Vec::new();
    for proxy in &mesh.proxies {
        idle_bytes.push(read_heap_bytes(proxy).await?);
    }
    let mut downloads = Vec::new();
    for _ in 0..DOWNLOADS {
        let mut stream = start_download(port).await?;
        ensure!(read_head(&mut stream).await?.contains(" 200 "));
        downloads.push(stream);
    }
    for (proxy, idle) in mesh.proxies.iter().zip(idle_bytes) {
        let each = read_settled_heap_bytes(proxy).await?.saturating_sub(idle) / DOWNLOADS;
        ensure!(each < DOWNLOAD_BYTES_MAX, "{} holds {each} bytes for each download", proxy.name());
    }
    expect(&mesh, &format!("a:{port}"), "small").await?;
    for stream in &mut downloads {
        stream.read_exact(&mut vec![0; 512 << 10]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn an_overloaded_gateway_resets_downloads_and_is_reported() -> Result<()> {
    let (mesh, port) = start_downloads(64).await?;
    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let mut downloads = Vec::new();
    let check = async || {
        for _ in 0..100.min(600 - downloads.len()) {
            downloads.push(start_download(port).await?);
        }
        Ok(kumactl.run(&["check"], "").await?.1)
    };
    poll("check fails", SOON, check, |output| output.contains("ProxyOverloaded") && output.contains("edge-1")).await?;
    expect(&mesh, &format!("a:{port}"), "small").await
}

#[tokio::test]
async fn a_large_request_is_retried_when_an_instance_has_stopped() -> Result<()> {
    let count = async |body: Bytes| body.len().to_string();
    let mut mesh =
        Services::with_protocol("http", &[("app", start_router(Router::new().fallback(count)).await?)]).await?;
    let [port, closed] = free_ports()?;
    start_gateway(&mut mesh, &json!([{"port": port, "protocol": "HTTP"}])).await?;
    mesh.apply("MeshHTTPRoute", "app", route(&[], &[rule("/", forward("app"))])).await?;
    let inbound_port = Some(mesh.proxies[0].inbound_port());
    let settings = ProxySettings {
        address: "127.0.0.2",
        inbound_port,
        ..ProxySettings::service("default", "stopped", "app", closed)
    };
    let _stopped = Proxy::launch(&mesh.sandbox, &mesh.control_plane, &settings).await?;
    let clusters = async || mesh.proxies[1].admin("/clusters").await;
    poll("the gateway knows the instance", SOON, clusters, |text| text.contains("127.0.0.2")).await?;
    let client = sandbox::http_client().build()?;
    for _ in 0..10 {
        let response = client.post(format!("http://127.0.0.1:{port}/")).body(vec![0; 900_000]).send().await?;
        ensure!(response.text().await? == "900000");
    }
    let retries = mesh.proxies[1].admin("/stats?filter=app.*upstream_rq_retry_success").await?;
    ensure!(
        !retries.is_empty() && !retries.trim_end().ends_with(": 0"),
        "no request has reached the instance: {retries}"
    );
    Ok(())
}

/// The bytes after an upgrade that the server has declined must not become a request of their own.
#[tokio::test]
async fn no_request_is_smuggled_behind_an_upgrade() -> Result<()> {
    let (sender, mut paths) = mpsc::unbounded_channel();
    let record = async |State(sender): State<mpsc::UnboundedSender<String>>, uri: http::Uri| {
        sender.send(uri.to_string()).unwrap_or_default()
    };
    let application = start_router(Router::new().fallback(record).with_state(sender)).await?;
    for protocol in ["http", "tcp"] {
        let mut mesh = Services::with_protocol(protocol, &[("app", application)]).await?;
        let [port] = free_ports()?;
        start_gateway(&mut mesh, &json!([{"port": port, "protocol": "HTTP"}])).await?;
        mesh.apply("MeshHTTPRoute", "app", route(&[], &[rule("/public", forward("app"))])).await?;
        for upgrade in ["websocket", "tcp", "derp"] {
            let head = format!("GET /public HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: {upgrade}\r\n\r\n");
            let smuggled = request("GET", "/private", "");
            let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
            stream.write_all((head + &smuggled).as_bytes()).await?;
            read_head(&mut stream).await?;
            drop(stream.write_all(smuggled.as_bytes()).await);
            expect(&mesh, &format!("a:{port}/public"), " 200 ").await?;
        }
    }
    let seen = Vec::from_iter(std::iter::from_fn(|| paths.try_recv().ok()));
    ensure!(!seen.contains(&"/private".to_owned()), "{seen:?}");
    Ok(())
}

#[tokio::test]
async fn a_stopping_gateway_fails_its_health_check_before_it_closes_its_ports() -> Result<()> {
    let delay = Duration::from_secs(6);
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let [port] = free_ports()?;
    let listeners = json!([{"port": port, "protocol": "HTTP"}]);
    start_gateway(&mut mesh, &listeners).await?;
    let conf = json!({"listeners": listeners, "shutdownDelay": format!("{}s", delay.as_secs())});
    mesh.control_plane.apply(&resource("MeshGateway", "edge", json!({"conf": conf}))).await?;
    mesh.apply("MeshHTTPRoute", "app", route(&[], &[rule("/", forward("app"))])).await?;
    let gateway = &mut mesh.proxies[1];
    poll(
        "the agent knows the delay",
        SOON,
        async || Ok(gateway.process().log()),
        |log| log.contains(r#""delay":"6s""#),
    )
    .await?;

    let stopped = Instant::now();
    gateway.process().signal(Signal::SIGTERM)?;
    poll("the health check fails", SOON, async || gateway.ask_readiness().await, |(status, _)| *status != 200).await?;
    expect(&mesh, &format!("a:{port}"), " 200 ").await?;
    mesh.proxies[1].process().ended(SOON).await?;
    ensure!(stopped.elapsed() >= delay, "it has stopped after {:?}", stopped.elapsed());
    Ok(())
}
