//! A mesh of Kuma 2.x runs after `kumactl convert`.

use anyhow::{Context, Result};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, RunningWorkload, Sandbox, free_ports};
use serde_json::{Value, json};

use crate::kumactl::Kumactl;
use crate::world::SOON;

/// Only the more specific permission counted for cart.
const POLICIES: &str = "
type: Mesh
name: old
skipCreatingInitialPolicies: ['*']
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin, dpCert: {rotation: {expiration: 1d}}}]}
---
type: TrafficPermission
mesh: old
name: allow-all
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
---
type: TrafficPermission
mesh: old
name: cart
sources: [{match: {kuma.io/service: shop}}]
destinations: [{match: {kuma.io/service: cart}}]
---
type: TrafficRoute
mesh: old
name: canary
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: cart}}]
conf:
  http:
  - {match: {path: {prefix: /new}}, destination: {kuma.io/service: cart, version: v2}}
  split:
  - {weight: 90, destination: {kuma.io/service: cart, version: v1}}
  - {weight: 10, destination: {kuma.io/service: cart, version: v2}}
";

fn dataplane(name: &str, networking: &Value) -> String {
    format!("---\n{}\n", json!({"type": "Dataplane", "mesh": "old", "name": name, "networking": networking}))
}

#[tokio::test]
async fn a_converted_mesh_keeps_its_identities_permissions_and_canary() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let v1 = RunningWorkload::start("v1").await?;
    let v2 = RunningWorkload::start("v2").await?;
    let mut input = POLICIES.to_owned();
    let [port] = free_ports()?;
    for (version, address, workload) in [("v1", "127.0.0.2", &v1), ("v2", "127.0.0.3", &v2)] {
        let tags = json!({"kuma.io/service": "cart", "kuma.io/protocol": "http", "version": version});
        let inbound =
            json!({"port": port, "serviceAddress": "127.0.0.1", "servicePort": workload.port(), "tags": tags});
        input += &dataplane(version, &json!({"address": address, "inbound": [inbound]}));
    }
    for name in ["shop", "other"] {
        let [inbound, application, outbound] = free_ports()?;
        let inbound = json!({"port": inbound, "servicePort": application, "tags": {"kuma.io/service": name}});
        let outbound = json!({"port": outbound, "tags": {"kuma.io/service": "cart"}});
        input += &dataplane(name, &json!({"address": "127.0.0.1", "inbound": [inbound], "outbound": [outbound]}));
    }
    let (code, _, errors) = kumactl.run(&["apply", "-f", "-"], &input).await?;
    assert!(code == Some(1) && errors.contains("kumactl convert"), "{errors}");
    let with_unknown_kind = format!("{input}---\n{{type: MeshFirewall, mesh: old, name: a}}");
    let (code, output, errors) = kumactl.run(&["convert", "--partial", "-f", "-"], &with_unknown_kind).await?;
    assert!(code == Some(1) && output.is_empty() && errors.contains("Refused: MeshFirewall old/a"), "{output}{errors}");
    let constrained = "{type: Mesh, name: a, constraints: {dataplaneProxy: {requirements: [{tags: {a: b}}]}}}";
    let (code, _, errors) = kumactl.run(&["convert", "--accept", "no-constraints", "-f", "-"], constrained).await?;
    assert!(code == Some(0) && errors.contains("Accepted no-constraints"), "{errors}");

    let (code, output, errors) = kumactl.run(&["convert", "-f", "-"], &input).await?;
    assert_eq!(code, Some(0), "{errors}");
    let (code, _, errors) = kumactl.run(&["apply", "-f", "-"], &output).await?;
    assert_eq!(code, Some(0), "{errors}");
    let mut proxies = Vec::new();
    for resource in model::yaml::read_all(&output)?.into_iter().filter(|resource| resource["type"] == "Dataplane") {
        proxies.push(Proxy::launch_dataplane(&sandbox, &control_plane, resource).await?);
    }
    for proxy in &mut proxies {
        proxy.ready().await?;
    }
    let named = |name: &str| proxies.iter().find(|proxy| proxy.name() == name).context("no such proxy");
    let shop = named("shop")?;
    let other = named("other")?;
    for answer in ["v1 saw spiffe://old/shop", "v2 saw spiffe://old/shop"] {
        shop.call_until(SOON, |_, body| body == answer).await?;
    }
    other.call_until(SOON, |status, _| status == 403).await?;
    let mut canary_calls = 0;
    for _ in 0..200 {
        canary_calls += u32::from(shop.call("/").await?.1.starts_with("v2"));
    }
    assert!((1..60).contains(&canary_calls), "{canary_calls} of 200");
    for _ in 0..10 {
        assert_eq!(shop.call("/new/a").await?.1, "v2 saw spiffe://old/shop");
    }
    Ok(())
}
