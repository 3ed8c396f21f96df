//! Envoy keeps its answers back while clusters warm, and refuses a listener whose address is taken: a change
//! neither waits for one of Envoy's timeouts nor gets lost.

use anyhow::{Context, Result};
use sandbox::{ControlPlaneProcess, Proxy, ProxySettings, RunningWorkload, Upstream, call, free_port};
use serde_json::{Value, json};
use test_support::poll;

use crate::world::{SOON, World};

/// A client without an inbound.
fn client(name: &str) -> ProxySettings {
    ProxySettings::client("default", name, name, Vec::new())
}

/// The client's Dataplane with these outbounds: local port, service, and its port.
fn dataplane(name: &str, outbounds: &[(u16, &str, u16)]) -> Value {
    let outbound = |(local, service, port): &(u16, &str, u16)| json!({"port": local, "backendRef": {"kind": "MeshService", "name": service, "port": port}});
    json!({
        "type": "Dataplane",
        "mesh": "default",
        "name": name,
        "labels": {"kuma.io/workload": name},
        "networking": {"address": "127.0.0.1", "outbound": outbounds.iter().map(outbound).collect::<Vec<_>>()},
    })
}

/// Whatever Envoy has waited for in vain.
async fn fetch_timeouts(proxy: &Proxy) -> Result<Vec<String>> {
    let stats = proxy.admin("/stats?filter=init_fetch_timeout").await?;
    anyhow::ensure!(stats.contains("init_fetch_timeout"), "Envoy does not count its timeouts: {stats}");
    Ok(stats.lines().filter(|line| !line.ends_with(": 0")).map(str::to_owned).collect())
}

/// Waits until a local port leads to this service; `None`: to none.
async fn until_leads_to(port: u16, service: Option<&str>) -> Result<()> {
    let is_there = |answer: &Result<(u16, String)>| match service {
        Some(service) => answer.as_ref().is_ok_and(|(status, body)| *status == 200 && body.starts_with(service)),
        None => answer.is_err(),
    };
    poll(&format!("port {port} leads to {service:?}"), SOON, async || Ok(call(port, "/").await), is_there)
        .await
        .map(drop)
}

#[tokio::test]
async fn first_destination_that_a_client_gets_later_is_there_without_a_timeout() -> Result<()> {
    let world = World::permitted("24h").await?;
    let proxy = Proxy::start(&world.sandbox, &world.control_plane, &client("late")).await?;
    let port = free_port()?;
    let outbounds = [(port, "backend", world.backend.inbound_port())];
    world.control_plane.apply(&dataplane("late", &outbounds)).await?;
    until_leads_to(port, Some("backend")).await?;
    assert_eq!(fetch_timeouts(&proxy).await?, Vec::<String>::new());
    Ok(())
}

#[tokio::test]
async fn clusters_that_change_again_while_endpoints_move_never_wait_for_a_timeout() -> Result<()> {
    let world = World::permitted("24h").await?;
    let timeout = |seconds: usize| {
        json!({
            "type": "MeshTimeout",
            "mesh": "default",
            "name": "connections",
            "spec": {"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": format!("{seconds}s")}}]},
        })
    };
    let moving = |last: usize| {
        json!({
            "type": "Dataplane",
            "mesh": "default",
            "name": "moving",
            "labels": {"kuma.io/workload": "backend"},
            "networking": {
                "address": format!("127.0.1.{last}"),
                "inbound": [{"port": world.backend.inbound_port(), "servicePort": 80, "protocol": "http", "name": "main"}],
            },
        })
    };
    for round in 1..30 {
        world.control_plane.apply(&moving(round)).await?;
        world.control_plane.apply(&timeout(10 + round)).await?;
        if round % 3 == 0 {
            let is_complete = |propagation: &Value| propagation["complete"] == true;
            world.control_plane.until("/propagation", SOON, is_complete).await?;
        }
    }
    assert_eq!(fetch_timeouts(&world.client).await?, Vec::<String>::new());
    Ok(())
}

async fn service(world: &World, name: &str) -> Result<(RunningWorkload, Proxy)> {
    let workload = RunningWorkload::start(name).await?;
    let settings = ProxySettings::service("default", &format!("{name}-1"), name, workload.port());
    let proxy = Proxy::start(&world.sandbox, &world.control_plane, &settings).await?;
    Ok((workload, proxy))
}

async fn point(control_plane: &ControlPlaneProcess, outbounds: &[(u16, &str, u16)]) -> Result<()> {
    control_plane.apply(&dataplane("client-2", outbounds)).await.context("the outbounds are not accepted")
}

#[tokio::test]
async fn local_ports_can_be_pointed_at_other_services_given_up_and_swapped() -> Result<()> {
    let world = World::permitted("24h").await?;
    let (_other_workload, other) = service(&world, "other").await?;
    let to = |port: u16| Upstream { kind: "MeshService", name: "backend".to_owned(), port };
    let settings = ProxySettings { outbounds: vec![to(world.backend.inbound_port())], ..client("client-2") };
    let client = Proxy::start(&world.sandbox, &world.control_plane, &settings).await?;
    let first = client.outbound_port(0).context("no outbound")?;
    let second = free_port()?;
    let a = ("backend", world.backend.inbound_port());
    let b = ("other", other.inbound_port());

    point(&world.control_plane, &[(first, a.0, a.1), (second, b.0, b.1)]).await?;
    until_leads_to(first, Some(a.0)).await?;
    until_leads_to(second, Some(b.0)).await?;
    // The listener of `b` takes over the port of `a`.
    point(&world.control_plane, &[(first, b.0, b.1)]).await?;
    until_leads_to(first, Some(b.0)).await?;
    until_leads_to(second, None).await?;
    point(&world.control_plane, &[(first, a.0, a.1), (second, b.0, b.1)]).await?;
    until_leads_to(first, Some(a.0)).await?;
    until_leads_to(second, Some(b.0)).await?;
    point(&world.control_plane, &[(first, b.0, b.1), (second, a.0, a.1)]).await?;
    until_leads_to(first, Some(b.0)).await?;
    until_leads_to(second, Some(a.0)).await?;
    let faults = world.control_plane.get("/meshes/default/dataplanes/client-2/_faults").await?;
    assert_eq!(faults["total"], 0, "{faults}");
    Ok(())
}

/// Waits until the proxy has a fault with this text, or none if the text is empty.
async fn until_fault(world: &World, proxy: &str, text: &str) -> Result<()> {
    let has = |faults: &Value| if text.is_empty() { faults["total"] == 0 } else { faults.to_string().contains(text) };
    world.control_plane.until(&format!("/meshes/default/dataplanes/{proxy}/_faults"), SOON, has).await.map(drop)
}

fn metrics_at(port: u16) -> Value {
    json!({"type": "MeshMetric", "mesh": "default", "name": "metrics", "spec": {
        "targetRef": {"kind": "Dataplane", "labels": {"kuma.io/workload": "client-2"}},
        "default": {"backends": [{"type": "Prometheus", "prometheus": {"port": port, "path": "/metrics"}}]}}})
}

#[tokio::test]
async fn a_port_that_another_program_gives_up_is_opened() -> Result<()> {
    let world = World::permitted("24h").await?;
    let _proxy = Proxy::start(&world.sandbox, &world.control_plane, &client("client-2")).await?;
    let [of_outbound, of_policy] = [free_port()?, free_port()?];

    let other_program = std::net::TcpListener::bind(("127.0.0.1", of_outbound))?;
    point(&world.control_plane, &[(of_outbound, "backend", world.backend.inbound_port())]).await?;
    until_fault(&world, "client-2", "cannot bind").await?;
    drop(other_program);
    until_leads_to(of_outbound, Some("backend")).await?;
    until_fault(&world, "client-2", "").await?;

    let other_program = std::net::TcpListener::bind(("127.0.0.1", of_policy))?;
    world.control_plane.apply(&metrics_at(of_policy)).await?;
    until_fault(&world, "client-2", "MeshMetric").await?;
    drop(other_program);
    until_fault(&world, "client-2", "").await?;
    Ok(())
}
