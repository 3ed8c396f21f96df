//! Changes of a gateway fail no request, and close no connection.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use sandbox::{free_ports, http_client};
use serde_json::json;
use test_support::short_or_long;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

use super::edge::{TestCa, expect, forward, https, route, rule, set_listeners, start_gateway};
use crate::application::{Application, echo, start_router, upgrade};
use crate::kumactl::Kumactl;
use crate::services::Services;
use crate::status::resource;
use crate::world::SOON;

/// A client of `https://shop.test`, which keeps its connections or opens one for each request.
fn build_client(ca: &TestCa, keeps_connections: bool) -> Result<reqwest::Client> {
    let builder = http_client().tls_certs_only([reqwest::Certificate::from_pem(ca.pem().as_bytes())?]).http1_only();
    Ok(builder
        .resolve("shop.test", ([127, 0, 0, 1], 0).into())
        .pool_max_idle_per_host(keeps_connections.into())
        .build()?)
}

/// Runs `change` while two clients send POSTs.
async fn under_load(ca: &TestCa, port: u16, change: impl Future<Output = Result<()>>) -> Result<()> {
    let post = async |keeps_connections| -> Result<Infallible> {
        let client = build_client(ca, keeps_connections)?;
        let mut pace = tokio::time::interval(Duration::from_millis(20));
        loop {
            pace.tick().await;
            client
                .post(format!("https://shop.test:{port}/load"))
                .body("order")
                .send()
                .await?
                .error_for_status()?
                .bytes()
                .await?;
        }
    };
    tokio::select! {
        changed = change => changed,
        Err(error) = post(true) => Err(error.context("a request on an open connection failed")),
        Err(error) = post(false) => Err(error.context("a request on a new connection failed")),
    }
}

/// Adds routes one after the other, and prints the times from each write to its first answer.
async fn add_routes(mesh: &Services, port: u16) -> Result<()> {
    let client = http_client().build()?;
    let mut times = Vec::new();
    for number in 0..short_or_long(20, 1000) {
        let host = format!("{number}.plain.test");
        let start = Instant::now();
        let mut spec = route(&[&host], &[rule("/", forward("new"))]);
        spec["targetRef"]["sectionName"] = json!(port.to_string());
        mesh.control_plane.write(&resource("MeshHTTPRoute", &format!("route-{number}"), spec)).await?;
        let mut pace = tokio::time::interval(Duration::from_millis(3));
        loop {
            pace.tick().await;
            match client.get(format!("http://127.0.0.1:{port}")).header("host", &host).send().await?.status().as_u16() {
                200 => break times.push(start.elapsed()),
                status => ensure!(status == 404 && start.elapsed() < SOON, "route {number} answers {status}"),
            }
        }
    }
    for (index, hundred) in times.chunks_mut(100).enumerate() {
        hundred.sort();
        println!("after {} routes, a new one answers in {:.0?} (median)", 100 * index, hundred[hundred.len() / 2]);
    }
    let kumactl = Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let explanation = kumactl.ok(&["explain", "request", &format!("http://7.plain.test:{port}")], "").await?;
    ensure!(explanation.contains("route-7"), explanation);
    Ok(())
}

#[tokio::test]
async fn routes_certificates_and_a_reload_lose_nothing() -> Result<()> {
    let application = Application::start("app", None).await?;
    let [plain, secure, tcp] = free_ports()?;
    let orders = start_router(axum::Router::new().fallback(async |body: String| body)).await?;
    let mut mesh =
        Services::with_protocol("http", &[("app", application.port()), ("orders", orders), ("new", orders)]).await?;
    let ca = TestCa::new(&mesh.sandbox)?;
    for (name, hostname) in
        [("shop", "shop.test"), ("renewed", "shop.test"), ("blog", "blog.test"), ("news", "news.test")]
    {
        ca.store(&mesh, name, hostname).await?;
    }
    let others = [json!({"port": plain, "protocol": "HTTP"}), json!({"port": tcp, "protocol": "TCP"})];
    start_gateway(&mut mesh, &json!([others[0], others[1], https(secure, "*", &["shop"])])).await?;
    let rules = [rule("/load", forward("orders")), rule("/socket", forward("app"))];
    mesh.apply("MeshHTTPRoute", "app", route(&["app", "shop.test"], &rules)).await?;
    mesh.apply("MeshTCPRoute", "app", route(&[], &[json!({"default": forward("app")})])).await?;
    let mut sockets = [upgrade(plain, "/socket", "websocket").await?, upgrade(tcp, "/", "websocket").await?];
    let request = build_client(&ca, true)?.get(format!("https://shop.test:{secure}/socket"));
    let mut encrypted =
        request.header("connection", "upgrade").header("upgrade", "websocket").send().await?.upgrade().await?;
    let pid = mesh.proxies[3].process().id().context("the gateway has stopped")?;
    let change = async {
        add_routes(&mesh, plain).await?;
        mesh.apply("MeshTCPRoute", "app", route(&[], &[json!({"default": forward("new")})])).await?;
        let further = json!({"port": plain, "protocol": "HTTP", "hostname": "news.test"});
        let listeners = json!([
            further,
            others[0],
            others[1],
            https(secure, "*", &["blog", "renewed"]),
            https(secure, "news.test", &["news"])
        ]);
        set_listeners(&mesh, &listeners).await?;
        for (host, subject) in [("shop", "renewed"), ("blog", "blog"), ("news", "news")] {
            expect(&mesh, &format!("https://{host}.test:{secure}"), &format!("CN={subject}")).await?;
        }
        let reload = tokio::process::Command::new(mesh.sandbox.bin("kuma-dp"))
            .args(["reload", &format!("--pid={pid}")])
            .output()
            .await?;
        ensure!(reload.status.success(), "{reload:?}");
        mesh.apply("MeshHTTPRoute", "late", route(&["late"], &[rule("/", forward("app"))])).await?;
        expect(&mesh, &format!("late:{plain}"), "app: GET").await
    };
    let mut use_sockets = async || {
        for socket in &mut sockets {
            echo(socket, "still open").await?;
        }
        encrypted.write_u8(7).await?;
        ensure!(encrypted.read_u8().await? == 7);
        Ok(())
    };
    // A thousand routes can take longer than the idle timeout of a stream.
    let mut changed = pin!(under_load(&ca, secure, change));
    let mut pace = tokio::time::interval(Duration::from_secs(30));
    loop {
        tokio::select! {
            result = &mut changed => break result?,
            _ = pace.tick() => use_sockets().await?,
        }
    }
    use_sockets().await
}
