//! Which changes close connections of a proxy with split listeners.

use model::registry;

use super::*;
use crate::inspect::to_json;
use crate::split::ClosureCause::{self, Listener, Narrowed, PartialDenial, Protocol, Removed, Revoked, Tls};
use crate::split::find_closures;
use crate::view::ViewSettings;

const HTTP_INBOUND: &str = "self_inbound_dp_main";

/// It has an HTTP port, a TCP port, and both zone listeners.
fn web() -> Value {
    let mut web = dataplane("web", "10.0.0.1");
    let networking = &mut web["spec"]["networking"];
    networking["inbound"].as_array_mut().unwrap().push(json!({"port": 5432, "name": "db"}));
    networking["listeners"] = json!([
        {"type": "ZoneIngress", "address": "10.0.0.1", "port": 10001, "name": "ingress"},
        {"type": "ZoneEgress", "address": "10.0.0.1", "port": 10002, "name": "egress"},
    ]);
    web
}

fn external(name: &str, protocol: &str) -> Value {
    json!({"type": "MeshExternalService", "name": name, "spec": {
        "match": {"type": "HostnameGenerator", "port": 443, "protocol": protocol},
        "endpoints": [{"address": "10.0.0.5", "port": 443}]}})
}

fn trust_in(domain: &str) -> Value {
    let mut trust = trust(domain);
    (trust["name"], trust["spec"]["trustDomain"]) = (json!(domain), json!(domain));
    trust
}

fn inbound(kind: &str, conf: &Value) -> Value {
    json!({"type": kind, "name": "p", "spec": {"targetRef": {"kind": "Dataplane"}, "rules": [{"default": conf}]}})
}

/// Each word is a SPIFFE ID without its scheme. `*` ends a prefix, and `!` starts a denial.
fn permission(words: &str) -> Value {
    let list = |denies| {
        let matches = words.split(' ').filter(|word| word.starts_with('!') == denies).map(|word| {
            let kind = if word.ends_with('*') { "Prefix" } else { "Exact" };
            json!({"spiffeID": {"type": kind, "value": format!("spiffe://{}", word.trim_matches(['!', '*']))}})
        });
        matches.collect::<Vec<_>>()
    };
    inbound("MeshTrafficPermission", &json!({"allow": list(false), "deny": list(true)}))
}

fn world_with(resources: &[Value]) -> World {
    let mut world = policies::mesh();
    for resource in [web(), external("bank", "tcp"), trust_in("td"), trust_in("other")].iter().chain(resources) {
        world.put(resource);
    }
    world
}

fn causes_of(world: &mut World, change: impl FnOnce(&mut World) -> Touched) -> Vec<ClosureCause> {
    let before = world.split_config("web");
    change(world);
    let closures = find_closures([[&*before, &*world.split_config("web")]]).remove(0);
    let mut causes: Vec<_> = closures.into_iter().map(|closure| closure.cause).collect();
    causes.dedup();
    causes
}

#[test]
fn a_policy_that_forbids_nothing_closes_no_connection() {
    let forbidding =
        [registry::MESH_PASSTHROUGH, registry::MESH_SCOPE, registry::MESH_TLS, registry::MESH_TRAFFIC_PERMISSION];
    let kinds = registry::KINDS.iter().filter(|kind| kind.is_policy && !forbidding.contains(kind));
    let samples = kinds.flat_map(|kind| {
        policies::specs(*kind).into_iter().map(|spec| json!({"type": kind.name, "name": "p", "spec": spec}))
    });
    let mut of_one_caller = inbound("MeshTimeout", &json!({"http": {"requestTimeout": "7s"}}));
    of_one_caller["spec"]["rules"][0]["matches"] = permission("td/a")["spec"]["rules"][0]["default"]["allow"].take();
    let connection_rate =
        inbound("MeshRateLimit", &json!({"local": {"tcp": {"connectionRate": {"num": 7, "interval": "1s"}}}}));
    for mode in ["Strict", "Permissive"] {
        let mut world = world_with(&[permission("td/a"), inbound("MeshTLS", &json!({"mode": mode}))]);
        for policy in samples.clone().chain([of_one_caller.clone(), connection_rate.clone()]) {
            assert_eq!(causes_of(&mut world, |world| world.put(&policy)), [], "{policy}");
            assert_eq!(causes_of(&mut world, |world| world.delete(&policy)), [], "{policy}");
        }
    }
}

#[test]
fn permissions_close_only_what_runtime_keys_cannot_keep() {
    for (before, after, expected) in [
        ("td/a", "td/a td/b", &[][..]),
        ("td/a", "td*", &[]),
        ("td/ns/shop/sa/a", "td/ns/shop*", &[]),
        ("td* td/a", "td*", &[]),
        ("td*", "*", &[]),
        ("td/a", "td/a !td/b", &[]),
        ("td* !td/b", "td* other/c !td/b", &[]),
        ("td/a td/b", "td/a", &[Revoked]),
        ("td/a td/b", "td/a td/b !td/b", &[Revoked]),
        ("td* other*", "td* other* !other*", &[Revoked]),
        ("td*", "td/a", &[Narrowed]),
        ("*", "td/a", &[Narrowed]),
        ("td*", "td/ns/*", &[Narrowed]),
        ("td/ns/*", "td/ns/a", &[Narrowed]),
        ("td*", "td* !td/b", &[PartialDenial]),
    ] {
        let mut world = world_with(&[permission(before), external("api", "http")]);
        assert_eq!(causes_of(&mut world, |world| world.put(&permission(after))), expected, "{before} -> {after}");
    }
}

#[test]
fn callers_lose_their_connections_with_the_trust_in_their_domain() {
    for (allowed, expected) in [("*", &[Revoked][..]), ("other/a", &[Revoked]), ("td*", &[])] {
        let mut world = world_with(&[permission(allowed)]);
        assert_eq!(causes_of(&mut world, |world| world.delete(&trust_in("other"))), expected, "{allowed}");
    }
}

#[test]
fn other_changes_name_their_cause() {
    let edited = |mut resource: Value, pointer: &str, value: &str| {
        *resource.pointer_mut(pointer).unwrap() = json!(value);
        resource
    };
    let patch = |filter: &str| {
        let config = json!({"@type": format!("type.googleapis.com/envoy.extensions.filters.http.{filter}")});
        let value = json!({"name": "added", "typedConfig": config}).to_string();
        patches::patch(&[json!({"httpFilter": {"operation": "AddFirst", "value": value}})])
    };
    for (resource, expected) in [
        (edited(web(), "/labels/app", "other"), &[][..]),
        (trust_in("west"), &[]),
        (service("new", "db", "241.0.0.9"), &[]),
        (external("new", "http"), &[]),
        (patch("lua.v3.Lua"), &[]),
        (patch("oauth2.v3.OAuth2"), &[Listener]),
        (patch("rbac.v3.RBAC"), &[Tls, Listener]),
        (edited(web(), "/spec/networking/inbound/0/protocol", "tcp"), &[Protocol]),
        (edited(web(), "/spec/networking/inbound/0/name", "renamed"), &[Removed]),
        (inbound("MeshTLS", &json!({"mode": "Permissive"})), &[Tls]),
        (inbound("MeshTLS", &json!({"tlsVersion": {"min": "TLS13"}})), &[Tls]),
    ] {
        let mut world = world_with(&[permission("td/a")]);
        assert_eq!(causes_of(&mut world, |world| world.put(&resource)), expected, "{resource}");
    }
}

#[test]
fn a_renamed_port_of_a_service_closes_connections_only_if_it_changes_otherwise() {
    for (number, protocol, expected) in [(80, "http", &[][..]), (80, "tcp", &[Removed]), (81, "http", &[Removed])] {
        let mut service = service("new", "db", "241.0.0.9");
        let mut world = world_with(std::slice::from_ref(&service));
        service["spec"]["ports"] =
            json!([{"port": number, "name": "other", "targetPort": 8080, "appProtocol": protocol}]);
        let before = world.split_config("web");
        world.put(&service);
        let closures = find_closures([[&*before, &*world.split_config("web")]]).remove(0);
        let (of_ingress, own): (Vec<_>, Vec<_>) = closures.into_iter().partition(|it| it.listener.contains("ingress"));
        assert_eq!(Vec::from_iter(own.iter().map(|it| it.cause)), expected, "{service}");
        assert_eq!(of_ingress.len(), 1, "the server name changes");
    }
}

#[test]
fn a_datadog_tracer_is_freed_only_after_a_drain() {
    let backends = json!([{"type": "Datadog", "datadog": {"url": "http://agent:8126"}}]);
    let trace = json!({"type": "MeshTrace", "name": "p", "spec": {"default": {"backends": backends}}});
    let log = inbound("MeshAccessLog", &json!({"backends": [{"type": "File", "file": {"path": "/dev/null"}}]}));
    let mut world = world_with(std::slice::from_ref(&trace));
    assert_eq!(causes_of(&mut world, |world| world.put(&log)), []);
    assert_eq!(causes_of(&mut world, |world| world.delete(&trace)), [Listener]);
}

/// Otherwise Envoy crashes at the next change of that connection manager.
#[test]
fn no_chain_with_a_separate_connection_manager_outlives_a_change_of_its_listener() {
    let mut world =
        world_with(&[permission("td*"), inbound("MeshTLS", &json!({"mode": "Permissive"})), external("api", "http")]);
    let listeners =
        |world: &mut World| to_json(&world.split_config("web")).unwrap()[ResourceType::Listener.type_url()].take();
    let before = listeners(&mut world);
    world.put(&permission("td* !td/a"));
    world.put(&external("new", "http"));
    let after = listeners(&mut world);
    assert_ne!(before[HTTP_INBOUND], after[HTTP_INBOUND]);
    for (name, old) in before.as_object().unwrap().iter().filter(|(name, old)| after[*name] != **old) {
        let [old, new] = [old, &after[name]].map(|listener| listener["filterChains"].as_array().unwrap());
        assert!(!old.iter().any(|chain| new.contains(chain) && chain.to_string().contains("/http\"")), "{name}");
    }
}

#[test]
fn the_parts_of_an_inbound() {
    let mut shown = to_json(&world_with(&[permission("td/a")]).split_config("web")).unwrap();
    shown.remove(ResourceType::Cluster.type_url());
    for resources in shown.values_mut() {
        resources.as_object_mut().unwrap().retain(|name, _| name.starts_with(HTTP_INBOUND) || name == "system_grants");
    }
    expect_test::expect_file!["golden/split_inbound.json"].assert_eq(&format!("{:#}\n", Value::Object(shown)));
}

#[test]
fn only_a_zone_with_others_runs_a_script_for_each_response() {
    for is_standalone in [true, false] {
        let mut world = World::with_settings(&mesh(), ViewSettings { is_standalone, ..ViewSettings::default() });
        let config = Value::Object(to_json(&world.split_config("web")).unwrap());
        assert_eq!(config.to_string().contains("drain_after_unsent"), !is_standalone);
    }
}

#[test]
fn conditions_close_only_tcp_connections() {
    let allow = permission("td/a")["spec"]["rules"][0]["default"]["allow"].take();
    let reads = json!([{"spiffeID": allow[0]["spiffeID"], "method": "GET"}]);
    for conf in [json!({"allow": reads}), json!({"allow": allow, "deny": [{"method": "PUT"}]})] {
        let mut world = world_with(&[permission("td/a")]);
        let before = world.split_config("web");
        world.put(&inbound("MeshTrafficPermission", &conf));
        let after = world.split_config("web");
        assert!(after.grants().iter().any(|chain| chain.is_http) && after.grants().iter().any(|chain| !chain.is_http));
        assert!(after.grants().iter().all(|chain| chain.callers.len() == usize::from(chain.is_http)), "{conf}");
        assert!(find_closures([[&*before, &*after]])[0].iter().all(|it| it.cause == ClosureCause::Revoked));
    }
}
