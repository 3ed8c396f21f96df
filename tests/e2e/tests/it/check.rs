//! `kumactl check` finds nothing in a healthy mesh, and gives each real fault its code.

use anyhow::{Context, Result, ensure};
use sandbox::{
    ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, ReplicaSettings, Replicas, Sandbox,
    global_settings, zone_settings,
};
use serde_json::{Value, json};
use test_support::eventually;

use crate::kumactl::Kumactl;
use crate::status::{expect, resource};
use crate::world::{SOON, World, identity};

/// Waits until all these codes are reported; without any, until nothing is.
async fn until_codes(control_plane: &ControlPlaneProcess, codes: &[&str]) -> Result<()> {
    let has_all = |report: &Value| {
        let found = report["findings"].as_array().cloned().unwrap_or_default();
        found.is_empty() == codes.is_empty() && codes.iter().all(|code| found.iter().any(|it| it["code"] == *code))
    };
    control_plane.until("/check", SOON, has_all).await.map(drop).with_context(|| format!("expected {codes:?}"))
}

fn dataplane(name: &str, workload: &str, address: &str, port: u16) -> Value {
    let networking = json!({"address": address, "inbound": [{"port": port, "protocol": "http"}]});
    json!({"type": "Dataplane", "mesh": "default", "name": name, "labels": {"kuma.io/workload": workload}, "networking": networking})
}

#[tokio::test]
async fn faults_of_resources_and_proxies_have_codes() -> Result<()> {
    let world = World::permitted("24h").await?;
    let control_plane = &world.control_plane;
    let port = world.backend.inbound_port();
    let kumactl = Kumactl::for_control_plane(&world.sandbox, control_plane).await?;
    until_codes(control_plane, &[]).await?;
    let report: Value = serde_json::from_str(&kumactl.ok(&["check", "-o", "json"], "").await?)?;
    let traffic = report.get("traffic").expect("the traffic is known");
    assert_eq!(report, json!({"findings": [], "complete": true, "connectedProxies": 2, "traffic": traffic}));

    let backend = json!({"type": "Prometheus", "prometheus": {"tls": {"mode": "ProvidedTLS"}}});
    let bank = json!({"match": {"type": "HostnameGenerator", "port": 80, "protocol": "http"}, "endpoints": [{"address": "192.0.2.1", "port": 80}]});
    let generator = json!({"selector": {"meshService": {"matchLabels": {}}}, "template": "same.example"});
    let mut dead = dataplane("backend-1", "backend", "127.0.0.1", port);
    dead["networking"]["inbound"][0]["state"] = "NotReady".into();
    for (fault, codes) in [
        (resource("MeshMetric", "no-key", json!({"default": {"backends": [backend]}})), &["InvalidConfiguration"][..]),
        (resource("MeshExternalService", "bank", bank), &["NoZoneEgress"]),
        (resource("MeshService", "empty", json!({"ports": [{"port": 80}]})), &["ServiceEmpty"]),
        (json!({"type": "HostnameGenerator", "name": "same", "spec": generator}), &["HostnameSkipped"]),
        (dataplane("copy", "a-bbbbbbbbbbbbbbbb", "192.0.2.2", 80), &["NotGenerated", "ProxyOffline"]),
        (dead, &["InstanceNotReady", "ServiceUnavailable"]),
        (dataplane("backend-1", "backend", "169.254.0.1", port), &["UnusableEndpoint"]),
        (dataplane("backend-1", "backend", "nowhere.invalid", port), &["UnresolvedHostname", "NoDataplane"]),
    ] {
        control_plane.apply(&fault).await?;
        until_codes(control_plane, codes).await?;
    }
    expect(&kumactl, &["check"], &Value::Null, 1, "in this zone (docs/reference/reasons.md#nozoneegress)").await?;
    let generators = control_plane.get("/hostnamegenerators").await?;
    let names = generators["items"].as_array().into_iter().flatten().filter_map(|generator| generator["name"].as_str());
    for name in names.filter(|name| *name != "same") {
        control_plane.delete(&format!("/hostnamegenerators/{name}")).await?;
    }
    until_codes(control_plane, &["NoHostname"]).await?;

    let mut broken = identity("24h");
    let missing = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": "none"}});
    broken["spec"]["provider"]["bundled"] = json!({"ca": {"certificate": missing, "privateKey": missing}});
    broken["name"] = "broken".into();
    control_plane.apply(&broken).await?;
    control_plane.delete("/meshes/default/meshidentities/identity").await?;
    let late = ProxySettings::client("default", "late", "late", Vec::new());
    let _late = Proxy::launch(&world.sandbox, control_plane, &late).await?;
    until_codes(control_plane, &["IdentityNotReady", "CertificateNotRenewed", "NoCertificate"]).await?;
    control_plane.delete("/meshes/default/meshidentities/broken").await?;
    until_codes(control_plane, &["NoMtls", "NoIdentity"]).await
}

#[tokio::test]
#[ignore = "long"]
async fn faults_of_replicas_and_zones_have_codes() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let global = ControlPlaneProcess::start(&sandbox, "global", global_settings()).await?;
    let mut variables = zone_settings(&sandbox, "east", &global, global.zone_port()).await?.variables;
    // The first replica brings its own certificate.
    let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let work_dir = sandbox.dir().join("cp-0");
    std::fs::create_dir(&work_dir)?;
    std::fs::write(work_dir.join("kuma-cp.crt"), pair.cert.pem())?;
    std::fs::write(work_dir.join("kuma-cp.key"), pair.signing_key.serialize_pem())?;
    let mut east = Replicas::default();
    let first = east.launch(&sandbox, ReplicaSettings { variables: variables.clone(), ..Default::default() })?;
    east.until_it_votes(first).await?;
    global.until("/zones/east", SOON, |_| true).await?;
    until_codes(&global, &[]).await?;

    // The program `faketime` would stay between the test and the replica, so only its library is used.
    let Ok(library) = std::process::Command::new("faketime").args(["-m", "now", "printenv", "LD_PRELOAD"]).output()
    else {
        test_support::skip("faketime is not installed");
        return Ok(());
    };
    let library = String::from_utf8(library.stdout)?;
    let clock = [("LD_PRELOAD", library.trim()), ("FAKETIME", "+30"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")];
    variables.extend(clock.map(|(name, value)| (name, value.to_owned())));
    let second = east.launch(&sandbox, ReplicaSettings { variables, ..Default::default() })?;
    east.until_it_votes(second).await?;
    until_codes(&global, &["ClockSkew", "TwoVoters", "CertificateNotShared"]).await?;
    let west = ControlPlaneProcess::join(&sandbox, "west", &global, global.zone_port()).await?;
    let mut service = resource("MeshService", "orders", json!({"ports": [{"port": 80}]}));
    service["labels"] = json!({"kuma.io/origin": "zone"});
    west.apply(&service).await?;
    until_codes(&global, &["ZoneUnreachable"]).await?;
    west.delete("/meshes/default/meshservices/orders").await?;

    east.at(second)?.control_plane.process().kill().await?;
    until_codes(&east.get(first)?.control_plane, &["NoLeader", "ReplicaUnreachable"]).await?;
    until_codes(&global, &["ZoneOffline"]).await?;
    ensure!(global.get("/check").await?["complete"] == false);
    eventually("the zone is deleted", async || global.delete("/zones/east").await.is_ok()).await?;
    until_codes(&global, &[]).await
}

#[tokio::test]
async fn faults_of_the_connection_have_codes() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let variables = vec![("KUMA_API_SERVER_AUTHN_LOCALHOST_IS_ADMIN", "false".to_owned())];
    let mut control_plane = ControlPlaneProcess::launch(&sandbox, "kuma-cp", ControlPlaneSettings { variables }, &[])?;
    control_plane.ready(SOON).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &control_plane).await?;
    let api = control_plane.api();
    expect(&kumactl, &["check"], &Value::Null, 1, "error    AccessDenied").await?;
    let add = ["config", "control-planes", "add", "--name=test", "--address", &api, "--overwrite"];
    kumactl.run(&[&add[..], &["--auth-type=tokens", "--auth-conf=token=a.b.c"]].concat(), "").await?;
    expect(&kumactl, &["check"], &Value::Null, 1, "error    TokenRefused").await?;
    control_plane.process().kill().await?;
    expect(&kumactl, &["check", "-o", "json"], &Value::Null, 1, "\"ControlPlaneUnreachable\"").await
}
