//! Which policies select a dataplane, and in which order.

use std::sync::Arc;

use model::registry;
use serde_json::json;

use crate::fixtures::{dataplane, mesh_rules, resource, rules, selecting, timeout, web};
use policy::Shadow;

#[test]
fn a_policy_applies_only_in_its_zone_and_namespace() {
    let policies = [
        timeout("global", &["origin=global"], json!({})),
        timeout("system", &["origin=zone", "zone=z1", "role=system", "ns=kuma-system"], json!({})),
        timeout("producer", &["origin=zone", "zone=z1", "role=producer", "ns=ns-a"], json!({})),
        timeout("consumer", &["origin=zone", "zone=z1", "role=consumer", "ns=ns-a"], json!({})),
        timeout("owner", &["origin=zone", "zone=z1", "role=workload-owner", "ns=ns-a"], json!({})),
        timeout("homeless", &["origin=zone", "zone=z1", "role=consumer"], json!({})),
    ];
    let here = |labels: &[&str]| selecting(&policies, &web(labels));
    assert_eq!(here(&["origin=zone", "zone=z1", "ns=ns-a"]), ["global", "system", "producer", "consumer", "owner"]);
    assert_eq!(here(&["origin=zone", "zone=z1", "ns=ns-b"]), ["global", "system", "producer"]);
    assert_eq!(here(&["origin=zone", "zone=z2", "ns=ns-a"]), ["global", "producer"]);
    assert_eq!(here(&["origin=zone", "zone=z1"]), ["global", "system", "producer"]);
}

#[test]
fn a_producer_learns_nothing_but_calls_of_clients_elsewhere() {
    let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "api"}});
    let log = |backend| json!({"to": [{"targetRef": target, "default": {"backends": [backend]}}]});
    let header = json!({"set": [{"name": "x", "value": "%ENVIRONMENT(TOKEN)%"}]});
    let route = |kind: &str, labels| {
        let default = json!({"backendRefs": [{"kind": kind, "labels": labels, "port": 80}]});
        json!({"to": [{"targetRef": target, "rules": [{"default": default}]}]})
    };
    for (kind, spec, is_confined) in [
        (registry::MESH_TCP_ROUTE, route("MeshService", json!({"kuma.io/display-name": "v2"})), false),
        (registry::MESH_TCP_ROUTE, route("MeshService", json!({"k8s.kuma.io/namespace": "a"})), false),
        (registry::MESH_TCP_ROUTE, route("MeshService", json!({"k8s.kuma.io/namespace": "bank"})), true),
        (registry::MESH_TCP_ROUTE, route("MeshService", json!({"app": "bank"})), true),
        (registry::MESH_TCP_ROUTE, route("MeshExternalService", json!({"kuma.io/display-name": "bank"})), true),
        (registry::MESH_ACCESS_LOG, log(json!({"type": "OpenTelemetry"})), true),
        (registry::MESH_ACCESS_LOG, log(json!({"type": "Tcp", "tcp": {"address": "10.0.0.1:1"}})), true),
        (registry::MESH_ACCESS_LOG, log(json!({"type": "File", "file": {"path": "/log"}})), true),
        (registry::MESH_HEALTH_CHECK, json!({"to": [{"targetRef": target, "default": header}]}), true),
    ] {
        // Copies in other zones have the origin `global`.
        for origin in ["origin=zone", "origin=global"] {
            let policy = resource(kind, "p", &["role=producer", "ns=a", origin, "zone=east"], spec.clone());
            for (namespace, zone) in [("ns=a", "zone=east"), ("ns=b", "zone=east"), ("ns=a", "zone=west")] {
                let selected = selecting(&[Arc::clone(&policy)], &web(&[namespace, zone, "origin=zone"]));
                let is_own = (namespace, zone) == ("ns=a", "zone=east");
                assert_eq!(!selected.is_empty(), is_own || !is_confined, "{spec} in {namespace} {zone}");
                let trusting = web(&[namespace, zone, "origin=zone"]).trusting_producers(true);
                assert_eq!(
                    !selecting(&[Arc::clone(&policy)], &trusting).is_empty(),
                    zone == "zone=east" || !is_confined
                );
            }
        }
    }
}

#[test]
fn labels_and_display_name_select_dataplanes() {
    let by = |labels| timeout("t", &[], json!({"targetRef": {"kind": "Dataplane", "labels": labels}}));
    let selected = |labels| !selecting(&[by(labels)], &web(&["app=web", "v=1"])).is_empty();
    assert!(selected(json!({})));
    assert!(selected(json!({"app": "web", "v": "1"})));
    assert!(selected(json!({"kuma.io/display-name": "web"})));
    assert!(!selected(json!({"app": "web", "v": "2"})));
}

#[test]
fn sections_are_names_and_numbers_only_of_unnamed_inbounds() {
    let on = |section: &str| {
        let spec =
            json!({"targetRef": {"kind": "Dataplane", "sectionName": section}, "rules": [{"default": {"a": 1}}]});
        let rules = rules(&[timeout("t", &[], spec)], &[], &web(&[]));
        rules.inbound.iter().map(|(key, _)| key.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(on("80"), ["10.0.0.1:80"]);
    assert_eq!(on("admin"), ["10.0.0.1:81"]);
    assert!(on("81").is_empty());
    assert_eq!(on(""), ["10.0.0.1:80", "10.0.0.1:81"]);
}

#[test]
fn proxies_without_inbounds_are_selected() {
    let policies = [
        timeout("all", &[], json!({})),
        timeout("section", &[], json!({"targetRef": {"kind": "Dataplane", "sectionName": "80"}})),
    ];
    assert_eq!(selecting(&policies, &dataplane(&[], json!({"outbound": []}))), ["all"]);
    assert_eq!(selecting(&policies, &dataplane(&[], json!({"gateway": {"tags": {}}}))), ["all"]);
}

#[test]
fn unknown_targets_select_nothing() {
    assert!(selecting(&[timeout("t", &[], json!({"targetRef": {"kind": "MeshSubset"}}))], &web(&[])).is_empty());
}

#[test]
fn the_order_is_target_section_origin_role_name() {
    let dataplane = json!({"targetRef": {"kind": "Dataplane"}});
    let section = json!({"targetRef": {"kind": "Dataplane", "sectionName": "80"}});
    let policies = [
        timeout("section", &["origin=global"], section),
        timeout("dataplane", &["origin=global"], dataplane),
        timeout("consumer", &["origin=zone", "role=consumer", "ns=a"], json!({})),
        timeout("producer", &["origin=zone", "role=producer", "ns=a"], json!({})),
        timeout("zone", &["origin=zone"], json!({})),
        timeout("unset", &[], json!({})),
        timeout("hash-1", &["origin=global", "display=aaa"], json!({})),
        timeout("hash-0", &["origin=global", "display=bbb"], json!({})),
    ];
    assert_eq!(
        selecting(&policies, &web(&["origin=zone", "ns=a"])),
        ["bbb", "aaa", "unset", "zone", "producer", "consumer", "dataplane", "section"]
    );
}

#[test]
fn the_order_does_not_depend_on_the_input() {
    let twins = |order: [&str; 2]| {
        let policies = order.map(|ns| timeout(&format!("t.{ns}"), &["display=t", &format!("ns={ns}")], json!({})));
        let rules = rules(&policies, &[], &web(&[]));
        rules.policies.iter().map(|policy| policy.kri.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(twins(["a", "b"]), twins(["b", "a"]));
}

#[test]
fn shadow_policies_are_included_only_on_request() {
    let policies = [timeout("real", &[], json!({})), timeout("shadow", &["effect=shadow"], json!({}))];
    assert_eq!(selecting(&policies, &web(&[])), ["real"]);
    assert_eq!(mesh_rules(&policies, &[]).rules(&web(&[]), Shadow::Included).policies.len(), 2);
}

#[test]
fn a_hand_written_policy_wins_a_tie_and_then_the_older_route() {
    let created =
        |name, time: u8| timeout(name, &[&format!("{}={time}", model::labels::ROUTE_CREATION_TIME)], json!({}));
    let policies = [created("b-old", 9), created("a-new", 10), timeout("c-written", &[], json!({}))];
    assert_eq!(selecting(&policies, &web(&[])), ["a-new", "b-old", "c-written"]);
}
