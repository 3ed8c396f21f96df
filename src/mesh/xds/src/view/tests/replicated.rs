//! What an ingress replica is sent after a change.

use std::collections::BTreeMap;

use serde_json::json;

use crate::test_mesh::{World, dataplane, identity, service};

#[test]
fn only_changes_are_compared_and_they_lead_to_the_whole_state() {
    let ingress = |area| {
        let listeners = [json!({"type": "ZoneIngress", "address": "10.0.0.9", "port": 10001})];
        json!({"type": "Dataplane", "name": "edge", "labels": {model::labels::LISTENER_ZONE_INGRESS: "enabled", "area": area},
            "spec": {"networking": {"address": "10.0.0.9", "listeners": listeners}}})
    };
    let policy = |kind, area| {
        let target = json!({"kind": "Dataplane", "labels": {"area": area}});
        json!({"type": kind, "name": "p", "spec": {"targetRef": target}})
    };
    let mut world = World::new(&[ingress("a"), dataplane("web", "10.0.0.1"), service("web", "web", "241.0.0.1")]);
    // The last column is the number of compared resources, before and after. It is `None` if all are compared.
    for (document, exists, compared) in [
        (dataplane("db", "10.0.0.2"), true, Some([0, 1])),
        (dataplane("db", "10.0.0.3"), true, Some([1, 1])),
        (service("web", "web", "241.0.0.1"), false, Some([1, 0])),
        (identity(), true, Some([0, 0])),
        (policy("MeshHealthCheck", "a"), true, Some([0, 0])),
        (policy("MeshTimeout", "a"), true, Some([0, 1])),
        (policy("MeshTimeout", "b"), true, Some([1, 0])),
        (ingress("b"), true, None),
        (ingress("b"), false, None),
    ] {
        let previous = world.view.clone();
        let _ = if exists { world.put(&document) } else { world.delete(&document) };
        let [before, after] = world.view.replicated_since(&previous, "edge");
        assert!(compared.is_none_or(|lens| lens == [before.len(), after.len()]), "{document}: {before:?} {after:?}");
        let kept = previous.replicated_to("edge").into_iter().filter(|(key, _)| !before.contains_key(key));
        assert_eq!(kept.chain(after).collect::<BTreeMap<_, _>>(), world.view.replicated_to("edge"), "{document}");
    }
}
