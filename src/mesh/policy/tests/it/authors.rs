//! Rules whose items have several authors.

use std::sync::Arc;

use model::registry::{MESH_ACCESS_LOG, MESH_HTTP_ROUTE, ROUTES};
use model::{Kind, Kri, Resource};
use serde_json::{Value, json};

use crate::fixtures::{resource, rules, service, web};

const OPERATOR: &[&str] = &[];
const PRODUCER: &[&str] = &["role=producer", "ns=shop"];
const CONSUMER: &[&str] = &["role=consumer", "ns=web"];

/// A policy for the service `api`, which has two ports.
fn policy(kind: Kind, name: &str, author: &[&str], mut item: Value) -> Arc<Resource> {
    item["targetRef"]["kind"] = json!("MeshService");
    item["targetRef"]["labels"] = json!({"kuma.io/display-name": "api"});
    resource(kind, name, author, json!({"to": [item]}))
}

/// What a client gets for `api`.
fn merged(policies: &[Arc<Resource>]) -> Value {
    merged_for("ns=web", policies)
}

fn merged_for(client: &str, policies: &[Arc<Resource>]) -> Value {
    let api = service("api", &["ns=shop"]);
    let to = rules(policies, &[Arc::clone(&api)], &web(&[client])).to;
    let conf = to.compute(&Kri::from_resource(&api)).map(|rule| rule.conf.value().clone());
    conf.unwrap_or_default()
}

fn route(kind: Kind, author: &[&str], default: Value) -> Arc<Resource> {
    policy(kind, &author.concat(), author, json!({"rules": [{"matches": [{}], "default": default}]}))
}

fn to_bank(namespace: &str) -> Value {
    let labels = json!({"kuma.io/display-name": "bank", "k8s.kuma.io/namespace": namespace});
    json!({"backendRefs": [{"kind": "MeshService", "labels": labels}]})
}

#[test]
fn merging_leads_no_request_of_a_producer_elsewhere() {
    for kind in ROUTES {
        let conf = merged(&[route(kind, PRODUCER, to_bank("")), route(kind, CONSUMER, json!({}))]);
        assert!(conf.to_string().contains(r#""k8s.kuma.io/namespace":"shop""#), "{conf}");
    }
    let rewrite = route(MESH_HTTP_ROUTE, PRODUCER, json!({"filters": [{"type": "URLRewrite"}]}));
    for author in [OPERATOR, CONSUMER] {
        for (namespace, is_rewritten) in [("shop", true), ("bank", false), ("", false)] {
            let conf = merged(&[Arc::clone(&rewrite), route(MESH_HTTP_ROUTE, author, to_bank(namespace))]);
            assert_eq!(conf.to_string().contains("URLRewrite"), is_rewritten, "{author:?} {namespace}");
        }
    }
}

#[test]
fn a_producer_does_not_switch_off_the_logs_of_others() {
    let log =
        |name, author, backends| policy(MESH_ACCESS_LOG, name, author, json!({"default": {"backends": backends}}));
    let file = json!({"type": "File"});
    let collector = json!({"type": "OpenTelemetry"});
    for (client, author, backends, expected) in [
        ("ns=web", PRODUCER, json!([collector]), json!([file])),
        ("ns=shop", PRODUCER, json!([]), json!([file])),
        ("ns=shop", PRODUCER, json!([collector]), json!([file, collector])),
        ("ns=web", CONSUMER, json!([]), json!([])),
    ] {
        let policies = [log("a", OPERATOR, json!([file])), log("b", author, backends)];
        assert_eq!(merged_for(client, &policies)["backends"], expected);
    }
}

#[test]
fn a_port_has_one_spelling() {
    for (section, count) in [("81", 1), ("081", 0), ("+81", 0)] {
        let route = policy(MESH_HTTP_ROUTE, "r", PRODUCER, json!({"targetRef": {"sectionName": section}, "rules": []}));
        assert_eq!(rules(&[route], &[service("api", &["ns=shop"])], &web(&[])).to.iter().count(), count, "{section}");
    }
}
