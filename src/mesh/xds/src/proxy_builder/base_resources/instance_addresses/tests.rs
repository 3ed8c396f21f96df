//! Which Pods a sidecar knows, what their changes cost, and who may call the ports without an inbound.

use serde_json::{Value, json};

use crate::inspect::to_json;
use crate::names::{passthrough_inbound, passthrough_outbound};
use crate::proxy_config::ResourceType::{self, ExtensionConfig, Listener};
use crate::test_mesh::{World, dataplane, identity, service, trust};
use crate::view::ViewSettings;

fn cluster(more: impl IntoIterator<Item = Value>) -> World {
    let own = [dataplane("web", "10.0.0.1"), dataplane("db", "10.0.0.2"), service("db", "db", "241.0.0.1")];
    let all: Vec<_> = own.into_iter().chain([identity(), trust("ca")]).chain(more).collect();
    World::with_settings(&all, ViewSettings { kubernetes: true, ..Default::default() })
}

/// The resources of `web`, which must not depend on caches.
fn resources(world: &mut World, ty: ResourceType) -> Value {
    let config = world.config("web");
    assert!(config == world.config_anew("web"));
    to_json(&config.unwrap()).unwrap().remove(ty.type_url()).unwrap_or_default()
}

fn table_has(world: &mut World, text: &str) -> bool {
    resources(world, ExtensionConfig).to_string().contains(text)
}

#[test]
fn a_new_pod_among_5000_changes_one_small_resource() {
    let pod = |number: u32| {
        let mut pod = dataplane(&format!("pod-{number}"), &format!("10.244.{}.{}", number / 250, number % 250));
        pod["labels"]["kuma.io/workload"] = json!(format!("team-{}-account-service-{}", number % 70, number % 700));
        pod
    };
    let mut world = cluster((0..5000).map(pod));
    let before = world.config("web").unwrap();
    assert!(world.put(&pod(5001)).contains("web"));
    let after = world.config("web").unwrap();
    let changed = after.iter().filter(|it| before.get(it.resource.ty, &it.resource.name) != Some(*it));
    let changed: Vec<_> = changed.map(|it| (it.resource.ty, it.bytes().len())).collect();
    println!(
        "{changed:?} of {} bytes",
        after.resources(ExtensionConfig).iter().map(|it| it.bytes().len()).sum::<usize>()
    );
    assert!(matches!(changed[..], [(ExtensionConfig, ..10_000)]), "{changed:?}");
    let of_db = world.config("db").unwrap().resources(ExtensionConfig).clone();
    let of_web = after.resources(ExtensionConfig);
    assert!(of_db.with_values(of_web.values()).is_same(of_web), "it is shared");

    let mut unready = pod(5001);
    unready["spec"]["networking"]["inbound"][0]["state"] = json!("NotReady");
    assert!(!world.put(&unready).contains("web"));
}

#[test]
fn a_scope_has_only_the_pods_of_its_services() {
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"]["transparentProxying"]["reachableBackends"] =
        json!({"refs": [{"kind": "MeshService", "labels": {"kuma.io/display-name": "db"}}]});
    let mut world = cluster([web]);
    let mut other = dataplane("other", "10.0.0.3");
    assert!(table_has(&mut world, " 10.0.0.2="));
    assert!(!world.put(&other).contains("web") && !table_has(&mut world, " 10.0.0.3="));
    other["labels"]["app"] = json!("db");
    assert!(world.put(&other).contains("web") && table_has(&mut world, " 10.0.0.3="));
    assert!(world.delete(&other).contains("web") && !table_has(&mut world, " 10.0.0.3="));
    assert!(world.put(&service("db", "none", "241.0.0.1")).contains("web") && !table_has(&mut world, " 10.0.0.2="));
}

#[test]
fn a_reused_address_belongs_to_the_newer_pod() {
    let mut world = cluster([]);
    let mut newer = dataplane("newer", "10.0.0.2");
    assert!(table_has(&mut world, "/db"));
    newer["created"] = json!(1);
    world.put(&newer);
    assert!(table_has(&mut world, "/newer") && !table_has(&mut world, "/db"));
    world.delete(&identity());
    assert_eq!(resources(&mut world, ExtensionConfig), Value::Null);
}

#[test]
fn no_resumed_session_skips_the_identity_of_a_pod() {
    let rules = json!({"rules": [{"default": {"tlsVersion": {"max": "TLS12"}}}]});
    let all = [dataplane("web", "10.0.0.1"), identity(), json!({"type": "MeshTLS", "name": "a", "spec": rules})];
    let settings = ViewSettings { kubernetes: true, resumes_tls12_sessions: true, ..Default::default() };
    let clusters = resources(&mut World::with_settings(&all, settings), ResourceType::Cluster);
    assert_eq!(clusters[crate::names::POD_ADDRESSES]["transportSocket"]["typedConfig"]["maxSessionKeys"], 0);
}

#[test]
fn a_policy_for_one_port_opens_no_other_port() {
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"]["inbound"] = json!([{"port": 8080, "name": "main"}, {"port": 9090}]);
    let mut world = cluster([web]);
    let allow = json!({"allow": [{"spiffeID": {"type": "Exact", "value": "spiffe://td/caller"}}]});
    for (target, is_open) in
        [(json!({"kind": "Dataplane", "sectionName": "main"}), false), (json!({"kind": "Dataplane"}), true)]
    {
        for (kind, conf) in [("MeshTrafficPermission", &allow), ("MeshTLS", &json!({"mode": "Permissive"}))] {
            world.put(&json!({"type": kind, "name": "a", "spec": {"targetRef": target, "rules": [{"default": conf}]}}));
        }
        let listener = &resources(&mut world, Listener)[passthrough_inbound(4)];
        let takes_plain_text =
            listener["filterChains"].as_array().unwrap().iter().any(|it| it["filterChainMatch"].is_null());
        assert_eq!([listener.to_string().contains("spiffe://td/caller"), takes_plain_text], [is_open; 2]);
        assert!(listener.to_string().contains("envoy.filters.network.rbac"));
    }
}

#[test]
fn the_matches_of_a_passthrough_follow_the_pods_in_the_order_of_envoy() {
    let matches = [("Domain", "*.a.test"), ("Domain", "b.a.test"), ("CIDR", "10.0.0.0/8"), ("IP", "10.1.1.1")]
        .map(|(kind, value)| json!({"type": kind, "value": value, "port": 443, "protocol": "tls"}));
    let conf = json!({"passthroughMode": "Matched", "appendMatch": matches});
    let mut world = cluster([json!({"type": "MeshPassthrough", "name": "a", "spec": {"default": conf}})]);
    let listeners = resources(&mut world, Listener);
    let others = &listeners[passthrough_outbound(4)]["filterChainMatcher"]["onNoMatch"]["matcher"]["matcherList"];
    let chains =
        others["matchers"].as_array().unwrap().iter().filter_map(|it| it["onMatch"]["action"]["name"].as_str());
    let values: Vec<_> = chains.filter_map(|name| name.split('_').nth(2)).collect();
    assert_eq!(values, ["10.1.1.1", "10.0.0.0/8", "b.a.test", "*.a.test"]);
}

#[test]
fn a_machine_that_asks_for_it_knows_the_declared_ports_and_names_of_others() {
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"]["transparentProxying"]["secureInstanceAddresses"] = json!(true);
    let mut world = World::new(&[web, dataplane("db", "10.0.0.2"), identity(), trust("ca")]);
    assert!(!world.put(&dataplane("local", "127.0.0.1")).contains("web"));
    let touched = world.put(&dataplane("twin", "10.0.0.2"));
    assert!(touched.contains("web") && !touched.contains("db"));

    let mut known = model::instances::KnownInstances::default();
    known.read(&resources(&mut world, ExtensionConfig).to_string());
    assert_eq!(format!("{:?}", known.ports), "{10.0.0.1:8080, 10.0.0.2:8080}");
    assert_eq!(known.names["twin.instance.mesh.local"].to_string(), "10.0.0.2");

    let find_ids = |caller: &str, port| {
        let ids = world.view.find_ids_at(world.view.dataplane(caller).unwrap(), [10, 0, 0, 2].into(), port);
        ids.map(|ids| ids.len())
    };
    assert_eq!([find_ids("web", 8080), find_ids("web", 22), find_ids("db", 8080)], [Some(2), None, None]);
}
