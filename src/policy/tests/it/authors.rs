//! Rules whose items have several authors.

use std::sync::Arc;

use model::registry::{MESH_ACCESS_LOG, MESH_HTTP_ROUTE, MESH_LOAD_BALANCING_STRATEGY, MESH_TCP_ROUTE};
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

/// What a client gets for `api`, and the names of the policies that are left out.
fn merged(policies: &[Arc<Resource>]) -> (Value, Vec<String>) {
    merged_for("ns=web", policies)
}

fn merged_for(client: &str, policies: &[Arc<Resource>]) -> (Value, Vec<String>) {
    let api = service("api", &["ns=shop"]);
    let to = rules(policies, &[Arc::clone(&api)], &web(&[client])).to;
    let conf = to.compute(&Kri::of(&api)).map(|rule| rule.conf.value().clone());
    (conf.unwrap_or_default(), to.left_out().keys().map(|key| key.name.to_string()).collect())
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
    for kind in [MESH_HTTP_ROUTE, MESH_TCP_ROUTE] {
        let (conf, _) = merged(&[route(kind, PRODUCER, to_bank("")), route(kind, CONSUMER, json!({}))]);
        assert!(conf.to_string().contains(r#""k8s.kuma.io/namespace":"shop""#), "{conf}");
    }
    let rewrite = route(MESH_HTTP_ROUTE, PRODUCER, json!({"filters": [{"type": "URLRewrite"}]}));
    for author in [OPERATOR, CONSUMER] {
        for (namespace, is_rewritten) in [("shop", true), ("bank", false), ("", false)] {
            let (conf, _) = merged(&[Arc::clone(&rewrite), route(MESH_HTTP_ROUTE, author, to_bank(namespace))]);
            assert_eq!(conf.to_string().contains("URLRewrite"), is_rewritten, "{author:?} {namespace}");
        }
    }
}

#[test]
fn a_producer_does_not_switch_off_the_logs_of_others() {
    let log =
        |name, author, backends| policy(MESH_ACCESS_LOG, name, author, json!({"default": {"backends": backends}}));
    let (file, collector) = (json!({"type": "File"}), json!({"type": "OpenTelemetry"}));
    for (client, author, backends, expected) in [
        ("ns=web", PRODUCER, json!([collector]), json!([file])),
        ("ns=shop", PRODUCER, json!([]), json!([file])),
        ("ns=shop", PRODUCER, json!([collector]), json!([file, collector])),
        ("ns=web", CONSUMER, json!([]), json!([])),
    ] {
        let policies = [log("a", OPERATOR, json!([file])), log("b", author, backends)];
        assert_eq!(merged_for(client, &policies).0["backends"], expected);
    }
}

#[test]
fn policies_and_ports_of_a_namespace_do_not_multiply() {
    let cookie = json!({"default": {"hashPolicies": [{"type": "Header", "header": {"name": "a".repeat(4096)}}]}});
    let routes = json!({"rules": [{"matches": vec![json!({}); 256], "default": {}}]});
    for (author, left_out) in [(PRODUCER, &["c"][..]), (CONSUMER, &["c"]), (OPERATOR, &[])] {
        assert_eq!(
            merged(&["a", "b", "c"].map(|name| policy(MESH_HTTP_ROUTE, name, author, routes.clone()))).1,
            left_out
        );
        assert_eq!(merged(&[policy(MESH_LOAD_BALANCING_STRATEGY, "c", author, cookie.clone())]).1, left_out);
    }
}

#[test]
fn routes_for_single_ports_count_once_and_together() {
    for (matches, left_out) in [(512, 0), (513, 1)] {
        let rules = json!([{"matches": vec![json!({}); matches], "default": {}}]);
        let route =
            |port| policy(MESH_HTTP_ROUTE, port, CONSUMER, json!({"targetRef": {"sectionName": port}, "rules": rules}));
        assert_eq!(merged(&["http", "81"].map(route)).1.len(), left_out);
    }
}

#[test]
fn a_port_has_one_spelling() {
    for (section, count) in [("81", 1), ("081", 0), ("+81", 0)] {
        let route = policy(MESH_HTTP_ROUTE, "r", PRODUCER, json!({"targetRef": {"sectionName": section}, "rules": []}));
        assert_eq!(rules(&[route], &[service("api", &["ns=shop"])], &web(&[])).to.iter().count(), count, "{section}");
    }
}

#[test]
fn a_namespace_has_few_and_small_items_that_name_no_service() {
    let (mesh, all) = (json!({"kind": "Mesh"}), json!({"kind": "MeshService", "labels": {}}));
    let left_out = |author, target: &Value, items: usize, len: usize| {
        let format = json!({"type": "Plain", "plain": "a".repeat(len)});
        let conf = json!({"backends": [{"type": "File", "file": {"path": "/a", "format": format}}]});
        let to = vec![json!({"targetRef": target, "default": conf}); items];
        !merged(&[resource(MESH_ACCESS_LOG, "all", author, json!({"to": to}))]).1.is_empty()
    };
    for (author, target, items, len, is_left_out) in [
        (CONSUMER, &all, 64, 1, false),
        (CONSUMER, &all, 65, 1, true),
        (OPERATOR, &all, 65, 1, false),
        (CONSUMER, &mesh, 100, 1, false),
        (CONSUMER, &mesh, 1, 16_000, false),
        (CONSUMER, &mesh, 1, 17_000, true),
    ] {
        assert_eq!(left_out(author, target, items, len), is_left_out, "{author:?} {target} {items} {len}");
    }
}

#[test]
fn a_producer_gives_its_clients_few_hash_tables() {
    let item = json!({"default": {"loadBalancer": {"type": "Maglev"}}});
    for (author, policies, left_out) in [(PRODUCER, 16, 0), (PRODUCER, 17, 1), (CONSUMER, 17, 0)] {
        let of = |n: usize| policy(MESH_LOAD_BALANCING_STRATEGY, &n.to_string(), author, item.clone());
        assert_eq!(merged(&(0..policies).map(of).collect::<Vec<_>>()).1.len(), left_out, "for two ports each");
    }
}
