//! A change affects only the proxies that it concerns, and the next view shares all else.
//!
//! The mesh has the scope `Permitted` and the services `s0` to `s11`. Each permits the workload with the next number, and a route
//! sends calls for `s5` to `s0`.

use std::sync::Arc;

use model::registry::{MESH_HTTP_ROUTE, MESH_TRAFFIC_PERMISSION};
use policy::{Rules, Shadow};
use serde_json::{Value, json};

use crate::mesh_cache::versions::HISTORY_LEN;
use crate::test_mesh::{World, dataplane, identity, resource, service, trust};
use crate::view::{MeshView, Touched};

fn instance(n: usize) -> Value {
    dataplane(&format!("s{n}"), &format!("10.0.0.{}", n + 1))
}

fn numbered(n: usize) -> Value {
    service(&format!("s{n}"), &format!("s{n}"), &format!("241.0.0.{n}"))
}

fn target(n: usize) -> Value {
    json!({"kind": "MeshService", "labels": {"kuma.io/display-name": format!("s{n}")}})
}

fn permission(n: usize, callers: &[usize]) -> Value {
    let id = |n| json!({"spiffeID": {"type": "Exact", "value": format!("spiffe://m.east.mesh.local/workload/s{n}")}});
    json!({"type": "MeshTrafficPermission", "name": format!("s{n}"), "spec": {
        "targetRef": {"kind": "Dataplane", "labels": {"app": format!("s{n}")}},
        "rules": [{"default": {"allow": callers.iter().map(id).collect::<Vec<_>>()}}],
    }})
}

fn route(called: usize, backend: usize) -> Value {
    json!({"type": "MeshHTTPRoute", "name": format!("s{called}"), "spec": {"to": [{
        "targetRef": target(called),
        "rules": [{"matches": [{"path": {"type": "Exact", "value": "/"}}], "default": {"backendRefs": [target(backend)]}}],
    }]}})
}

fn world() -> World {
    let scope = json!({"type": "MeshScope", "name": "scope", "spec": {"default": {"mode": "Permitted"}}});
    let services = (0..12).flat_map(|n| [instance(n), numbered(n), permission(n, &[n + 1])]);
    World::new(&services.chain([scope, identity(), trust("ca"), route(5, 0)]).collect::<Vec<_>>())
}

/// The proxies that a change touches. Checks that all others stay as they are, and that all get what a rebuild gives.
fn touched_by(world: &mut World, change: impl FnOnce(&mut World) -> Touched) -> String {
    let names: Vec<_> = world.view.dataplanes().map(|entry| Arc::clone(entry.name())).collect();
    let before: Vec<_> = names.iter().map(|name| world.config(name)).collect();
    let touched = change(world);
    assert_eq!(world.view.difference(&world.view.rebuilt()), None);
    for (name, before) in names.iter().zip(before) {
        assert!(world.config(name) == world.config_anew(name), "{name}");
        assert!(touched.contains(name) || world.config(name) == before, "{name}");
    }
    match touched {
        Touched::None => String::new(),
        Touched::Some(names) => Vec::from_iter(names).join(" "),
        Touched::All => "all".to_owned(),
    }
}

fn put(world: &mut World, document: &Value) -> String {
    touched_by(world, |world| world.put(document))
}

fn rules(view: &MeshView, kind: model::Kind) -> Rules {
    view.policies().rules_for(kind).unwrap().rules(&view.dataplane("s1").unwrap().subject, Shadow::Excluded)
}

#[test]
fn a_rolling_deployment_changes_only_the_endpoints_of_callers() {
    let mut world = world();
    let before = world.view.clone();
    let mut second = dataplane("s2", "10.0.1.2");
    let mut status = numbered(2);
    second["name"] = json!("new");
    status["status"]["dataplaneProxies"] = json!({"total": 2});
    status["spec"]["state"] = json!("Unavailable");
    assert_eq!(put(&mut world, &dataplane("s2", "10.0.1.1")), "s2 s3");
    assert_eq!(put(&mut world, &second), "new s3");
    assert_eq!(put(&mut world, &status), "");
    assert_eq!(touched_by(&mut world, |world| world.delete(&instance(2))), "s2 s3");
    assert_eq!(touched_by(&mut world, |world| world.delete(&second)), "new s3", "the last instance");
    assert_eq!(before.ports_version(), world.view.ports_version());

    status["spec"]["identities"] = json!([]);
    assert_eq!(put(&mut world, &status), "s3");
    assert_ne!(before.ports_version(), world.view.ports_version());
    assert!(Arc::ptr_eq(before.policies(), world.view.policies()) && Arc::ptr_eq(&before.vips, &world.view.vips));
}

#[test]
fn a_route_and_its_backends_affect_only_the_callers_of_its_service() {
    let mut world = world();
    let to = json!([{"targetRef": target(0), "default": {"connectionTimeout": "3s"}}]);
    assert_eq!(put(&mut world, &dataplane("s0", "10.0.1.1")), "s0 s1 s6");
    assert_eq!(put(&mut world, &json!({"type": "MeshTimeout", "name": "t", "spec": {"to": to}})), "s1 s6");
    assert_eq!(put(&mut world, &route(8, 8)), "s9");
    assert_eq!(put(&mut world, &route(5, 2)), "s1 s3 s6");
}

#[test]
fn a_permission_affects_its_servers_and_the_callers_that_gain_or_lose_it() {
    let mut world = world();
    assert_eq!(put(&mut world, &permission(2, &[3, 1])), "s1 s2");
    let mut by_prefix = permission(2, &[1]);
    by_prefix["spec"]["rules"][0]["default"]["allow"][0]["spiffeID"]["type"] = json!("Prefix");
    assert_eq!(put(&mut world, &by_prefix), "s10 s11 s2 s3");
    let ports = world.view.reachable_ports(world.view.dataplane("s11").unwrap());
    assert_eq!(ports.iter().map(|(service, _)| &*service.key.name).collect::<Vec<_>>(), ["s10", "s2"]);
}

#[test]
fn a_new_service_goes_to_those_that_may_call_its_future_instances() {
    let mut world = world();
    assert_eq!(put(&mut world, &numbered(20)), "");
    assert_eq!(put(&mut world, &permission(20, &[4])), "s4");
    let mut by_other_label = permission(21, &[7]);
    by_other_label["spec"]["targetRef"]["labels"] = json!({"team": "shop"});
    assert_eq!(put(&mut world, &by_other_label), "s7");
    let tls = json!({"type": "MeshTLS", "name": "tls", "spec": {
        "targetRef": by_other_label["spec"]["targetRef"], "rules": [{"default": {"mode": "Permissive"}}],
    }});
    assert_eq!(put(&mut world, &tls), "s0 s1 s10 s11 s2 s3 s5 s6 s8 s9");
    world.delete(&tls);
    assert_eq!(put(&mut world, &instance(20)), "s20 s4 s7");
}

#[test]
fn a_new_service_affects_nobody_until_it_has_an_address() {
    let mut world = World::new(&[instance(0)]);
    assert_eq!(put(&mut world, &service("s1", "s1", "")), "");
    assert_eq!(put(&mut world, &numbered(1)), "all");
}

#[test]
fn rules_outlive_changes_of_other_services_and_policies() {
    let mut world = world();
    let both = |view: &MeshView| [MESH_HTTP_ROUTE, MESH_TRAFFIC_PERMISSION].map(|kind| rules(view, kind));
    let confs = |[routes, permissions]: &[Rules; 2]| {
        let route = routes.to.iter().next().unwrap().1;
        let inbound = permissions.inbound.values().next().unwrap();
        [&raw const route.conf, Arc::as_ptr(&inbound.rules[0].conf)]
    };
    let before = both(&world.view);
    world.put(&numbered(20));
    assert!(before.iter().zip(both(&world.view)).all(|(old, new)| Arc::ptr_eq(&old.to, &new.to)));
    world.put(&route(8, 8));
    world.put(&permission(8, &[1]));
    assert_eq!(confs(&before), confs(&both(&world.view)));
}

#[test]
fn changed_endpoints_are_known_only_for_recent_ancestors() {
    let since = |view: &MeshView, former: &MeshView| {
        let changed = view.endpoints_changed_since(former.endpoints_version())?;
        Some(changed.map(|kri| &*kri.name).collect::<Vec<_>>().join(" "))
    };
    let without = |view: &MeshView, document| view.without(&[resource(&document).key.clone()].into());
    let mut world = world();
    let first = world.view.clone();
    world.put(&dataplane("s2", "10.0.1.1"));
    world.delete(&numbered(3));
    assert_eq!(since(&first, &first).as_deref(), Some(""));
    assert_eq!(since(&world.view, &first).as_deref(), Some("s2 s3"));
    assert_eq!(since(&world.view, &without(&first, route(5, 0))).as_deref(), Some("s2 s3"));
    assert_eq!(since(&world.view, &without(&first, instance(1))), None);
    assert_eq!(since(&world.view.rebuilt(), &first), None);
    assert_eq!(since(&first, &world.view), None);
    for n in 0..HISTORY_LEN {
        world.put(&dataplane("s2", &format!("10.0.2.{}", n % 2)));
    }
    assert_eq!(since(&world.view, &first), None);
}

#[test]
fn a_view_that_catches_up_keeps_what_has_not_changed() {
    let [web, db, moved, gone, new] = [("web", 1), ("db", 2), ("db", 3), ("gone", 4), ("new", 5)]
        .map(|(name, host)| dataplane(name, &format!("10.0.0.{host}")));
    let before = World::new(&[web.clone(), db, gone, service("db", "db", "241.0.0.1")]).view;
    let wanted = World::new(&[web, moved, new, service("db", "db", "241.0.0.1")]).view;
    let after = before.catch_up(wanted.resources.values());
    assert_eq!(after.difference(&wanted), None);
    assert!(after.dataplane("web").unwrap().is_same_for_proxy(before.dataplane("web").unwrap()));
    assert_eq!(after.ports_version(), before.ports_version());
}
