//! Which services a proxy gets, and what happens to calls to the others.

use std::sync::Arc;

use serde_json::{Value, json};

use super::mesh;
use crate::inspect::to_json;
use crate::names::passthrough_outbound;
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, identity, in_namespace, open_defaults, service};
use crate::view::{Touched, ViewSettings};

fn scope(conf: Value) -> Value {
    json!({"type": "MeshScope", "name": "scope", "spec": {"default": conf}})
}

fn named(name: &str) -> Value {
    json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}})
}

fn for_app(kind: &str, app: &str, conf: Value) -> Value {
    let target = json!({"kind": "Dataplane", "labels": {"app": app}});
    json!({"type": kind, "name": app, "spec": {"targetRef": target, "rules": [{"default": conf}]}})
}

fn caller(world: &World, name: &str) -> Value {
    json!({"spiffeID": {"type": "Exact", "value": world.view.spiffe_id_of(world.view.dataplane(name).unwrap())}})
}

fn permitted() -> World {
    World::new(&[mesh(), vec![scope(json!({"mode": "Permitted"}))]].concat())
}

/// The names of the services for which a proxy has listeners.
fn reached(world: &mut World, proxy: &str) -> String {
    let listeners = world.names(proxy, ResourceType::Listener);
    assert!(world.config(proxy) == world.config_anew(proxy));
    let names = listeners.iter().filter_map(|name| name.strip_prefix("kri_")?.split('_').nth(4));
    names.collect::<Vec<_>>().join(" ")
}

fn is_open(world: &mut World) -> bool {
    world.names("web", ResourceType::Cluster).contains(&passthrough_outbound(4))
}

fn passthrough(world: &mut World) -> Value {
    to_json(&world.config("web").unwrap()).unwrap()[ResourceType::Listener.type_url()][passthrough_outbound(4)].clone()
}

#[test]
fn a_mesh_without_default_policies_is_closed_unless_the_setting_opens_it() {
    let unrestricted = ViewSettings { restricts_outbound: false, ..ViewSettings::default() };
    for (settings, expected) in [(ViewSettings::default(), ("", false)), (unrestricted, ("backend db", true))] {
        let mut world = World::with_settings(&mesh(), settings);
        assert_eq!((&*reached(&mut world, "web"), is_open(&mut world)), ("backend db", true));
        for policy in open_defaults() {
            world.delete(&policy);
        }
        assert_eq!((&*reached(&mut world, "web"), is_open(&mut world)), expected);
    }
}

#[test]
fn any_passthrough_policy_replaces_the_default_one() {
    let matches = json!([{"type": "IP", "value": "192.0.2.1", "port": 80, "protocol": "tcp"}]);
    for conf in [json!({"passthroughMode": "None"}), json!({"appendMatch": matches})] {
        let mut world = World::new(&mesh());
        let labels = json!({"kuma.io/origin": "global"});
        world.put(&json!({"type": "MeshPassthrough", "name": "zzz", "labels": labels, "spec": {"default": conf}}));
        assert!(!is_open(&mut world), "{conf}");
    }
}

#[test]
fn the_most_specific_scope_wins() {
    let mut world = World::new(&mesh());
    let mut web = in_namespace("shop", dataplane("web", "10.0.0.1"));
    world.put(&web);
    world.put(&scope(json!({"mode": "Matched", "refs": [named("db")]})));
    assert_eq!(reached(&mut world, "web"), "db");

    let mut of_namespace = in_namespace("shop", scope(json!({"mode": "All"})));
    of_namespace["name"] = json!("scope.shop");
    of_namespace["labels"]["kuma.io/policy-role"] = json!("workload-owner");
    assert_eq!(world.put(&of_namespace), Touched::Some(["web".into()].into()));
    assert_eq!(["web", "web-2"].map(|proxy| reached(&mut world, proxy)), ["backend db", "db"]);

    web["spec"]["networking"]["transparentProxying"]["reachableBackends"] = json!({"refs": [named("backend")]});
    world.put(&web);
    assert_eq!(reached(&mut world, "web"), "backend");
}

#[test]
fn a_permission_affects_only_its_servers_and_the_callers_that_it_admits() {
    let mut world = permitted();
    assert_eq!(reached(&mut world, "web"), "");
    let [web, other] = ["web", "web-2"].map(|name| caller(&world, name));
    let both = Touched::Some(["db".into(), "web".into()].into());
    assert_eq!(world.put(&for_app("MeshTrafficPermission", "db", json!({"allow": [web]}))), both);
    assert_eq!(["web", "web-2"].map(|proxy| reached(&mut world, proxy)), ["db", ""]);
    assert_eq!(world.put(&dataplane("db", "10.0.2.9")), both);

    world.put(&for_app("MeshTrafficPermission", "db", json!({"allow": [web], "allowWithShadowDeny": [other]})));
    let before = world.view.counters().assembled_outbounds;
    let [a, b] = ["web", "web-2"].map(|proxy| {
        Arc::clone(
            world.config(proxy).unwrap().get(ResourceType::Listener, "kri_msvc_m_east__db_http").unwrap().resource,
        )
    });
    assert!(Arc::ptr_eq(&a, &b));
    assert_eq!(world.view.counters().assembled_outbounds, before, "both have the list that web had");

    world.put(&for_app("MeshTrafficPermission", "db", json!({"allow": [web, other], "deny": [web]})));
    assert_eq!(["web", "web-2"].map(|proxy| reached(&mut world, proxy)), ["", "db"]);
}

#[test]
fn services_with_unknown_permissions_are_included() {
    let mut remote = service("far", "db", "241.0.0.3");
    remote["labels"] = json!({"kuma.io/zone": "west", "kuma.io/origin": "global"});
    let identity_for = |app: &str| {
        let mut narrow = identity();
        narrow["spec"]["selector"]["dataplane"]["matchLabels"] = json!({"app": app});
        narrow
    };
    for (change, expected) in [
        (remote, "far"),
        (for_app("MeshTLS", "db", json!({"mode": "Permissive"})), "db"),
        (identity_for("web"), "backend db"),
        (identity_for("db"), "backend db"),
    ] {
        let mut world = permitted();
        assert_eq!(reached(&mut world, "web"), "");
        assert!(world.put(&change).contains("web"));
        assert_eq!(reached(&mut world, "web"), expected, "{change}");
    }
}

#[test]
fn a_service_is_included_if_a_route_leads_to_a_permitted_backend() {
    let mut world = permitted();
    let rule =
        json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "default": {"backendRefs": [named("db")]}});
    world.put(&json!({"type": "MeshHTTPRoute", "name": "r", "spec": {"to": [{"targetRef": named("backend"), "rules": [rule]}]}}));
    assert_eq!(reached(&mut world, "web"), "");
    world.put(&for_app("MeshTrafficPermission", "db", json!({"allow": [caller(&world, "web")]})));
    assert_eq!(reached(&mut world, "web"), "backend db");
}

#[test]
fn external_services_follow_the_permissions_of_the_egress() {
    let mut world = permitted();
    let mut egress = dataplane("egress", "10.0.9.1");
    egress["spec"]["networking"] =
        json!({"address": "10.0.9.1", "listeners": [{"type": "ZoneEgress", "port": 10002, "state": "Ready"}]});
    world.put(&egress);
    for (name, ip) in [("bank", "242.0.0.1"), ("mail", "242.0.0.2")] {
        world.put(&json!({"type": "MeshExternalService", "name": name, "status": {"vip": {"ip": ip}}, "spec": {
            "match": {"type": "HostnameGenerator", "port": 80, "protocol": "http"},
            "endpoints": [{"address": "192.0.2.1", "port": 80}],
        }}));
    }
    let bank = world.view.destinations().find(|service| &*service.key.name == "bank").unwrap();
    let mut allowed = caller(&world, "web");
    allowed["sni"] =
        json!({"type": "Exact", "value": model::sni::server_name(&bank.port_kri(&bank.ports[0])).unwrap()});
    world.put(
        &json!({"type": "MeshTrafficPermission", "name": "p", "spec": {"rules": [{"default": {"allow": [allowed]}}]}}),
    );
    assert_eq!(["web", "web-2"].map(|proxy| reached(&mut world, proxy)), ["bank", ""]);
}

#[test]
fn the_passthrough_refuses_any_number_of_services_and_keeps_its_chain() {
    let many = (0..2500).map(|n| service(&format!("s{n}"), "db", &format!("10.96.{}.{}", n / 256, n % 256)));
    let documents: Vec<_> = many.chain(mesh()).chain([scope(json!({"mode": "Matched", "refs": []}))]).collect();
    let mut world = World::new(&documents);
    let before = passthrough(&mut world);
    assert_eq!(world.put(&service("virtual", "db", "241.0.0.3")), Touched::None);
    assert!(world.put(&service("new", "db", "10.96.200.1")).contains("web"));
    let after = passthrough(&mut world);
    assert_eq!(after["filterChainMatcher"].to_string().matches("10.96.").count(), 2501);
    assert_eq!(before["filterChains"], after["filterChains"]);
}

#[test]
fn nobody_connects_to_an_old_virtual_address_while_the_range_changes() {
    let record = |ranges: &str| json!({"type": "Config", "name": model::kinds::config::VIRTUAL_RANGES, "spec": {"config": ranges}});
    let mut ingress = dataplane("ingress", "10.0.9.1");
    ingress["spec"]["networking"] =
        json!({"address": "10.0.9.1", "listeners": [{"type": "ZoneIngress", "port": 10001}]});
    let mut world = World::new(&[mesh(), vec![ingress, dataplane("db", "240.0.0.7"), record("240.0.0.0/8")]].concat());
    for (ranges, is_used) in [("240.0.0.0/8 241.0.0.0/8", false), ("241.0.0.0/8", true), ("240.0.0.0/8", false)] {
        world.put(&record(ranges));
        for proxy in ["web", "ingress"] {
            let config = world.config(proxy).unwrap();
            assert_eq!(Value::from(to_json(&config).unwrap()).to_string().contains("240.0.0.7"), is_used, "{proxy}");
            assert!(Some(config) == world.config_anew(proxy));
        }
    }
}

#[test]
fn a_missing_scope_and_a_reference_to_nothing_are_reported() {
    let reported =
        |world: &World| world.view.unapplied().iter().map(|found| found.key.name.to_string()).collect::<Vec<_>>();
    let mut world = World::new(&mesh());
    world.delete(&open_defaults()[0]);
    assert_eq!(reported(&world), ["backend", "db", "web", "web-2"]);
    world.put(&scope(json!({"mode": "Matched", "refs": [named("db"), named("typo")]})));
    assert_eq!(reported(&world), ["scope"]);
}

#[test]
fn the_collector_of_an_access_log_also_affects_proxies_that_do_not_call_its_service() {
    let labels = json!({"kuma.io/display-name": "collector"});
    let collector = json!({"type": "MeshOpenTelemetryBackend", "name": "collector", "labels": labels,
        "spec": {"endpoint": {"address": "10.9.9.9", "port": 4317}}});
    let reference = json!({"kind": "MeshOpenTelemetryBackend", "labels": labels});
    let backends = json!([{"type": "OpenTelemetry", "openTelemetry": {"backendRef": reference}}]);
    let to = json!([{"targetRef": named("db"), "default": {"backends": backends}}]);
    let log = json!({"type": "MeshAccessLog", "name": "log", "spec": {"to": to}});
    let db = service("db", "db", "241.0.0.2");
    let mut world =
        World::new(&[mesh(), vec![collector, scope(json!({"mode": "Matched", "refs": [named("backend")]}))]].concat());
    let mut without_redirection = dataplane("web", "10.0.0.1");
    without_redirection["spec"]["networking"] = json!({"address": "10.0.0.1", "inbound": [{"port": 8080}]});
    world.put(&without_redirection);
    let seen = [(&log, true), (&db, false), (&db, true), (&log, false)].map(|(resource, exists)| {
        let before = world.config("web");
        let touched = if exists { world.put(resource) } else { world.delete(resource) };
        assert!(world.config("web") == world.config_anew("web"));
        (world.config("web") != before, touched.contains("web"))
    });
    assert_eq!(seen, [(true, true); 4]);
}
