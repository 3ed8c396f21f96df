//! Rules of inbounds.

use std::sync::Arc;

use model::registry;
use serde_json::{Value, json};

use crate::fixtures::{mesh_rules, resource, rules, timeout, web};

fn spiffe(ty: &str, value: &str) -> Value {
    json!({"spiffeID": {"type": ty, "value": value}})
}

#[test]
fn the_most_specific_match_comes_first() {
    let a = json!({"rules": [
        {"default": {"request": "10s"}},
        {"matches": [spiffe("Prefix", "spiffe://td/ns/a")], "default": {"request": "5s"}}]});
    let b = json!({"targetRef": {"kind": "Dataplane"}, "rules": [
        {"matches": [spiffe("Exact", "spiffe://td/ns/a/sa/x"), {"sni": {"type": "Exact", "value": "x"}}], "default": {"stream": "3s"}},
        {"default": {"idle": "1h"}}]});
    let policies = [timeout("aaa", &[], a), timeout("bbb", &[], b)];
    let rules = rules(&policies, &[], &web(&[]));
    let inbound = rules.inbound("10.0.0.1", 80).expect("rules");
    let order: Vec<_> = inbound
        .rules
        .iter()
        .map(|rule| format!("{}#{}", rule.origin.policy.display_name(), rule.origin.rule_index))
        .collect();
    assert_eq!(order, ["bbb#0", "aaa#1", "bbb#0", "aaa#0", "bbb#1"]);
    assert_eq!(inbound.catch_all().value(), &json!({"request": "10s", "idle": "1h"}));
}

#[test]
fn a_server_name_breaks_ties_between_identities() {
    let both = json!({"spiffeID": {"type": "Prefix", "value": "spiffe://td"}, "sni": {"type": "Exact", "value": "x"}});
    let spec = json!({"rules": [
        {"matches": [{"sni": {"type": "Exact", "value": "x"}}], "default": {"n": 2}},
        {"matches": [spiffe("Prefix", "spiffe://td")], "default": {"n": 1}},
        {"matches": [both], "default": {"n": 0}}]});
    let rules = rules(&[timeout("t", &[], spec)], &[], &web(&[]));
    let inbound = rules.inbound("10.0.0.1", 80).expect("rules");
    let order: Vec<_> = inbound.rules.iter().map(|rule| rule.conf.value()["n"].clone()).collect();
    assert_eq!(order, [json!(0), json!(1), json!(2)]);
}

#[test]
fn a_producer_has_no_say_about_inbounds_of_other_namespaces() {
    let spec = json!({"targetRef": {"kind": "Mesh"}, "rules": [{"default": {"a": 1}}],
        "to": [{"targetRef": {"kind": "MeshService", "labels": {"kuma.io/display-name": "x"}}, "default": {}}]});
    let policy = timeout("t", &["role=producer", "ns=a"], spec);
    for (namespace, is_own) in [("ns=a", true), ("ns=b", false)] {
        let rules = rules(&[Arc::clone(&policy)], &[], &web(&[namespace]));
        assert_eq!((rules.policies.len(), !rules.inbound.is_empty()), (1, is_own), "{namespace}");
    }
}

#[test]
fn an_invalid_permission_still_selects_its_dataplanes() {
    let broken = json!({"targetRef": {"kind": "Dataplane", "labels": {"app": "web"}}, "rules": "all"});
    let permission = resource(registry::MESH_TRAFFIC_PERMISSION, "mtp", &[], broken.clone());
    let selected = rules(&[Arc::clone(&permission)], &[], &web(&["app=web"]));
    let rule = &selected.inbound("10.0.0.1", 80).expect("rules").rules[0];
    assert!(rule.matched.is_none());
    assert!(rule.conf.typed::<Vec<u8>>().is_err(), "nobody can read it");
    assert!(rules(&[Arc::clone(&permission)], &[], &web(&["app=db"])).inbound.is_empty());
    assert_eq!(mesh_rules(&[permission], &[]).invalid().len(), 1);

    let nowhere = resource(registry::MESH_TRAFFIC_PERMISSION, "mtp", &[], json!({"targetRef": 1, "rules": []}));
    assert_eq!(rules(&[nowhere], &[], &web(&["app=db"])).inbound.iter().count(), 2, "it could mean anyone");

    let timeout = timeout("t", &[], broken);
    assert!(rules(&[timeout], &[], &web(&["app=web"])).inbound.is_empty());
}

#[test]
fn thousands_of_clients_keep_their_own_rules() {
    let matches: Vec<_> = (0..5000).map(|n| spiffe("Exact", &format!("spiffe://a/{n}"))).collect();
    let policy = timeout("a", &[], json!({"rules": [{"matches": matches, "default": {}}]}));
    assert_eq!(rules(&[policy], &[], &web(&[])).inbound("10.0.0.1", 80).unwrap().rules.len(), 5000);
}
