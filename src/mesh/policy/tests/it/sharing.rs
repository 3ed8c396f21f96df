//! What is made once and shared.

use std::sync::Arc;

use policy::{PolicySet, Shadow};
use serde::Deserialize;
use serde_json::json;

use crate::fixtures::{mesh_rules, service, timeout, web};

#[test]
fn dataplanes_with_the_same_policies_share_their_rules() {
    let policies = [
        timeout(
            "all",
            &[],
            json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"a": 1}}], "rules": [{"default": {"a": 1}}]}),
        ),
        timeout("v2", &[], json!({"targetRef": {"kind": "Dataplane", "labels": {"v": "2"}}})),
    ];
    let mesh_rules = mesh_rules(&policies, &[service("backend", &[])]);
    let one = mesh_rules.rules(&web(&["v=1", "app=a"]), Shadow::Excluded);
    let same = mesh_rules.rules(&web(&["v=1", "app=b"]), Shadow::Excluded);
    let other = mesh_rules.rules(&web(&["v=2"]), Shadow::Excluded);
    assert!(Arc::ptr_eq(&one.to, &same.to));
    assert!(!Arc::ptr_eq(&one.policies, &other.policies));
    assert!(Arc::ptr_eq(&one.to, &other.to), "its further policy has no `to`");
    let inbounds: Vec<_> = one.inbound.values().chain(same.inbound.values()).collect();
    assert!(inbounds.iter().all(|rules| Arc::ptr_eq(rules, inbounds[0])));
}

#[test]
fn only_a_changed_policy_is_decoded_again() {
    let a = timeout("a", &[], json!({}));
    let b = timeout("b", &[], json!({}));
    let set = PolicySet::new(a.key.kind, [&a, &b]);
    let changed = timeout("b", &["origin=zone"], json!({}));
    let next = set.with(&[(changed.key.clone(), Some(changed.clone()))].into());
    assert_eq!(next.policies().len(), 2);
    assert!(Arc::ptr_eq(&next.policies()[0], &set.policies()[1]));
    assert!(Arc::ptr_eq(&next.policies()[1].resource, &changed));
    assert_eq!(next.with(&[(a.key.clone(), None)].into()).policies().len(), 1);
}

#[test]
fn an_invalid_policy_does_not_affect_the_others() {
    let good = timeout("good", &[], json!({}));
    let bad = timeout("bad", &[], json!({"to": 1}));
    let set = PolicySet::new(good.key.kind, [&good, &bad]);
    assert_eq!(set.policies().len(), 1);
    assert_eq!(set.invalid()[0].key, bad.key);
}

#[derive(Debug, Deserialize, PartialEq)]
struct Typed {
    a: u32,
}

#[test]
fn a_conf_is_decoded_once() {
    let policies = [timeout("all", &[], json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"a": 1}}]}))];
    let rules = mesh_rules(&policies, &[]).rules(&web(&[]), Shadow::Excluded);
    let (_, rule) = rules.to.iter().next().expect("a rule");
    let first = rule.conf.typed::<Typed>().expect("decodes");
    assert_eq!(*first, Typed { a: 1 });
    assert!(Arc::ptr_eq(&first, &rule.conf.typed::<Typed>().expect("decodes")));
    assert!(rule.conf.typed::<Vec<u32>>().is_err());
}
