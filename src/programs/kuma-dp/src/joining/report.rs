//! Waits until a joined proxy is ready, and prints what Envoy and the application do.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::StatusCode;
use model::kinds::mesh_gateway::GATEWAY_LISTENER;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::network::accepts;
use super::proxy::{JoinedProxy, local};
use super::redirect::RuleInputs;
use super::state::{StateDir, read_json};
use crate::envoy::admin::{AdminAddress, AdminClient};
use crate::health::readiness::bind_address;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Longer than the readiness reporter waits for Envoy. After it, the request is repeated.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// What is known about a proxy that is ready.
struct EnvoyFacts {
    listeners: Vec<SocketAddr>,
    gateway_ports: Vec<String>,
    spiffe_id: Option<String>,
    /// What does not work, or could not be verified.
    limits: Vec<String>,
    is_application_up: bool,
}

/// Prints one line of the report.
pub(super) fn line(topic: &str, text: &str) {
    println!("  {:<15}{text}", format!("{topic}:"));
}

/// Prints the report as soon as the proxy is ready. Its last line starts with `Ready`.
///
/// # Errors
/// Why the proxy is not ready after `timeout`.
pub(super) async fn when_ready(state: &StateDir, proxy: &JoinedProxy, timeout: Duration) -> Result<()> {
    let envoy =
        wait(state, proxy, timeout).await.with_context(|| format!("the proxy is not ready after {timeout:?}"))?;
    let remark = if proxy.address.is_loopback() { " (other machines cannot reach it)" } else { "" };
    line("Address", &format!("{}{remark}", proxy.address));
    let by_replica = "the replica on this machine; `kumactl inspect dataplanes` shows whether that is online";
    line("Control plane", if proxy.has_replica() { by_replica } else { "connected" });
    let mut limits = envoy.limits;
    if let Some((host, port)) = proxy.advertised() {
        line(
            "Zone ingress",
            &format!("other zones connect to {host}, port {port} (--advertised-address changes that)"),
        );
    } else {
        // Envoy asks for its certificate only when an inbound or a destination needs it.
        let none = match proxy.application() {
            Some(_) => "none: traffic is not encrypted until a MeshIdentity selects this proxy",
            None => "none in use: no MeshIdentity selects this proxy, or it has no destination with mTLS yet",
        };
        line("Identity", envoy.spiffe_id.as_deref().unwrap_or(none));
    }
    if let (Some(application), Some(port)) = (proxy.application(), proxy.port()) {
        limits.extend(describe_application(proxy, application, port, envoy.is_application_up).await);
    } else if proxy.port().is_some_and(|port| !envoy.listeners.contains(&(proxy.address, port).into())) {
        limits.push("its port opens only when the mesh has a MeshIdentity and a service for it".to_owned());
    }
    if let Some(gateway) = proxy.grant.gateway() {
        line("Gateway", &format!("{gateway} listens on port {}", envoy.gateway_ports.join(", ")));
    }
    for outbound in &proxy.flags.outbound {
        let location = outbound.location.as_ref().map(|location| format!("@{location}")).unwrap_or_default();
        let (from, to) =
            (local(outbound.local_port.get()), format!("{}{location}:{}", outbound.service, outbound.port));
        line("Outbound", &format!("{from} leads to {to}"));
        if !envoy.listeners.contains(&from) {
            limits.push(format!("{from} is closed until the service {to} exists"));
        }
    }
    if proxy.flags.transparent_proxy {
        let ports: Vec<_> = proxy.ssh_ports.iter().map(u16::to_string).collect();
        line("Redirected", &format!("TCP and DNS until `kuma-dp leave`, except SSH (port {})", ports.join(", ")));
    }
    if let Some(ranges) =
        RuleInputs::installed(state)?.and_then(|it| it.ranges).filter(|_| proxy.flags.redirect_mesh_only)
    {
        let ranges: Vec<_> = ranges.iter().map(ToString::to_string).collect();
        line("Outgoing", &format!("only connections to {} pass the proxy", ranges.join(", ")));
    }
    println!("Ready{}{}.", if limits.is_empty() { "" } else { ", but " }, limits.join(", and "));
    Ok(())
}

async fn wait(state: &StateDir, proxy: &JoinedProxy, timeout: Duration) -> Result<EnvoyFacts> {
    let start = Instant::now();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let observed = observe(state, proxy).await;
        if observed.is_ok() || start.elapsed() >= timeout {
            return observed;
        }
    }
}

/// Prints the lines about the application. Returns why it gets no calls, if so.
async fn describe_application(proxy: &JoinedProxy, application: SocketAddr, port: u16, is_up: bool) -> Option<String> {
    let workload = proxy.workload();
    let protocol = proxy.flags.protocol.as_deref().unwrap_or("tcp; HTTP policies need --protocol");
    line(
        "Application",
        &format!("{application} is {} ({protocol})", if is_up { "reachable" } else { "NOT reachable" }),
    );
    let direct = SocketAddr::new(proxy.address, application.port());
    if !proxy.flags.transparent_proxy && !proxy.address.is_loopback() && port != direct.port() && accepts(direct).await
    {
        let remedy = "let the application listen only on 127.0.0.1, and repeat this command";
        line("Warning", &format!("{direct} is open without mTLS and permissions; {remedy}"));
    }
    let by_name = format!("{workload}.svc.mesh.local:{port}");
    line("Callers use", &format!("--outbound 20001={workload}:{port}, or {by_name} with --transparent-proxy"));
    line("Other zones", &format!("--outbound 20001={workload}@ZONE:{port}"));
    (!is_up).then(|| format!("it gets no calls until the application listens on {application}"))
}

async fn observe(state: &StateDir, proxy: &JoinedProxy) -> Result<EnvoyFacts> {
    let bootstrap: Option<Value> = read_json(&state.work_dir().join("bootstrap.yaml"))?;
    let admin = bootstrap.as_ref().and_then(AdminAddress::from_bootstrap);
    let readiness = bind_address(admin.as_ref(), false, &proxy.address.to_string(), proxy.readiness_port);
    let client = crate::http::local_client_builder().timeout(REQUEST_TIMEOUT).build()?;
    let answer = client.get(format!("http://{readiness}/ready")).send().await.ok();
    let answer = answer.context("kuma-dp has not started, or is waiting for the control plane")?;
    let (status, body) = (answer.status(), answer.text().await?);
    let outage = body.lines().nth(1).map(printable);
    ensure!(status.is_success() && (outage.is_none() || proxy.has_replica()), outage.unwrap_or(printable(&body)));

    let admin = AdminClient::new(&admin.context("Envoy has no admin interface")?, REQUEST_TIMEOUT)?;
    ensure!(admin.get("/ready").await?.status().is_success(), "Envoy waits for its configuration");
    let is_connected = statistic(&admin, "control_plane.connected_state").await? == 1;
    ensure!(is_connected, "Envoy is not connected to the control plane");
    if proxy.flags.redirect_mesh_only {
        let (announced, installed) = (state.virtual_ranges().read()?, RuleInputs::installed(state)?);
        ensure!(
            !announced.is_empty(),
            "the control plane has not sent its virtual IP ranges; upgrade it if it is older"
        );
        ensure!(installed.and_then(|it| it.ranges) == Some(announced), "the virtual IP ranges are not redirected yet");
    }
    // Lines are `name::address`.
    let listeners = admin.get("/listeners").await?.text().await?;
    let of_gateway = listeners.lines().filter_map(|line| line.strip_prefix(GATEWAY_LISTENER)?.split_once("::"));
    let gateway_ports = Vec::from_iter(of_gateway.map(|(port, _)| printable(port)));
    if proxy.grant.gateway().is_some() {
        ensure!(
            !gateway_ports.is_empty(),
            "Envoy does not listen on any port of the gateway: see `kumactl check`. For ports below 1024, join with sudo"
        );
    }
    let listeners: Vec<_> = listeners.lines().filter_map(|line| line.split_once("::")?.1.parse().ok()).collect();
    if let Some(port) = proxy.port().filter(|_| proxy.application().is_some()) {
        let remedy = format!("see `kumactl inspect dataplane {} --type faults`", proxy.name);
        ensure!(
            listeners.contains(&SocketAddr::new(proxy.address, port)),
            "Envoy does not listen on port {port}: {remedy}"
        );
    }
    let certificates: Value = admin.get("/certs").await?.json().await?;
    let spiffe_id = certificates["certificates"].as_array().into_iter().flatten().find_map(|certificate| {
        let names = certificate["cert_chain"][0]["subject_alt_names"].as_array()?;
        names.iter().filter_map(|name| name["uri"].as_str()).find(|uri| uri.starts_with("spiffe://")).map(printable)
    });
    let is_application_up = match proxy.application() {
        Some(application) => accepts(application).await,
        None => false,
    };
    let mut limits = Vec::from_iter(outage);
    if !gateway_ports.is_empty() {
        limits.extend(find_gateway_fault(&admin).await?.map(|fault| format!("{fault}; see `kumactl check`")));
    }
    // `/ready` has not waited for this if the application has started after the proxy.
    if is_application_up {
        let answer = client.get(format!("http://{readiness}/in-service")).send().await?;
        let (status, why) = (answer.status(), printable(&answer.text().await?));
        ensure!(status != StatusCode::SERVICE_UNAVAILABLE, why);
        limits.extend((status == StatusCode::NOT_IMPLEMENTED).then_some(why));
    }
    Ok(EnvoyFacts { listeners, gateway_ports, spiffe_id, limits, is_application_up })
}

/// Envoy's dump of its routes, as far as it is read here. Envoy omits empty lists.
#[derive(Deserialize)]
struct RouteDump {
    #[serde(default)]
    configs: Vec<DumpedRoutes>,
}

#[derive(Deserialize)]
struct DumpedRoutes {
    route_config: RouteConfig,
}

#[derive(Deserialize)]
struct RouteConfig {
    #[serde(default)]
    virtual_hosts: Vec<VirtualHost>,
}

#[derive(Deserialize)]
struct VirtualHost {
    #[serde(default)]
    routes: Vec<Route>,
}

#[derive(Deserialize)]
struct Route {
    direct_response: Option<DirectResponse>,
}

#[derive(Deserialize)]
struct DirectResponse {
    status: u16,
}

async fn find_gateway_fault(admin: &AdminClient) -> Result<Option<&'static str>> {
    if statistic(admin, "listener_manager.lds.update_rejected").await? > 0 {
        return Ok(Some("Envoy has refused another port"));
    }
    let dump: RouteDump = admin.get("/config_dump?resource=dynamic_route_configs").await?.json().await?;
    let hosts = dump.configs.iter().flat_map(|dumped| &dumped.route_config.virtual_hosts);
    let mut responses = hosts.flat_map(|host| &host.routes).filter_map(|route| route.direct_response.as_ref());
    Ok(responses.any(|response| response.status >= 500).then_some("a route fails because it has no backend"))
}

/// The value of a counter or gauge; 0 if Envoy has none of this name.
async fn statistic(admin: &AdminClient, name: &str) -> Result<u64> {
    let line = admin.get(&format!("/stats?filter=^{name}$")).await?.text().await?;
    Ok(line.split_whitespace().last().and_then(|value| value.parse().ok()).unwrap_or(0))
}

fn printable(text: &str) -> String {
    model::printable(text.trim())
}
