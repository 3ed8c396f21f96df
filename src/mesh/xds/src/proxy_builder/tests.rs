//! Tests of what proxies run, and of what that costs.

mod cost;
mod egress;
mod equivalence;
mod guards;
mod large_mesh;
mod mesh_wide;
mod namespaces;
mod outbounds;
mod patches;
mod policies;
mod routes;
mod scopes;
mod split;
mod warnings;
mod zones;

use serde_json::{Value, json};

use crate::mesh_cache::Counters;
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, identity, service, trust};
use crate::view::Touched;

pub(super) const BACKEND: &str = "kri_msvc_m_east__backend_http";

/// Two callers, and two services with one dataplane each.
pub(super) fn mesh() -> Vec<Value> {
    vec![
        dataplane("web", "10.0.0.1"),
        dataplane("web-2", "10.0.0.2"),
        dataplane("backend", "10.0.1.1"),
        dataplane("db", "10.0.2.1"),
        service("backend", "backend", "241.0.0.1"),
        service("db", "db", "241.0.0.2"),
        identity(),
        trust("ca"),
    ]
}

fn all_configs(world: &mut World) {
    for name in ["web", "web-2", "backend", "db"] {
        assert!(world.config(name).is_some(), "{name}");
    }
}

/// What was done between two counts.
fn cost(world: &mut World, change: impl FnOnce(&mut World) -> Touched) -> (Touched, Counters) {
    all_configs(world);
    let before = world.view.counters();
    let touched = change(world);
    for name in ["web", "web-2", "backend", "db"] {
        if touched.contains(name) {
            world.config(name);
        }
    }
    let cost = world.view.counters().since(before);
    (touched, cost)
}

#[test]
fn a_sidecar_has_its_admin_passthrough_inbound_dns_outbounds_and_secrets() {
    let mut world = World::new(&mesh());
    let listeners = world.names("web", ResourceType::Listener);
    for name in [
        BACKEND,
        "self_inbound_dp_main",
        "self_transparentproxy_passthrough_inbound_ipv4",
        "system_dynamicconfig",
        "system_envoy_admin",
    ] {
        assert!(listeners.contains(&name.to_owned()), "{name} in {listeners:?}");
    }
    let clusters = world.names("web", ResourceType::Cluster);
    for name in [BACKEND, "self_inbound_dp_main", "system_probe_readiness"] {
        assert!(clusters.contains(&name.to_owned()), "{name} in {clusters:?}");
    }
    assert_eq!(world.names("web", ResourceType::Endpoint), [BACKEND, "kri_msvc_m_east__db_http"]);
    assert_eq!(world.names("web", ResourceType::Secret), ["kri_mid_m___identity_", "system_trust_bundle"]);
    assert_eq!(world.config("web").unwrap().unapplied, []);
}

#[test]
fn nothing_is_done_twice_for_the_same_view() {
    let mut world = World::new(&mesh());
    let first = world.config("web").unwrap();
    let counters = world.view.counters();
    let second = world.config("web").unwrap();
    assert!(std::sync::Arc::ptr_eq(&first, &second));
    assert_eq!(world.view.counters(), counters);
}

#[test]
fn one_endpoint_move_encodes_one_endpoint_set() {
    let mut world = World::new(&mesh());
    let mut moved = dataplane("db", "10.0.2.9");
    // The moved dataplane's own proxy is another matter; here only its callers count.
    moved["labels"]["moved"] = json!("yes");
    all_configs(&mut world);
    let before = world.view.counters();
    let touched = world.put(&moved);
    for name in ["web", "web-2", "backend"] {
        assert!(touched.contains(name));
        world.config(name);
    }
    let after = world.view.counters();
    assert_eq!(after.encoded_endpoints - before.encoded_endpoints, 1);
    assert_eq!(Counters { encoded_endpoints: before.encoded_endpoints, ..after }, before);
}

#[test]
fn a_new_service_encodes_its_own_resources_once() {
    let mut world = World::new(&mesh());
    let (touched, cost) = cost(&mut world, |world| world.put(&service("cache", "db", "241.0.0.3")));
    assert_eq!(touched, Touched::All);
    assert_eq!((cost.generated_outbounds, cost.encoded_clusters, cost.encoded_endpoints), (1, 1, 1));
    // Its name comes to each of the four workloads, and nothing else of the proxies is made again.
    assert_eq!((cost.generated_documents, cost.generated_proxies, cost.encoded_listeners), (4, 0, 1 + 4));
}

#[test]
fn names_stand_beside_the_documents_of_policies() {
    let mut world = World::new(&mesh());
    let document = |world: &mut World| {
        let config = world.config("web").unwrap();
        let listener = config.get(ResourceType::Listener, "system_dynamicconfig").unwrap();
        let text = String::from_utf8_lossy(&listener.bytes()).into_owned();
        ["backend.svc.mesh.local", "/dns", "/meshmetric"].map(|part| text.contains(part))
    };
    assert_eq!(document(&mut world), [true, true, false]);
    let metric = json!({"type": "MeshMetric", "name": "metric", "spec": {"default": {
        "backends": [{"type": "Prometheus", "prometheus": {"port": 5670, "path": "/metrics"}}]}}});
    world.put(&metric);
    assert_eq!(document(&mut world), [true, true, true]);
    world.put(&service("cache", "db", "241.0.0.3"));
    let config = world.config("web").unwrap();
    let listener = config.get(ResourceType::Listener, "system_dynamicconfig").unwrap();
    assert!(String::from_utf8_lossy(&listener.bytes()).contains("cache.svc.mesh.local"));
    world.delete(&metric);
    assert_eq!(document(&mut world), [true, true, false]);
}

#[test]
fn a_heartbeat_touches_nobody() {
    let mut world = World::new(&mesh());
    let insight = json!({"type": "DataplaneInsight", "name": "web", "spec": {"subscriptions": []}});
    let (touched, cost) = cost(&mut world, |world| world.put(&insight));
    assert_eq!((touched, cost), (Touched::None, Counters::default()));
}

#[test]
fn counters_in_the_status_of_a_service_touch_nobody() {
    let mut world = World::new(&mesh());
    let mut counted = service("db", "db", "241.0.0.2");
    counted["status"]["dataplaneProxies"] = json!({"connected": 1, "total": 1});
    let (touched, cost) = cost(&mut world, |world| world.put(&counted));
    assert_eq!((touched, cost), (Touched::None, Counters::default()));
}

#[test]
fn a_policy_for_one_service_regenerates_that_outbound_only() {
    let mut world = World::new(&mesh());
    let timeout = json!({"type": "MeshTimeout", "name": "t", "spec": {"to": [{
        "targetRef": {"kind": "MeshService", "labels": {"kuma.io/display-name": "db"}},
        "default": {"connectionTimeout": "3s"},
    }]}});
    let (_, cost) = cost(&mut world, |world| world.put(&timeout));
    assert_eq!((cost.generated_outbounds, cost.encoded_endpoints), (1, 0));
}

#[test]
fn what_policies_say_of_a_route_for_one_caller_is_not_for_the_others() {
    let mut world = World::new(&mesh());
    let db = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "db"}});
    world.put(&json!({"type": "MeshHTTPRoute", "name": "r", "spec": {"to": [{"targetRef": db, "rules": [
        {"matches": [{"path": {"type": "PathPrefix", "value": "/slow"}}], "default": {}}]}]}}));
    world.put(&json!({"type": "MeshTimeout", "name": "t", "spec": {
        "targetRef": {"kind": "Dataplane", "labels": {"app": "web"}},
        "to": [{"targetRef": {"kind": "MeshHTTPRoute", "labels": {"kuma.io/display-name": "r"}},
            "default": {"http": {"requestTimeout": "1m"}}}]}}));
    all_configs(&mut world);
    for name in ["web", "web-2"] {
        assert_eq!(world.config(name), world.config_anew(name), "{name}");
    }
}

#[test]
fn a_policy_on_all_inbounds_makes_them_once_and_nothing_else() {
    let mut world = World::new(&mesh());
    let timeout = json!({"type": "MeshTimeout", "name": "t", "spec": {
        "targetRef": {"kind": "Mesh"}, "rules": [{"default": {"http": {"requestTimeout": "3s"}}}]}});
    let (touched, cost) = cost(&mut world, |world| world.put(&timeout));
    assert_eq!(touched, Touched::All);
    assert_eq!((cost.generated_inbounds, cost.generated_proxies, cost.generated_outbounds), (1, 0, 0));
    assert_eq!((cost.encoded_listeners, cost.encoded_endpoints, cost.encoded_secrets), (1, 0, 0));
}

#[test]
fn outbounds_are_put_together_again_only_if_their_rules_change() {
    let timeout = |name: &str, spec: Value| json!({"type": "MeshTimeout", "name": name, "spec": spec});
    let to = |time: &str| json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"idleTimeout": time}}]});
    let mut world = World::new(&mesh());
    world.put(&timeout("outbounds", to("1s")));
    for (change, is_assembled) in [
        (timeout("inbounds", json!({"rules": [{"default": {"idleTimeout": "2s"}}]})), false),
        (timeout("outbounds", to("3s")), true),
        (timeout("more", to("4s")), true),
        (timeout("more", json!({"rules": [{"default": {"idleTimeout": "5s"}}]})), true),
        (dataplane("backend", "10.0.1.2"), false),
    ] {
        let (_, cost) = cost(&mut world, |world| world.put(&change));
        assert_eq!(cost.assembled_outbounds > 0, is_assembled, "{change}");
        assert_eq!(world.config("web"), world.config_anew("web"), "{change}");
    }
}

#[test]
fn inbounds_that_proxies_share_have_addresses_of_their_own() {
    let mut world = World::new(&mesh());
    all_configs(&mut world);
    let inbound = |world: &mut World, name: &str| {
        world.config(name).unwrap().get(ResourceType::Listener, "self_inbound_dp_main").unwrap().version
    };
    assert_ne!(inbound(&mut world, "web"), inbound(&mut world, "web-2"));
    for name in ["web", "web-2", "backend", "db"] {
        assert_eq!(world.config(name), world.config_anew(name), "{name}");
    }
}

#[test]
fn a_new_authority_encodes_secrets_and_nothing_else() {
    let mut world = World::new(&mesh());
    let (touched, cost) = cost(&mut world, |world| world.put(&trust("another")));
    assert_eq!(touched, Touched::All);
    assert_eq!(Counters { encoded_secrets: 0, ..cost }, Counters::default());
    assert!(cost.encoded_secrets > 0);
}

#[test]
fn a_policy_for_one_dataplane_touches_no_other() {
    let mut world = World::new(&mesh());
    let tls = json!({"type": "MeshTLS", "name": "t", "spec": {
        "targetRef": {"kind": "Dataplane", "labels": {"app": "web"}},
        "rules": [{"default": {"mode": "Permissive"}}],
    }});
    let touched = world.put(&tls);
    assert_eq!(touched, Touched::Some(std::collections::BTreeSet::from(["web".into()])));
}

#[test]
fn who_cannot_reach_a_service_is_not_touched_by_it() {
    let mut only_backend = dataplane("web", "10.0.0.1");
    only_backend["spec"]["networking"]["transparentProxying"]["reachableBackends"] =
        json!({"refs": [{"kind": "MeshService", "name": "backend"}]});
    let mut world = World::new(&mesh());
    world.put(&only_backend);
    assert_eq!(world.names("web", ResourceType::Endpoint), [BACKEND]);
    let touched = world.put(&dataplane("db", "10.0.2.9"));
    assert!(touched.contains("web-2") && !touched.contains("web"));
}

#[test]
fn a_moved_collector_is_told_to_who_sends_to_it() {
    let mut world = World::new(&mesh());
    let collector = |address: &str| json!({"type": "MeshOpenTelemetryBackend", "name": "main", "spec": {"endpoint": {"address": address}}});
    let reference = json!({"kind": "MeshOpenTelemetryBackend", "labels": {"kuma.io/display-name": "main"}});
    world.put(&json!({"type": "MeshMetric", "name": "m", "spec": {"default": {"backends": [
        {"type": "OpenTelemetry", "openTelemetry": {"backendRef": reference}}]}}}));
    let mut config_with = |address: &str| {
        assert_eq!(world.put(&collector(address)), Touched::All);
        world.config("web").expect("a proxy")
    };
    let before = config_with("10.9.0.1");
    let after = config_with("10.9.0.2");
    assert_ne!(before, after);
}
