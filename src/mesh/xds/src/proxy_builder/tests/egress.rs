//! What a zone egress gets of the Secrets of its mesh.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::inspect::to_json;
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, identity, trust};

const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\nMIIBszCCAVmgAwIBAgIUbank\n-----END CERTIFICATE-----\n";
const KEY: &str = "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49bank\n-----END PRIVATE KEY-----\n";

fn secret(name: &str, value: &str) -> Value {
    json!({"type": "Secret", "name": name, "spec": {"data": STANDARD.encode(value)}})
}

/// A mesh with an egress and an external service whose CA is this Secret.
fn world(ca: &str) -> World {
    let mut egress = dataplane("egress", "10.0.0.9");
    egress["spec"]["networking"]["listeners"] =
        json!([{"type": "ZoneEgress", "address": "10.0.0.9", "port": 10002, "name": "egress"}]);
    let source = |name: &str| json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": name}});
    let bank = json!({"type": "MeshExternalService", "name": "bank", "spec": {
        "match": {"type": "HostnameGenerator", "port": 443, "protocol": "http"},
        "endpoints": [{"address": "10.0.0.5", "port": 443}],
        "tls": {"enabled": true, "verification": {
            "mode": "Secured", "caCert": source(ca), "clientCert": source("bundle"), "clientKey": source("bundle")}},
    }});
    let bundle = secret("bundle", &format!("{KEY}{CERTIFICATE}"));
    let own = secret("dataplane-token-signing-key-m-1", &format!("{KEY}{CERTIFICATE}"));
    World::new(&[egress, identity(), trust("CA"), bank, bundle, own, secret("key", KEY)])
}

#[test]
fn a_field_gets_out_of_a_secret_only_what_it_takes() {
    let mut world = world("bundle");
    let config = world.config("egress").unwrap();
    assert!(config.unapplied.is_empty(), "{:?}", config.unapplied);
    let clusters = to_json(&config).unwrap()[ResourceType::Cluster.type_url()].to_string();
    assert!(clusters.contains(&format!(r#""trustedCa":{{"inlineBytes":"{}"}}"#, STANDARD.encode(CERTIFICATE))));
    assert!(clusters.contains(&format!(r#""privateKey":{{"inlineBytes":"{}"}}"#, STANDARD.encode(KEY))));
}

#[test]
fn secrets_of_the_control_plane_and_keys_are_no_certificate() {
    for name in ["dataplane-token-signing-key-m-1", "key", "missing"] {
        let mut world = world(name);
        let config = world.config("egress").unwrap();
        let problem = config.unapplied.first().map(|problem| problem.message.clone());
        assert_eq!(problem, Some(format!("secret {name} not found, or it does not hold a certificate")));
        let shown = serde_json::to_string(&to_json(&config).unwrap()).unwrap();
        assert!(!shown.contains(&STANDARD.encode(KEY)) && !shown.contains(&STANDARD.encode(CERTIFICATE)), "{name}");
    }
}

#[test]
fn what_came_from_a_secret_is_not_shown_in_any_field() {
    let mut world = world("bundle");
    let mut shown = Value::Object(to_json(&world.config("egress").unwrap()).unwrap());
    world.view.redactor().mask(&mut shown);
    let shown = shown.to_string();
    assert!(shown.contains(r#""trustedCa":{"inlineString":"[redacted]"}"#), "{shown}");
    assert!(!shown.contains(&STANDARD.encode(CERTIFICATE)) && !shown.contains(&STANDARD.encode(KEY)));
}

#[test]
fn callers_accept_no_id_that_an_egress_has_only_claimed() {
    let mut egress = dataplane("egress", "10.0.0.9");
    egress["spec"]["networking"]["listeners"] =
        json!([{"type": "ZoneEgress", "address": "10.0.0.9", "port": 10002, "name": "egress"}]);
    let bank = json!({"type": "MeshExternalService", "name": "bank", "status": {"vip": {"ip": "242.0.0.1"}}, "spec": {
        "match": {"type": "HostnameGenerator", "port": 443, "protocol": "http"},
        "endpoints": [{"address": "10.0.0.5", "port": 443}],
    }});
    let mut world = World::new(&[dataplane("web", "10.0.0.2"), identity(), trust("CA"), bank]);
    for (claimed, is_accepted) in [(json!([]), true), (json!(["kuma.io/workload"]), false)] {
        egress["status"] = json!({"claimedLabels": claimed});
        world.put(&egress);
        let config = world.config("web").unwrap();
        let cluster =
            config.resources(ResourceType::Cluster).iter().find(|entry| entry.resource.name.contains("bank")).unwrap();
        let cluster = String::from_utf8_lossy(&cluster.bytes()).into_owned();
        assert!(cluster.contains("UpstreamTlsContext"), "it is called in plain text");
        assert_eq!(cluster.contains("/workload/egress"), is_accepted);
    }
}
