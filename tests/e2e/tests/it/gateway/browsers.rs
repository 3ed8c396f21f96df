//! Real browsers open WebSockets through a gateway, from a page that they have loaded with HTTP/2.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::response::Html;
use axum::routing::{get, post};
use sandbox::{Process, Sandbox, free_ports};
use serde_json::json;
use test_support::has_program;
use tokio::sync::mpsc;

use super::edge::{TestCa, forward, https, route, rule, start_gateway};
use crate::application::start_router;
use crate::services::Services;
use crate::world::SOON;

/// Debian installs its Python modules only for this interpreter.
const PYTHON: &str = "/usr/bin/python3";
pub(super) const BROWSER_TIMEOUT: Duration = Duration::from_secs(180);
const PAGE: &str = "<script type=module>
const echo = path => new Promise(resolve => {
    const socket = new WebSocket(`wss://${location.host}/${path}`);
    socket.onopen = () => socket.send(path);
    socket.onmessage = message => resolve(message.data);
    socket.onerror = () => resolve('failed');
});
const protocol = performance.getEntriesByType('navigation')[0].nextHopProtocol;
fetch('/result', {method: 'POST', body: `${protocol} ${await echo('aiohttp')} ${await echo('websockets')}`});
</script>";
/// All names lead to loopback, also those that Firefox asks for on its own.
const FIREFOX_PREFERENCES: &str = r#"user_pref("network.dns.forceResolve", "127.0.0.1");
user_pref("network.trr.mode", 5);
user_pref("network.proxy.type", 0);
"#;

pub(super) fn start(sandbox: &Sandbox, program: &str, arguments: &[&str]) -> Result<Process> {
    let name = program.rsplit('/').next().unwrap_or(program);
    let home = [("HOME", sandbox.dir().display().to_string())];
    Process::start(name, Path::new(program), arguments, &home, sandbox.dir().join(format!("{name}.log")))
}

pub(super) fn start_chromium(sandbox: &Sandbox, url: &str) -> Result<Process> {
    let flags = ["--headless", "--no-sandbox", "--no-proxy-server", "--ignore-certificate-errors"];
    // Each start gets a profile without cookies.
    let profile = format!("--user-data-dir={}", tempfile::tempdir_in(sandbox.dir())?.keep().display());
    start(sandbox, "chromium", &[&flags[..], &[&profile, "--host-resolver-rules=MAP * 127.0.0.1", url]].concat())
}

fn start_firefox(sandbox: &Sandbox, url: &str) -> Result<Process> {
    let profile = sandbox.dir().join("firefox");
    std::fs::create_dir(&profile)?;
    std::fs::write(profile.join("user.js"), FIREFOX_PREFERENCES)?;
    let add_ca = ["-A", "-n", "test", "-t", "C,,", "-i", "../ca.pem", "-d", "sql:."];
    ensure!(Command::new("certutil").args(add_ca).current_dir(&profile).status()?.success(), "certutil failed");
    start(sandbox, "firefox-esr", &["--headless", "--no-remote", "--profile", &profile.display().to_string(), url])
}

#[tokio::test]
async fn browsers_open_websockets_from_an_https_page() -> Result<()> {
    if !["chromium", "firefox-esr", "certutil"].into_iter().all(has_program) {
        return Ok(());
    }
    let [port, aiohttp, websockets] = free_ports()?;
    let (sender, mut results) = mpsc::unbounded_channel();
    let report = async move |result: String| sender.send(result).unwrap_or_default();
    let page = start_router(Router::new().route("/", get(Html(PAGE))).route("/result", post(report))).await?;
    let applications = [("page", page), ("aiohttp", aiohttp), ("websockets", websockets)];
    let scripts = Sandbox::new().await?;
    let arguments = ["-c", include_str!("websocket_servers.py"), &aiohttp.to_string(), &websockets.to_string()];
    let mut servers = start(&scripts, PYTHON, &arguments)?;
    let listens = async || tokio::net::TcpStream::connect(("127.0.0.1", websockets)).await.is_ok();
    servers.wait_until("listening", SOON, listens).await?;

    let mut mesh = Services::with_protocol("http", &applications).await?;
    TestCa::new(&mesh.sandbox)?.store(&mesh, "shop", "shop.test").await?;
    start_gateway(&mut mesh, &json!([https(port, "shop.test", &["shop"])])).await?;
    let rules = [("/", "page"), ("/aiohttp", "aiohttp"), ("/websockets", "websockets")];
    mesh.apply("MeshHTTPRoute", "shop", route(&[], &rules.map(|(path, name)| rule(path, forward(name))))).await?;
    for start_browser in [start_chromium, start_firefox] {
        let mut browser = start_browser(&mesh.sandbox, &format!("https://shop.test:{port}/"))?;
        let result = tokio::time::timeout(BROWSER_TIMEOUT, results.recv()).await.with_context(|| browser.log_tail())?;
        assert_eq!(result.as_deref(), Some("h2 aiohttp websockets"), "{browser:?}");
        browser.stop().await?;
    }
    Ok(())
}
