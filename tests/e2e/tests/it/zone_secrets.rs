//! Which Secrets of the global control plane real zones get.

use anyhow::{Result, ensure};
use sandbox::{ControlPlaneProcess, Sandbox, global_settings, zone_settings};
use serde_json::{Value, json};

use crate::world::SOON;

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
    let (east, west) = (&start("east").await?, &start("west").await?);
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
