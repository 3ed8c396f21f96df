//! Properties of the fold: whatever changes come, in whatever order, the view is the one that would
//! be built from what there is, and who is not touched runs what it ran before.

mod authorizers;
mod cost;
mod every_field;
mod faults;
mod listed;
mod reasons;
mod receivers;
mod replicated;
mod staged;

use proptest::prelude::*;
use serde_json::{Value, json};

use super::{MeshView, Touched, ViewSettings};
use crate::test_mesh::{World, dataplane, identity, service, trust};

/// Names of the proxies that are asked what they run.
const PROXIES: [&str; 5] = ["web", "named", "narrow", "egress", "ingress"];

/// The variants of each resource of the small mesh that tests play with; the first is how it begins.
fn universe() -> Vec<Vec<Value>> {
    [callers(), zone_proxies(), backends(), destinations(), trusts(), policies(), scopes(), staged::rollouts()].concat()
}

fn callers() -> Vec<Vec<Value>> {
    let mut narrow = dataplane("narrow", "10.0.0.3");
    narrow["spec"]["networking"]["transparentProxying"]["reachableBackends"] = json!({"refs": [
        {"kind": "MeshService", "name": "db", "port": 80},
        {"kind": "MeshMultiZoneService", "labels": {"tier": "global"}},
    ]});
    let mut wider = narrow.clone();
    wider["spec"]["networking"]["transparentProxying"]["reachableBackends"]["refs"][0] =
        json!({"kind": "MeshExternalService", "name": "out"});
    let named = json!({
        "type": "Dataplane", "name": "named", "labels": {"app": "named", "kuma.io/workload": "named"},
        "spec": {"networking": {
            "address": "10.0.0.2",
            "inbound": [{"port": 80, "protocol": "tcp"}],
            "outbound": [{"port": 10001, "backendRef": {"kind": "MeshService", "name": "backend", "port": 80}}],
        }},
    });
    vec![vec![dataplane("web", "10.0.0.1"), dataplane("web", "10.0.0.7")], vec![named], vec![narrow, wider]]
}

fn zone_proxies() -> Vec<Vec<Value>> {
    let zone_proxy = |name: &str, kind: &str, state: &str| {
        json!({
            "type": "Dataplane", "name": name, "labels": {"app": name, "kuma.io/workload": name},
            "spec": {"networking": {
                "address": "10.0.9.1", "listeners": [{"type": kind, "port": 10002, "state": state}],
            }},
        })
    };
    vec![
        vec![zone_proxy("egress", "ZoneEgress", "Ready"), zone_proxy("egress", "ZoneEgress", "NotReady")],
        vec![zone_proxy("ingress", "ZoneIngress", "Ready")],
    ]
}

/// The MeshService of a headless Service for one Pod.
fn pod_service(name: &str, address: &str) -> Value {
    let mut headless = service(&format!("{name}-0"), name, address);
    headless["labels"][model::labels::IS_HEADLESS_SERVICE] = json!("true");
    headless["spec"]["selector"] = json!({"dataplaneRef": {"name": name}});
    headless
}

fn backends() -> Vec<Vec<Value>> {
    let mut backend_down = dataplane("backend", "10.0.1.1");
    backend_down["spec"]["networking"]["inbound"][0]["state"] = json!("NotReady");
    let mut backend_tcp = service("backend", "backend", "241.0.0.1");
    backend_tcp["spec"]["ports"][0]["appProtocol"] = json!("tcp");
    let mut backend_plain = service("backend", "backend", "241.0.0.1");
    backend_plain["status"]["tls"]["status"] = json!("NotReady");
    let mut backend_other = service("backend", "db", "241.0.0.9");
    backend_other["status"]["addresses"] = json!([]);
    vec![
        vec![dataplane("backend", "10.0.1.1"), dataplane("backend", "10.0.1.2"), backend_down],
        vec![dataplane("db", "10.0.2.1"), dataplane("db", "not-an-address")],
        vec![
            service("backend", "backend", "241.0.0.1"),
            backend_tcp,
            backend_plain,
            backend_other,
            listed::listing(["Terminating", "Ready"]),
            listed::listing(["Ready", "Joining"]),
        ],
        vec![service("db", "db", "241.0.0.2"), service("db", "db", "")],
        vec![pod_service("backend", "10.0.1.1"), pod_service("backend", "10.0.1.2")],
    ]
}

fn destinations() -> Vec<Vec<Value>> {
    let remote = |identity: &str| {
        json!({
            "type": "MeshService", "name": "far-hash",
            "labels": {"kuma.io/display-name": "far", "kuma.io/zone": "west", "kuma.io/origin": "global"},
            "spec": {
                "state": "Available",
                "ports": [{"port": 80, "name": "http", "targetPort": 80, "appProtocol": "http"}],
                "identities": [{"type": "SpiffeID", "value": identity}],
            },
            "status": {"vips": [{"ip": "241.0.0.4"}]},
        })
    };
    let member = |name: &str, zone: &str| json!({"name": name, "mesh": "m", "zone": zone, "namespace": ""});
    let multi_zone = |members: Value| {
        json!({
            "type": "MeshMultiZoneService", "name": "all", "labels": {"tier": "global"},
            "spec": {"selector": {"meshService": {}}, "ports": [{"port": 80, "name": "http", "appProtocol": "http"}]},
            "status": {"vips": [{"ip": "242.0.0.1"}], "meshServices": members},
        })
    };
    let external = |port: u32| {
        json!({
            "type": "MeshExternalService", "name": "out",
            "spec": {
                "match": {"type": "HostnameGenerator", "port": port, "protocol": "http"},
                "endpoints": [{"address": "1.1.1.1", "port": 80}],
            },
            "status": {"vip": {"ip": "243.0.0.1"}, "addresses": [{"hostname": "out.ext"}]},
        })
    };
    vec![
        vec![remote("spiffe://far/a"), remote("spiffe://far/b")],
        vec![multi_zone(json!([member("far", "west"), member("db", "east")])), multi_zone(json!([]))],
        vec![external(443), external(444)],
    ]
}

fn trusts() -> Vec<Vec<Value>> {
    let address = |ip: &str| json!({"type": "MeshZoneAddress", "name": "west", "labels": {"kuma.io/zone": "west"}, "spec": {"address": ip, "port": 10001}});
    let mut narrow_identity = identity();
    narrow_identity["spec"]["selector"]["dataplane"]["matchLabels"] = json!({"app": "web"});
    vec![
        vec![identity(), narrow_identity],
        vec![trust("ca"), trust("another")],
        vec![address("192.0.2.1"), address("192.0.2.2")],
    ]
}

fn policies() -> Vec<Vec<Value>> {
    let to = |name: &str| json!({"kind": "MeshService", "labels": {"kuma.io/display-name": name}});
    let timeout = |target: Value, to: Value, value: &str| {
        json!({"type": "MeshTimeout", "name": "t", "spec": {
            "targetRef": target, "to": [{"targetRef": to, "default": {"connectionTimeout": value}}],
        }})
    };
    let route = |backend: &str| {
        json!({"type": "MeshHTTPRoute", "name": "r", "spec": {"to": [{
            "targetRef": to("backend"),
            "rules": [{
                "matches": [{"path": {"type": "PathPrefix", "value": "/v2"}}],
                "default": {"backendRefs": [{"kind": "MeshService", "labels": {"kuma.io/display-name": backend}, "port": 80, "weight": 1}]},
            }],
        }]}})
    };
    vec![
        vec![
            timeout(json!({"kind": "Mesh"}), json!({"kind": "Mesh"}), "1s"),
            timeout(json!({"kind": "Mesh"}), to("db"), "2s"),
            timeout(json!({"kind": "Dataplane", "labels": {"app": "web"}}), to("backend"), "3s"),
        ],
        vec![route("db"), route("far"), route("nothing")],
        vec![json!({"type": "MeshTLS", "name": "tls", "spec": {
            "targetRef": {"kind": "Dataplane", "labels": {"app": "web"}}, "rules": [{"default": {"mode": "Permissive"}}],
        }})],
        vec![json!({"type": "MeshFaultInjection", "name": "f", "spec": {
            "targetRef": {"kind": "Dataplane", "labels": {"app": "db"}},
            "rules": [{"default": {"http": [{"abort": {"httpStatus": 500, "percentage": "50.0"}}]}}],
        }})],
    ]
}

fn scopes() -> Vec<Vec<Value>> {
    let policy = |kind: &str, name: &str, app: &str, mut spec: Value| {
        spec["targetRef"] = json!({"kind": "Dataplane", "labels": {"app": app}});
        json!({"type": kind, "name": name, "spec": spec})
    };
    let scope = |conf: Value| policy("MeshScope", "scope", "web", json!({"default": conf}));
    let rule = |conf: Value| json!({"rules": [{"default": conf}]});
    let all = json!([{"spiffeID": {"type": "Prefix", "value": "spiffe://m.east.mesh.local"}}]);
    let for_servers = |kind: &str, name: &str, conf: Value| {
        ["db", "backend", "egress"].map(|app| policy(kind, name, app, rule(conf.clone()))).to_vec()
    };
    let refs = json!([{"kind": "MeshService", "labels": {"kuma.io/display-name": "db"}}]);
    vec![
        vec![
            scope(json!({"mode": "Permitted"})),
            scope(json!({"mode": "Permitted", "refs": refs})),
            scope(json!({"mode": "Matched", "refs": refs})),
        ],
        for_servers("MeshTrafficPermission", "allow", json!({"allow": all})),
        for_servers("MeshTrafficPermission", "deny", json!({"deny": all})),
        for_servers("MeshTLS", "servers", json!({"mode": "Permissive"})).into_iter().rev().collect(),
    ]
}

/// One step: which resource, and which of its variants (beyond the last: it is deleted).
fn step() -> impl Strategy<Value = (usize, usize)> {
    (0..universe().len(), 0_usize..5)
}

fn take(world: &mut World, universe: &[Vec<Value>], (resource, variant): (usize, usize)) -> Touched {
    let variants = &universe[resource];
    match variants.get(variant) {
        Some(document) => world.put(document),
        None => world.delete(&variants[0]),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: test_support::short_or_long(24, 96), ..ProptestConfig::default() })]

    #[test]
    fn a_folded_view_is_the_built_one(steps in proptest::collection::vec(step(), 1..25)) {
        let universe = universe();
        let mut world = World::new(&[]);
        for step in steps {
            take(&mut world, &universe, step);
            prop_assert_eq!(world.view.difference(&world.view.rebuilt()), None);
        }
    }

    #[test]
    fn who_is_not_touched_runs_what_it_ran(steps in proptest::collection::vec(step(), 1..12)) {
        let universe = universe();
        let first: Vec<_> = universe.iter().map(|variants| variants[0].clone()).collect();
        let mut world = World::new(&first);
        for step in steps {
            let before: Vec<_> = PROXIES.iter().map(|name| world.config(name)).collect();
            let touched = take(&mut world, &universe, step);
            prop_assert_eq!(world.view.difference(&world.view.rebuilt()), None);
            for (name, before) in PROXIES.iter().zip(before) {
                let after = world.config(name);
                prop_assert!(after == world.config_anew(name), "{} after {:?}: cached and anew", name, step);
                if !touched.contains(name) {
                    prop_assert!(before == after, "{} is not touched by {:?}", name, step);
                }
            }
        }
    }
}

#[test]
fn every_single_change_gives_scoped_proxies_what_a_rebuild_gives() {
    let universe = universe();
    let first: Vec<_> = universe.iter().map(|variants| variants[0].clone()).collect();
    let mut world = World::new(&first);
    for (resource, variants) in universe.iter().enumerate() {
        for step in (1..=variants.len()).flat_map(|variant| [(resource, variant), (resource, 0)]) {
            let before = PROXIES.map(|name| world.config(name));
            let touched = take(&mut world, &universe, step);
            assert_eq!(world.view.difference(&world.view.rebuilt()), None, "{step:?}");
            assert!(world.config("web") == world.config_anew("web"), "{step:?}");
            for (name, before) in PROXIES.into_iter().zip(before) {
                assert!(touched.contains(name) || world.config(name) == before, "{name} {step:?}");
            }
        }
    }
}

#[test]
fn the_small_mesh_is_read_without_faults() {
    let first: Vec<_> = universe().iter().map(|variants| variants[0].clone()).collect();
    let mut world = World::new(&first);
    assert_eq!(world.view.invalid().collect::<Vec<_>>(), []);
    for name in PROXIES {
        assert_eq!(world.config(name).unwrap().unapplied, [], "{name}");
    }
}

#[test]
fn resources_of_other_meshes_and_insights_are_left_out() {
    let mut other = (*crate::test_mesh::resource(&dataplane("web", "10.0.0.1"))).clone();
    other.key.mesh = "other".into();
    assert!(!MeshView::holds("m", &other.key));
    let insight = model::Key::new(model::registry::DATAPLANE_INSIGHT, "m", "web");
    assert!(!MeshView::holds("m", &insight));
    assert!(MeshView::holds("m", &model::Key::global(model::registry::MESH, "m")));
    assert!(!MeshView::holds("m", &model::Key::global(model::registry::MESH, "other")));
}

#[test]
fn a_port_leads_to_all_inbounds_and_zone_addresses() {
    let mut backend = dataplane("backend", "10.0.1.1");
    let inbounds = &mut backend["spec"]["networking"]["inbound"];
    *inbounds = (1..=100).map(|n| json!({"address": format!("10.0.1.{n}"), "port": 8080})).collect();
    let mut local = service("backend", "backend", "241.0.0.1");
    local["spec"]["ports"] = json!(vec![local["spec"]["ports"][0].clone(); 100]);
    let mut remote = service("far", "far", "241.0.0.2");
    remote["labels"] = json!({"kuma.io/zone": "west", "kuma.io/origin": "global"});
    let address = |port: u16| {
        json!({"type": "MeshZoneAddress", "name": format!("a{port}"), "labels": remote["labels"],
            "spec": {"address": "10.9.0.1", "port": port}})
    };
    let documents: Vec<_> = (1..100).map(address).chain([backend, local, remote.clone(), identity()]).collect();
    let view = World::new(&documents).view;
    let ports = view.destinations().flat_map(|destination| &view.endpoints_of(&destination.key).unwrap().ports);
    assert_eq!(ports.map(|port| port.endpoints.endpoints.len()).collect::<Vec<_>>(), [100, 99]);
}

#[test]
fn direct_access_leads_to_no_address_of_the_proxy_itself() {
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"]["transparentProxying"]["directAccessServices"] = json!(["*"]);
    let mut other = dataplane("other", "10.0.0.2");
    let addresses = ["10.0.0.1", "::ffff:10.0.0.1", "0.0.0.0", "::", "127.0.0.1", "::ffff:10.0.0.2", "10.0.0.2"];
    other["spec"]["networking"]["inbound"] = json!(addresses.map(|address| json!({"address": address, "port": 22})));
    let mut listeners = World::new(&[web, other]).names("web", crate::ResourceType::Listener);
    listeners.retain(|name| name.starts_with("direct_access"));
    assert_eq!(listeners, ["direct_access_10.0.0.2:22"]);
}

#[test]
fn an_address_leads_to_one_service() {
    let headless = |name| {
        let mut service = service(name, name, "10.96.0.9");
        service["labels"][model::labels::IS_HEADLESS_SERVICE] = json!("true");
        service
    };
    let documents = [dataplane("web", "10.0.0.1"), headless("a"), service("bank", "bank", "10.96.0.9"), headless("c")];
    let mut listeners = World::new(&documents).names("web", crate::ResourceType::Listener);
    listeners.retain(|name| name.starts_with("kri_"));
    assert!(matches!(&listeners[..], [only] if only.contains("bank")), "{listeners:?}");
}

#[test]
fn a_cluster_ip_leads_to_the_newer_of_two_services() {
    for (former, owner) in [("aaa", "zzz"), ("zzz", "aaa")] {
        let mut newer = service(owner, owner, "10.96.0.9");
        newer["created"] = json!(1);
        let documents = [dataplane("web", "10.0.0.1"), service(former, former, "10.96.0.9"), newer];
        let mut listeners = World::new(&documents).names("web", crate::ResourceType::Listener);
        listeners.retain(|name| name.starts_with("kri_"));
        assert!(matches!(&listeners[..], [only] if only.contains(owner)), "{listeners:?}");
    }
}

#[test]
fn the_address_of_a_former_pod_has_no_listener() {
    let mut world = World::new(&[dataplane("web", "10.0.0.1"), pod_service("db", "10.0.0.2")]);
    let has_listener =
        |world: &mut World| world.names("web", crate::ResourceType::Listener).iter().any(|name| name.contains("db-0"));
    assert!(!has_listener(&mut world), "without a Dataplane");
    for (address, expected) in [("10.0.0.2", true), ("10.0.0.9", false), ("fd00::2", true)] {
        world.put(&dataplane("db", address));
        assert_eq!(has_listener(&mut world), expected, "{address}");
    }
}

#[test]
fn a_zone_ingress_does_not_connect_to_zone_ingresses() {
    let ingress = |name: &str, address: &str| {
        let listener = json!({"type": "ZoneIngress", "address": address, "port": 8080});
        json!({"type": "Dataplane", "name": name, "spec": {"networking": {"address": address, "listeners": [listener]}}})
    };
    let public = json!({"type": "MeshZoneAddress", "name": "in", "spec": {"address": "10.9.0.3", "port": 8080}});
    let web = service("web", "web", "241.0.0.1");
    let mut world = World::new(&[ingress("a", "10.9.0.1"), ingress("b", "10.9.0.2"), public, web, identity()]);
    let versions = |world: &mut World| -> Vec<_> {
        world.config("a").unwrap().resources(crate::ResourceType::Endpoint).iter().map(|entry| entry.version).collect()
    };
    let without_endpoints = versions(&mut world);
    for (address, is_used) in [("10.9.0.1", false), ("::ffff:10.9.0.2", false), ("10.9.0.3", false), ("10.9.0.4", true)]
    {
        world.put(&dataplane("web", address));
        assert_eq!(versions(&mut world) != without_endpoints, is_used, "{address}");
        assert_eq!(world.config("a").unwrap().unapplied.is_empty(), is_used, "{address}");
    }
}

#[test]
fn a_zone_ingress_leads_nobody_to_its_own_machine() {
    for (own, endpoint, allows_local_endpoints, is_used) in [
        (&["10.9.0.1"][..], "10.9.0.1", false, true),
        (&["10.9.0.1"], "127.0.0.1", false, false),
        (&["10.9.0.1"], "::ffff:127.0.0.9", false, false),
        (&["10.9.0.1"], "::1", false, false),
        (&["10.9.0.1"], "169.254.169.254", false, false),
        (&["10.9.0.1"], "241.0.0.7", false, false),
        (&["10.9.0.1"], "127.0.0.1", true, true),
        (&["127.0.0.1"], "127.0.0.1", false, true),
        (&["127.0.0.1"], "169.254.169.254", false, false),
        (&["127.0.0.1", "10.9.0.1"], "127.0.0.1", false, false),
    ] {
        let listener = |(port, address)| json!({"type": "ZoneIngress", "address": address, "port": port});
        let networking = json!({"address": own[0], "listeners": (10001..).zip(own).map(listener).collect::<Vec<_>>()});
        let ingress = json!({"type": "Dataplane", "name": "in", "spec": {"networking": networking}});
        let documents = [ingress, service("web", "web", "241.0.0.1"), identity()];
        let virtual_ranges = vec!["241.0.0.0/8".parse().unwrap()];
        let settings = ViewSettings { allows_local_endpoints, virtual_ranges, ..ViewSettings::default() };
        let mut world = World::with_settings(&documents, settings);
        let endpoints = |world: &mut World| {
            let config = world.config("in").unwrap();
            let versions: Vec<_> =
                config.resources(crate::ResourceType::Endpoint).iter().map(|entry| entry.version).collect();
            (versions, config.unapplied.iter().map(|problem| problem.key.name.to_string()).collect::<Vec<_>>())
        };
        let (none, _) = endpoints(&mut world);
        world.put(&dataplane("web", endpoint));
        let (versions, unapplied) = endpoints(&mut world);
        assert_eq!((versions != none, unapplied == ["web"]), (is_used, !is_used), "{own:?} {endpoint}");
    }
}

#[test]
fn a_proxy_has_no_outbound_at_its_own_addresses() {
    for (address, reachable) in [("10.0.0.1", false), ("fd00::1", false), ("10.0.0.1", true), ("fd00::1", true)] {
        let mut headless = service("db", "db", address);
        headless["labels"][model::labels::IS_HEADLESS_SERVICE] = json!("true");
        headless["spec"]["selector"] = json!({"dataplaneRef": {"name": "db"}});
        let mut db = dataplane("db", "10.0.0.1");
        if reachable {
            let refs = json!([{"kind": "MeshService", "name": "db"}]);
            db["spec"]["networking"]["transparentProxying"]["reachableBackends"] = json!({"refs": refs});
        }
        let mut world = World::new(&[db, dataplane("web", "10.0.0.2"), headless]);
        let has_outbound =
            |proxy| world.names(proxy, crate::ResourceType::Listener).iter().any(|name| name.starts_with("kri_"));
        assert_eq!(["db", "web"].map(has_outbound), [false, true], "{address}");
    }
}

#[test]
fn a_trust_without_certificates_is_left_out() {
    let good = trust("ca")["spec"]["caBundles"][0]["pem"]["value"].as_str().unwrap().to_owned();
    let block = |label: &str| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
    for (text, is_trusted) in [
        (block("CERTIFICATE"), false),
        (block("PUBLIC KEY"), false),
        (format!("{good}{}", block("CERTIFICATE")), false),
        (format!("{good}{}", block("X509 CRL")), false),
        (good.replace("-----END", "\n-----END"), true),
        (format!("a comment\n{good}-----BEGIN CERTIFICATE-----\n"), true),
    ] {
        let spec = json!({"trustDomain": "other", "caBundles": [{"type": "Pem", "pem": {"value": text}}]});
        let other = json!({"type": "MeshTrust", "name": "other", "spec": spec});
        let mut world = World::new(&[dataplane("web", "10.0.0.1"), trust("own")]);
        assert_eq!(world.config("web").unwrap().unapplied, []);
        world.put(&other);
        assert_eq!(world.view.trusted_cas().get("other"), is_trusted.then(|| vec![good.clone()]).as_ref(), "{text}");
        assert_eq!(world.config("web").unwrap().unapplied.len(), usize::from(!is_trusted));
        assert!(world.view.trusted_cas().contains_key("m.east.mesh.local"));
        world.delete(&other);
        assert_eq!(world.config("web").unwrap().unapplied, []);
    }
}

#[test]
fn certificates_are_trusted_under_their_older_labels() {
    for label in ["X509 CERTIFICATE", "TRUSTED CERTIFICATE"] {
        let old = trust("ca").to_string().replace("CERTIFICATE", label);
        let world = World::new(&[serde_json::from_str(&old).unwrap()]);
        assert!(world.view.trusted_cas()["m.east.mesh.local"][0].contains(label));
    }
}
