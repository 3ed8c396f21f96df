//! Assessments of a mesh with the zones `east` and `west`, as the zone `east` makes them.

use std::sync::Arc;

use serde_json::{Value, from_value, json};
use xds::{MeshView, ViewSettings};

use super::*;
use crate::explain::list_refusals;
use crate::explain::tests::{identity, named, permission, proxy, resource, service, trust, with};

/// The workload `web` calls `orders@any`, which runs in both zones, and `orders@west`. The service `ledger` runs only in `west`.
fn build_view(more: &[Value]) -> MeshView {
    let copy = |name: &str, number| {
        let labels = json!({"kuma.io/display-name": name, "kuma.io/zone": "west", "kuma.io/origin": "global"});
        let copy = with(service(name, number, "http"), "spec.state", json!("Available"));
        with(with(copy, "name", json!(format!("{name}-west"))), "labels", labels)
    };
    let members = ["east", "west"].map(|zone| json!({"name": "orders", "mesh": "m", "zone": zone}));
    let selector = json!({"meshService": {"matchLabels": {"kuma.io/display-name": "orders"}}});
    let any = named(
        "MeshMultiZoneService",
        "orders",
        json!({"selector": selector, "ports": [{"port": 80, "appProtocol": "http"}]}),
    );
    let outbound = |port: u16, kind: &str, labels: Value| json!({"port": port, "backendRef": {"kind": kind, "labels": labels, "port": 80}});
    let outbounds = json!([
        outbound(1001, "MeshMultiZoneService", json!({"kuma.io/display-name": "orders"})),
        outbound(1002, "MeshService", json!({"kuma.io/display-name": "orders", "kuma.io/zone": "west"})),
    ]);
    let address = named("MeshZoneAddress", "west", json!({"address": "10.9.0.1", "port": 10001}));
    let local =
        with(service("orders", 1, "http"), "labels", json!({"kuma.io/display-name": "orders", "kuma.io/zone": "east"}));
    let mut first = proxy("orders", 1);
    first["labels"]["rack"] = json!("a");
    let documents = [
        with(proxy("web", 9), "spec.networking", json!({"address": "10.0.0.9", "outbound": outbounds})),
        first,
        with(local, "spec.state", json!("Available")),
        copy("orders", 2),
        copy("ledger", 3),
        with(any, "status", json!({"vips": [{"ip": "242.0.0.1"}], "meshServices": members})),
        with(address, "labels", json!({"kuma.io/zone": "west", "kuma.io/origin": "global"})),
        named("Mesh", "m", json!({})),
        identity(json!({})),
        trust("m.east.mesh.local"),
    ];
    let stored = documents.iter().chain(more).map(resource).map(|mut it| {
        Arc::make_mut(&mut it).meta.modification_time = model::Timestamp::constant(1, 0);
        it
    });
    let resources = Vec::from_iter(stored);
    MeshView::build("m", &resources, &Arc::new(ViewSettings { zone: "east".into(), ..ViewSettings::default() }))
}

/// The zones of the needed paths, and then each obstacle with its callers.
fn assess(view: &MeshView, drain: Value) -> String {
    let change = DrainChange { drain: from_value(drain).unwrap(), is_undrain: false };
    let paths = list_drain_paths(view, &SeenCalls::default(), &change);
    let needed = Vec::from_iter(paths.needed.iter().map(|path| format!("{} needs {}", path.service, path.zone)));
    let kinds = [model::registry::MESH_SERVICE, model::registry::MESH_MULTI_ZONE_SERVICE, model::registry::DATAPLANE];
    let facts = DrainFacts {
        change: &change,
        resources: kinds.into_iter().flat_map(|kind| view.list_kind(kind)).collect(),
        answers: [("east".to_owned(), paths)].into(),
        broken: Vec::new(),
        silent: Default::default(),
    };
    let describe = |it: &api_types::DrainObstacle| format!("{:?} {} {:?}", it.reason, it.subject, it.callers.items);
    let obstacles =
        facts.assess().map_or_else(|error| vec![error.to_string()], |it| it.obstacles.iter().map(describe).collect());
    [needed, obstacles].concat().join("; ")
}

#[test]
fn an_assessment_names_the_calls_that_cannot_leave() {
    let awareness = json!({"localityAwareness": {"localZone": {}}});
    let stay = named(
        "MeshLoadBalancingStrategy",
        "stay",
        json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": awareness}]}),
    );
    let drained = |zone: &str| named("MeshDrain", zone, json!({"default": {"zone": zone}}));
    let last_zone = r#"NoFailover orders@any ["web@east"]"#;
    for (more, drain, expected) in [
        (vec![drained("west")], json!({"zone": "east", "service": "orders"}), last_zone),
        (
            vec![drained("west")],
            json!({"zone": "east", "service": "orders", "lost": true}),
            &format!("orders@any needs west; {last_zone}"),
        ),
        (vec![drained("east")], json!({"zone": "east", "percent": 30}), "orders@any needs east"),
        (vec![], json!({"zone": "east", "service": "orders", "percent": 30}), "orders@any needs west"),
        (vec![drained("west")], json!({"zone": "east", "service": "orders", "percent": 30}), last_zone),
        (vec![], json!({"zone": "west"}), r#"OnlyThere ledger@west []; NamedByCallers orders@west ["web@east"]"#),
        (vec![], json!({"zone": "west", "service": "ledger"}), "OnlyThere ledger@west []"),
        (vec![], json!({"zone": "east"}), "orders@any needs west"),
        (vec![], json!({"labels": {"rack": "a"}}), "orders@any needs west"),
        (vec![proxy("orders", 2)], json!({"labels": {"rack": "a"}}), ""),
        (vec![stay], json!({"zone": "east", "service": "orders"}), r#"NoFailover orders@any ["web@east"]"#),
        (vec![], json!({"zone": "wset"}), r#"nothing in the mesh matches zone wset (did you mean "west"?)"#),
    ] {
        assert_eq!(assess(&build_view(&more), drain.clone()), expected, "{drain}");
    }
}

#[test]
fn a_standby_that_is_disabled_or_drained_does_not_count() {
    let view = build_view(&[]);
    let change = DrainChange { drain: from_value(json!({"zone": "east"})).unwrap(), is_undrain: false };
    for (stored, subjects) in [
        (named("Zone", "west", json!({"enabled": true})), vec![]),
        (named("Zone", "west", json!({"enabled": false})), vec!["orders@east"]),
        (named("MeshDrain", "west", json!({"default": {"zone": "west"}})), vec!["orders@east"]),
        (named("MeshDrain", "west", json!({"default": {"zone": "west", "percent": 30}})), vec![]),
    ] {
        let stored = resource(&stored);
        let kinds = [model::registry::MESH_SERVICE, model::registry::MESH_MULTI_ZONE_SERVICE];
        let facts = DrainFacts {
            change: &change,
            resources: kinds.into_iter().flat_map(|kind| view.list_kind(kind)).chain([&stored]).collect(),
            answers: Default::default(),
            broken: Vec::new(),
            silent: Default::default(),
        };
        let obstacles = facts.assess().unwrap().obstacles;
        assert_eq!(Vec::from_iter(obstacles.iter().map(|it| &*it.subject)), subjects, "{:?}", stored.spec);
    }
}

#[test]
fn a_standby_decides_about_the_calls_that_it_would_get() {
    let standbys = list_standby_paths(&build_view(&[]), &SeenCalls::default()).needed;
    let [path] = Vec::from_iter(standbys).try_into().unwrap();
    assert_eq!((&*path.caller, &*path.service, &*path.zone), ("web", "orders@any", "west"));
    for (permissions, is_refused) in [(vec![], true), (vec![permission("web", "allow", "/workload/web")], false)] {
        let refusals = list_refusals(&build_view(&permissions), std::slice::from_ref(&path.call));
        assert_eq!(refusals[0].is_some(), is_refused, "{refusals:?}");
    }
}
