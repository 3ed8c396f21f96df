//! Which Secrets of the global control plane real zones get, and what they can give back.

use anyhow::{Result, ensure};
use sandbox::{ControlPlaneProcess, Sandbox, global_settings, zone_settings};
use serde_json::{Value, json};

use crate::kumactl::Kumactl;
use crate::status::expect;
use crate::world::{SOON, allow_all, identity};

const SECRETS: &str = "/meshes/default/secrets";
const SERVICES: &str = "/meshes/default/meshexternalservices";

/// An external service whose certificate authority is in a Secret.
fn external_service(name: &str, secret: &str, origin: &str) -> Value {
    let source = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": secret}});
    json!({
        "type": "MeshExternalService",
        "mesh": "default",
        "name": name,
        "labels": {"kuma.io/origin": origin},
        "spec": {
            "match": {"type": "HostnameGenerator", "port": 443, "protocol": "tcp"},
            "endpoints": [{"address": "192.0.2.1", "port": 443}],
            "tls": {"enabled": true, "verification": {"caCert": source}},
        },
    })
}

/// The names of the Secrets in a list, without those that are there for tokens.
fn names(list: &Value) -> Vec<&str> {
    let items = list["items"].as_array().map(Vec::as_slice).unwrap_or_default();
    let names = items.iter().filter_map(|item| item["name"].as_str());
    names.filter(|name| !name.starts_with("dataplane-token")).collect()
}

#[tokio::test]
async fn a_zone_has_only_the_secrets_that_are_meant_for_it() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let start = async |name| {
        let settings = zone_settings(sandbox, name, &global, global.zone_port()).await?;
        ControlPlaneProcess::start(sandbox, name, settings).await
    };
    let east = &start("east").await?;
    let west = &start("west").await?;
    for name in ["for-all", "for-east", "for-nobody"] {
        global.apply(&json!({"type": "Secret", "mesh": "default", "name": name, "data": "AAEC"})).await?;
    }

    global.apply(&external_service("bank", "for-all", "global")).await?;
    for zone in [east, west] {
        zone.until(SERVICES, SOON, |list| list["total"] == 1).await?;
        let secrets = zone.get(SECRETS).await?;
        ensure!(names(&secrets) == ["for-all"], "what refers to it must not be there before it: {secrets}");
    }
    west.apply(&external_service("theft", "for-nobody", "zone")).await?;
    global.until(SERVICES, SOON, |list| list["total"] == 2).await?;
    let labelled = |name: &str, label: &str| json!({"type": "Secret", "mesh": "default", "name": name, "labels": {label: "enabled"}, "data": "AAEC"});
    global.apply(&labelled("for-east", "zone.kuma.io/east")).await?;
    east.until(SECRETS, SOON, |list| names(list) == ["for-all", "for-east"]).await?;

    global.apply(&external_service("bank", "for-nobody", "global")).await?;
    east.until(SECRETS, SOON, |list| names(list) == ["for-east", "for-nobody"]).await?;
    west.until(SECRETS, SOON, |list| names(list) == ["for-nobody"]).await?;
    global.delete(&format!("{SERVICES}/bank")).await?;
    west.until(SECRETS, SOON, |list| names(list).is_empty()).await?;

    global.apply(&labelled("for-all", "kuma.io/kds-sync")).await?;
    west.until(SECRETS, SOON, |list| names(list) == ["for-all"]).await.map(drop)
}

#[tokio::test]
async fn a_zone_keeps_its_resources_until_a_new_global_control_plane_is_confirmed() -> Result<()> {
    const PERMISSIONS: &str = "/meshes/default/meshtrafficpermissions";
    let sandbox = &Sandbox::for_control_planes()?;
    let mut lost = ControlPlaneProcess::start(sandbox, "lost", global_settings()).await?;
    lost.apply(&allow_all()).await?;
    let settings = zone_settings(sandbox, "east", &lost, lost.zone_port()).await?;
    let mut east = ControlPlaneProcess::start(sandbox, "east", settings).await?;
    let has_permission = |list: &Value| names(list).iter().any(|name| name.starts_with("allow"));
    east.until(PERMISSIONS, SOON, has_permission).await?;
    east.process().stop().await?;
    lost.process().stop().await?;

    let mut same_address = global_settings();
    same_address.variables.push(("KUMA_MULTIZONE_GLOBAL_KDS_GRPC_PORT", lost.zone_port().to_string()));
    let new = ControlPlaneProcess::start(sandbox, "new", same_address).await?;
    let settings = zone_settings(sandbox, "east", &new, lost.zone_port()).await?;
    let east = ControlPlaneProcess::start(sandbox, "east", settings).await?;
    let index = new.get("/").await?;
    let cluster_id = index["clusterId"].as_str().unwrap();
    let command = format!("kumactl confirm-global {cluster_id}");
    for control_plane in [&new, &east] {
        control_plane.until("/faults", SOON, |faults| faults.to_string().contains(&command)).await?;
    }
    let kumactl = &Kumactl::for_control_plane(sandbox, &east).await?;
    expect(kumactl, &["check"], &Value::Null, 1, &command).await?;
    expect(kumactl, &["confirm-global", "typo"], &Value::Null, 1, cluster_id).await?;
    ensure!(has_permission(&east.get(PERMISSIONS).await?));

    expect(kumactl, &["confirm-global", cluster_id], &Value::Null, 0, "The zone accepts").await?;
    east.until(PERMISSIONS, SOON, |list| !has_permission(list)).await?;
    new.until("/faults", SOON, |faults| !faults.to_string().contains(&command)).await.map(drop)
}

#[tokio::test]
async fn a_lost_global_control_plane_gets_its_resources_back_from_a_zone() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let lost = ControlPlaneProcess::start(sandbox, "lost", global_settings()).await?;
    let east = ControlPlaneProcess::join(sandbox, "east", &lost, lost.zone_port()).await?;
    let secret = json!({"type": "Secret", "mesh": "default", "name": "ca", "data": "AAEC"});
    let shop = json!({"type": "Mesh", "name": "shop"});
    let bank = external_service("bank", "ca", "global");
    for resource in [sandbox::resources::mesh_with_trust(), shop, identity("24h"), allow_all(), secret, bank] {
        lost.apply(&resource).await?;
    }
    east.until("/meshes/default/meshtrusts", SOON, |list| list.to_string().contains("trust.kuma.io/zone")).await?;
    east.until("/meshes/shop/meshscopes", SOON, |list| list["total"] == 1).await?;
    east.until(SERVICES, SOON, |list| list["total"] == 1).await?;
    east.apply(&external_service("own", "ca", "zone")).await?;

    let run = async |control_plane, arguments: &[&str], input: &str| {
        let kumactl = Kumactl::for_control_plane(sandbox, control_plane).await?;
        let (code, output, errors) = kumactl.run(arguments, input).await?;
        ensure!(code == Some(0), errors);
        std::fs::remove_file(kumactl.config)?;
        Ok(output)
    };
    let new = ControlPlaneProcess::start(sandbox, "new", global_settings()).await?;
    run(&new, &["apply", "-f", "-"], &run(&east, &["export", "--profile=from-global"], "").await?).await?;
    let of_mesh = ["meshscopes", "meshtrafficpermissions", "meshidentities", "secrets"];
    let of_mesh = of_mesh.map(|kind| format!("/meshes/default/{kind}"));
    for path in of_mesh.iter().map(String::as_str).chain(["/meshes", "/hostnamegenerators", "/meshes/shop/meshscopes"])
    {
        let before = lost.get(path).await?;
        let after = new.get(path).await?;
        let mut expected = before.clone();
        expected["items"].as_array_mut().unwrap().retain(|item| item["labels"]["kuma.io/origin"] != "zone");
        ensure!(names(&expected) == names(&after), "{before}\n{after}");
    }
    ensure!(names(&new.get(SERVICES).await?) == ["bank"]);
    ensure!(new.get("/meshes/default").await?["labels"]["trust.kuma.io/zones"] == "enabled");
    Ok(())
}
