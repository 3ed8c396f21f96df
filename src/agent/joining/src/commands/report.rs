//! Waits until a joined proxy is ready, and prints what Envoy and the application do.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use envoy_process::{AdminAddress, AdminClient};
use health::readiness::{LASTING_CAUSE_HEADER, bind_address};
use http::StatusCode;
use model::instances::INSTANCE_DOMAIN;
use model::kinds::mesh_gateway::GATEWAY_LISTENER;
use redirection::RulesStatus;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::preflight::JoinPlan;
use super::requests;
use crate::network::{is_listening, list_exposed};
use crate::output::{join_all, line};
use crate::proxy::{JoinedProxy, RedirectMode, local};
use crate::service::LocalDataplane;
use crate::state::{StateDir, read_json};
use crate::survey::resolver::NameProbe;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Longer than the readiness reporter waits for Envoy. After it, the request is repeated.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The facts about a proxy that is ready.
struct EnvoyFacts {
    listeners: Vec<SocketAddr>,
    gateway_ports: Vec<String>,
    spiffe_id: Option<String>,
    /// Whether all inbounds refuse callers without mTLS.
    is_strict: bool,
    /// The features that do not work, or could not be verified.
    limits: Vec<String>,
    /// The sockets of the application on which nothing listens.
    closed: Vec<SocketAddr>,
}

/// Prints the report as soon as the proxy is ready. Its last line starts with `Ready`.
///
/// # Errors
/// Why the proxy is not ready after `timeout`.
pub(super) async fn when_ready(
    state: &StateDir,
    plan: &JoinPlan,
    probe: &mut Option<NameProbe>,
    timeout: Duration,
) -> Result<()> {
    let envoy =
        wait(state, plan, timeout).await.with_context(|| format!("the proxy is not ready after {timeout:?}"))?;
    state.set_join_unfinished(false)?;
    let JoinPlan { proxy, dataplane, .. } = plan;
    let has_inbounds = !dataplane.spec.inbounds().is_empty();
    let remark = if proxy.address.is_loopback() { " (other machines cannot reach it)" } else { "" };
    line("Address", &format!("{}{remark}", proxy.address));
    line(
        "Control plane",
        if proxy.has_replica() { "connected, through the replica on this machine" } else { "connected" },
    );
    let mut limits = envoy.limits;
    if let Some((host, port)) = proxy.advertised() {
        line(
            "Zone ingress",
            &format!("other zones connect to {host}, port {port} (--advertised-address changes that)"),
        );
    } else {
        // Envoy asks for its certificate only when an inbound or a destination needs it.
        let none = match has_inbounds {
            true => "none: traffic is not encrypted until a MeshIdentity selects this proxy",
            false => "none in use: no MeshIdentity selects this proxy, or it has no destination with mTLS yet",
        };
        line("Identity", envoy.spiffe_id.as_deref().unwrap_or(none));
    }
    if has_inbounds {
        describe_application(proxy, dataplane, &envoy.closed).await;
        match envoy.closed.first() {
            Some(closed) => limits.push(format!("it gets no calls until the application listens on {closed}")),
            None => limits.extend(check_arrival(state, proxy).await),
        }
    } else if proxy.zone_port().is_some_and(|port| !envoy.listeners.contains(&(proxy.address, port).into())) {
        limits.push("its port opens only when the mesh has a MeshIdentity and a service for it".to_owned());
    }
    if let Some(gateway) = proxy.grant.gateway() {
        line("Gateway", &format!("{gateway} listens on port {}", envoy.gateway_ports.join(", ")));
    }
    for outbound in &proxy.flags.outbound {
        let location = outbound.location.as_ref().map(|location| format!("@{location}")).unwrap_or_default();
        let from = local(outbound.local_port.get());
        let to = format!("{}{location}:{}", outbound.service, outbound.port);
        line("Outbound", &format!("{from} leads to {to}"));
        if !envoy.listeners.contains(&from) {
            limits.push(format!("{from} is closed until the service {to} exists"));
        }
    }
    for outbound in dataplane.spec.outbounds().iter().filter(|_| proxy.flags.outbound.is_empty()) {
        if !envoy.listeners.iter().any(|listener| u32::from(listener.port()) == outbound.port) {
            limits.push(format!("the outbound port {} is closed until its service exists", outbound.port));
        }
    }
    if proxy.flags.transparent_proxy {
        let status = RulesStatus::read(&state.rules_status_file()).unwrap_or_default();
        describe_redirection(proxy, &status);
        if let Some(mut probe) = probe.take() {
            limits.extend(probe.find_problem().await);
        }
        if envoy.is_strict {
            line("mTLS", "strict, so callers that have not joined are refused");
            let clients = join_all(&status.direct_clients);
            limits.extend(
                (!clients.is_empty())
                    .then(|| format!("new connections from {clients} are refused unless they have joined")),
            );
        }
    }
    println!("Ready{}{}.", if limits.is_empty() { "" } else { ", but " }, limits.join(", and "));
    Ok(())
}

async fn wait(state: &StateDir, plan: &JoinPlan, timeout: Duration) -> Result<EnvoyFacts> {
    let start = Instant::now();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let observed = observe(state, &plan.proxy, &plan.dataplane).await;
        if observed.is_ok() || start.elapsed() >= timeout {
            return observed;
        }
    }
}

async fn describe_application(proxy: &JoinedProxy, dataplane: &LocalDataplane, closed: &[SocketAddr]) {
    for (inbound, application) in dataplane.list_inbounds() {
        let is_default =
            proxy.flags.protocol.is_none() && inbound.protocol == "tcp" && proxy.flags.service_port.len() == 1;
        let protocol = if inbound.protocol.is_empty() { "tcp" } else { &inbound.protocol };
        let hint = if is_default { "; HTTP policies need --protocol" } else { "" };
        let state = if closed.contains(&application) { "NOT reachable" } else { "reachable" };
        line("Application", &format!("{application} is {state} ({protocol}{hint})"));
        if !proxy.flags.transparent_proxy {
            let own = dataplane.list_sockets(proxy).into_iter().map(|(socket, _)| socket).collect();
            for socket in list_exposed(application, proxy.address).await.difference(&own) {
                let remedy = "let the application listen only on 127.0.0.1, or close that port in the firewall";
                line("Warning", &format!("{socket} is open without mTLS and permissions; {remedy}"));
            }
        }
    }
    let workload = proxy.workload();
    let port = dataplane.spec.inbounds().first().map_or(0, |inbound| inbound.port);
    let by_name = format!("{workload}.svc.mesh.local:{port}");
    line("Callers use", &format!("--outbound 20001={workload}:{port}, or {by_name} with --transparent-proxy"));
    if proxy.flags.transparent_proxy {
        line("This instance", &format!("{}{INSTANCE_DOMAIN}, or its existing names and address", proxy.name));
    }
    line("Other zones", &format!("--outbound 20001={workload}@ZONE:{port}"));
}

/// Asks the control plane to connect to the inbounds. Returns why it is unknown whether calls arrive, if so.
async fn check_arrival(state: &StateDir, proxy: &JoinedProxy) -> Option<String> {
    if proxy.address.is_loopback() {
        return None;
    }
    let why = match requests::post(state, proxy, "/inbound-check", &[]).await {
        Ok((StatusCode::NO_CONTENT, _)) => return None,
        Ok((_, why)) => why,
        Err(error) => format!("{error:#}"),
    };
    Some(format!("it is not verified that calls from other machines arrive: {why}"))
}

fn describe_redirection(proxy: &JoinedProxy, status: &RulesStatus) {
    if let Some(ports) = &status.ports {
        let ports = if ports.is_empty() { String::new() } else { format!("port {}, ", join_all(ports)) };
        line("Redirected", &format!("{ports}calls to the mesh and DNS queries, until `kuma-dp leave`"));
    } else {
        line(
            "Redirected",
            &format!("TCP and DNS until `kuma-dp leave`, except SSH (port {})", join_all(&proxy.ssh_ports)),
        );
        if let Some(ranges) = &status.ranges {
            line("Outgoing", &format!("only connections to {} pass the proxy", join_all(ranges)));
        }
    }
    if proxy.mode == RedirectMode::Original {
        let change = if proxy.flags.redirect_mesh_only { "--unset redirect-mesh-only" } else { "--redirect-mesh-only" };
        line("Mode", &format!("that of release 0.2.0; to redirect only the service ports, add {change}"));
    }
    if let Some(problem) = &status.guard_problem {
        line("Warning", problem);
    }
    if !status.direct_clients.is_empty() {
        let clients = join_all(&status.direct_clients);
        line(
            "Warning",
            &format!("the open connections from {clients} stay without mTLS until the application restarts"),
        );
    }
}

async fn observe(state: &StateDir, proxy: &JoinedProxy, dataplane: &LocalDataplane) -> Result<EnvoyFacts> {
    let bootstrap: Option<Value> = read_json(&state.work_dir().join("bootstrap.yaml"))?;
    let admin = bootstrap.as_ref().and_then(AdminAddress::from_bootstrap);
    let readiness = bind_address(admin.as_ref(), false, &proxy.address.to_string(), proxy.readiness_port);
    let client = machine::http::local_client_builder().timeout(REQUEST_TIMEOUT).build()?;
    let answer = client.get(format!("http://{readiness}/ready")).send().await.ok();
    let answer = answer.context("kuma-dp has not started, or is waiting for the control plane")?;
    let status = answer.status();
    let body = answer.text().await?;
    let outage = body.lines().nth(1).map(printable);
    ensure!(status.is_success() && outage.is_none(), outage.unwrap_or(printable(&body)));

    let admin = AdminClient::new(&admin.context("Envoy has no admin interface")?, REQUEST_TIMEOUT)?;
    ensure!(admin.get("/ready").await?.status().is_success(), "Envoy waits for its configuration");
    let is_connected = statistic(&admin, "control_plane.connected_state").await? == 1;
    ensure!(is_connected, "Envoy is not connected to the control plane");
    if proxy.redirects_mesh_only() {
        let announced = state.virtual_ranges().read()?;
        let installed = RulesStatus::read(&state.rules_status_file());
        ensure!(!announced.is_empty(), "the control plane has not sent its virtual IP ranges");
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
    for port in dataplane.spec.inbounds().iter().map(|inbound| inbound.port) {
        let remedy = format!("see `kumactl inspect dataplane {} --type faults`", proxy.name);
        let is_open = listeners.iter().any(|listener: &SocketAddr| u32::from(listener.port()) == port);
        ensure!(is_open, "Envoy does not listen on port {port}: {remedy}");
    }
    let certificates: Value = admin.get("/certs").await?.json().await?;
    let spiffe_id = certificates["certificates"].as_array().into_iter().flatten().find_map(|certificate| {
        let names = certificate["cert_chain"][0]["subject_alt_names"].as_array()?;
        names.iter().filter_map(|name| name["uri"].as_str()).find(|uri| uri.starts_with("spiffe://")).map(printable)
    });
    let mut closed = Vec::new();
    for (_, application) in dataplane.list_inbounds() {
        closed.extend((!is_listening(application).await).then_some(application));
    }
    let mut limits = Vec::from_iter(outage);
    if !gateway_ports.is_empty() {
        limits.extend(find_gateway_fault(&admin).await?.map(|fault| format!("{fault}; see `kumactl check`")));
    }
    // `/ready` has not waited for this if the application has started after the proxy.
    if closed.is_empty() && !dataplane.spec.inbounds().is_empty() {
        let answer = client.get(format!("http://{readiness}/in-service")).send().await?;
        let is_lasting = answer.headers().contains_key(LASTING_CAUSE_HEADER);
        let status = answer.status();
        let why = printable(&answer.text().await?);
        ensure!(status != StatusCode::SERVICE_UNAVAILABLE || is_lasting, why);
        limits
            .extend((!status.is_success()).then(|| if is_lasting { format!("it gets no calls: {why}") } else { why }));
    }
    let is_strict =
        spiffe_id.is_some() && !dataplane.spec.inbounds().is_empty() && !has_permissive_inbound(&admin).await?;
    Ok(EnvoyFacts { listeners, gateway_ports, spiffe_id, is_strict, limits, closed })
}

/// Only a permissive inbound has a filter chain for Envoy's transport protocol `raw_buffer`.
async fn has_permissive_inbound(admin: &AdminClient) -> Result<bool> {
    let dump = admin.get("/config_dump?resource=dynamic_listeners&name_regex=self_inbound_.*").await?;
    Ok(dump.text().await?.contains("\"raw_buffer\""))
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
