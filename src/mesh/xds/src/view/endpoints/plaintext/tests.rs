//! Services that have Pods or machines with and without sidecars.

use model::FaultReason::{self, PlaintextEndpoints, PlaintextForbidden};
use serde_json::{Value, json};

use super::PLAINTEXT_TAG;
use crate::proxy_config::ResourceType::{self, Cluster, Endpoint, Listener};
use crate::test_mesh::{World, dataplane, identity, in_namespace, service, trust};

const WEB: &str = "kri_msvc_m_east_shop_web_http";
const MESHED: &str = "10.0.1.1";
const BARE: &str = "10.0.1.2";

fn pod(name: &str, address: &str, state: &str) -> Value {
    json!({"name": name, "address": address, "ports": {"http": 8080}, "state": state, "withoutSidecar": address == BARE})
}

fn web(pods: &[Value]) -> Value {
    let mut web = in_namespace("shop", service("web", "web", "241.0.0.1"));
    web["labels"]["kuma.io/managed-by"] = json!("k8s-controller");
    web["status"]["endpoints"] = json!({"pods": pods});
    web
}

fn mixed() -> Value {
    web(&[pod("bare", BARE, "Ready"), pod("web", MESHED, "Ready")])
}

fn world_with(service: Value) -> World {
    World::new(&[dataplane("client", "10.0.0.1"), dataplane("web", MESHED), service, identity(), trust("ca")])
}

fn mesh_tls(name: &str, mode: Option<&str>, selector: Option<Value>) -> Value {
    let target = selector.map_or(json!({"kind": "Mesh"}), |labels| json!({"kind": "Dataplane", "labels": labels}));
    let conf = mode.map_or(json!({"tlsVersion": {"min": "TLS12"}}), |mode| json!({"mode": mode}));
    json!({"type": "MeshTLS", "name": name, "spec": {"targetRef": target, "rules": [{"default": conf}]}})
}

fn sent(world: &mut World, proxy: &str, ty: ResourceType, name: &str) -> Value {
    let config = crate::inspect::to_json(&world.config(proxy).unwrap()).unwrap();
    assert_eq!(config, crate::inspect::to_json(&world.config_anew(proxy).unwrap()).unwrap());
    config[ty.type_url()][name].clone()
}

/// The addresses in a cluster, and whether each is called in plaintext.
fn called(world: &mut World, proxy: &str, cluster: &str) -> Value {
    let sent = sent(world, proxy, Endpoint, cluster);
    let all = sent["endpoints"].as_array().into_iter().flatten().flat_map(|it| it["lbEndpoints"].as_array().unwrap());
    let address = |it: &Value| it["endpoint"]["address"]["socketAddress"]["address"].as_str().unwrap().to_owned();
    all.map(|it| (address(it), it.to_string().contains(PLAINTEXT_TAG.0))).collect()
}

fn reasons(world: &World) -> Vec<FaultReason> {
    let all = world.view.unapplied();
    all.iter().map(|it| it.reason).filter(|it| [PlaintextEndpoints, PlaintextForbidden].contains(it)).collect()
}

#[test]
fn the_cluster_changes_only_with_the_first_and_last_pod_and_the_listener_never() {
    let meshed = web(&[pod("web", MESHED, "Ready")]);
    let mut world = world_with(meshed.clone());
    let config = |world: &mut World| [Listener, Cluster].map(|ty| sent(world, "client", ty, WEB));
    let before = config(&mut world);
    assert!(before[1]["transportSocketMatches"].is_null());
    world.put(&web(&[pod("bare", BARE, "NotReady"), pod("web", MESHED, "Ready")]));
    let during = config(&mut world);
    assert_eq!(called(&mut world, "client", WEB), json!({MESHED: false}));
    assert_eq!((&during[0], &during[1]["transportSocket"]), (&before[0], &before[1]["transportSocket"]));
    assert!(!during[1].to_string().contains("http2ProtocolOptions"));
    world.put(&mixed());
    assert_eq!(called(&mut world, "client", WEB), json!({MESHED: false, BARE: true}));
    assert_eq!(config(&mut world), during);
    world.put(&meshed);
    assert_eq!((config(&mut world), reasons(&world)), (before, vec![]));
}

#[test]
fn a_grpc_server_gets_http2_and_no_pings() {
    let mut grpc = mixed();
    grpc["spec"]["ports"][0]["appProtocol"] = json!("grpc");
    let cluster = sent(&mut world_with(grpc), "client", Cluster, WEB).to_string();
    assert!(cluster.contains("http2ProtocolOptions") && !cluster.contains("connectionKeepalive"), "{cluster}");
}

#[test]
fn a_pod_with_a_sidecar_is_never_called_in_plaintext() {
    let mut world = world_with(mixed());
    let mut forged = dataplane("web", MESHED);
    forged["labels"][PLAINTEXT_TAG.0] = json!(PLAINTEXT_TAG.1);
    world.put(&forged);
    assert_eq!(called(&mut world, "client", WEB), json!({MESHED: false, BARE: true}));
    world.delete(&forged);
    assert_eq!(called(&mut world, "client", WEB), json!({BARE: true}));
    // Another Pod has got the address, and the list is late.
    let mut successor = dataplane("successor", BARE);
    successor["labels"][model::labels::SERVICE_ACCOUNT] = json!("default");
    world.put(&successor);
    assert_eq!(called(&mut world, "client", WEB), json!({}));
}

#[test]
fn a_zone_ingress_gets_only_pods_with_sidecars() {
    let mut world = world_with(mixed());
    let listeners = json!([{"type": "ZoneIngress", "address": "10.9.0.1", "port": 10001}]);
    world.put(&json!({"type": "Dataplane", "name": "ingress", "spec": {"networking": {"address": "10.9.0.1", "listeners": listeners}}}));
    world.put(&json!({"type": "MeshMultiZoneService", "name": "all",
        "spec": {"selector": {"meshService": {}}, "ports": [{"port": 80, "name": "http", "appProtocol": "http"}]},
        "status": {"vips": [{"ip": "242.0.0.1"}], "meshServices": [{"name": "web", "namespace": "shop", "mesh": "m", "zone": "east"}]}}));
    for cluster in [WEB, "kri_mzsvc_m___all_http"] {
        assert_eq!(called(&mut world, "ingress", cluster), json!({MESHED: false}));
        assert_eq!(called(&mut world, "client", cluster), json!({MESHED: false, BARE: true}));
    }
}

#[test]
fn only_the_operator_forbids_plaintext_and_exempts_namespaces() {
    let strict = || mesh_tls("strict", Some("Strict"), None);
    let exempt = |labels| mesh_tls("exempt", Some("Permissive"), Some(labels));
    let mut of_owner = in_namespace("shop", exempt(json!({"k8s.kuma.io/namespace": "shop"})));
    of_owner["labels"]["kuma.io/policy-role"] = json!("workload-owner");
    for (policies, is_forbidden) in [
        (vec![mesh_tls("a", None, None)], false),
        (vec![strict(), mesh_tls("a", None, None)], true),
        (vec![strict(), of_owner], true),
        (vec![strict(), exempt(json!({"app": "web"}))], true),
        (vec![strict(), exempt(json!({"k8s.kuma.io/namespace": "other"}))], true),
        (vec![strict(), exempt(json!({"k8s.kuma.io/namespace": "shop"}))], false),
    ] {
        let mut world = world_with(mixed());
        policies.iter().for_each(|policy| _ = world.put(policy));
        assert_eq!(called(&mut world, "client", WEB)[BARE].is_null(), is_forbidden, "{policies:?}");
        assert_eq!(reasons(&world), [if is_forbidden { PlaintextForbidden } else { PlaintextEndpoints }]);
    }
}

#[test]
fn a_pod_in_the_network_of_its_node_is_reported_only_if_it_gets_no_calls() {
    let mut agent = pod("agent", BARE, "Ready");
    agent["hostNetwork"] = json!(true);
    let mut world = world_with(web(&[agent]));
    assert_eq!((called(&mut world, "client", WEB), reasons(&world)), (json!({BARE: true}), vec![]));
    world.put(&mesh_tls("strict", Some("Strict"), None));
    assert_eq!(reasons(&world), [PlaintextForbidden]);
    assert!(world.view.unapplied().iter().any(|it| it.message.contains("kuma.io/ignore")));
}

#[test]
fn a_forbidden_pod_of_a_headless_service_is_not_left_to_the_passthrough() {
    let mut headless = web(&[pod("bare", BARE, "Ready")]);
    headless["labels"][model::labels::IS_HEADLESS_SERVICE] = json!("true");
    headless["spec"]["selector"] = json!({"dataplaneRef": {"name": "bare"}});
    headless["status"]["vips"] = json!([{"ip": BARE}]);
    let mut world = world_with(headless);
    assert!(sent(&mut world, "client", Listener, WEB).is_null());
    world.put(&mesh_tls("strict", Some("Strict"), None));
    assert!(sent(&mut world, "client", Listener, WEB).is_object());
    assert_eq!(called(&mut world, "client", WEB), json!({}));
}

#[test]
fn nobody_is_told_to_delete_the_backend_of_a_gateway() {
    let suggests_deletion =
        |world: &World| world.view.unapplied().iter().any(|it| it.message.contains("delete meshservice"));
    let mut world = world_with(mixed());
    assert!(suggests_deletion(&world));
    let labels = json!({"kuma.io/display-name": "web", "k8s.kuma.io/namespace": "shop"});
    let rule = json!({"default": {"backendRefs": [{"kind": "MeshService", "labels": labels, "port": 80}]}});
    world.put(&json!({"type": "MeshTCPRoute", "name": "web", "spec": {
        "targetRef": {"kind": "MeshGateway", "labels": {"kuma.io/display-name": "edge"}},
        "to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule]}]}}));
    assert_eq!((suggests_deletion(&world), reasons(&world)), (false, vec![PlaintextEndpoints]));
}

const MACHINES: &str = "kri_msvc_m_east__web_http";

fn list_machines(addresses: &[&str]) -> Value {
    let mut web = service("web", "web", "241.0.0.1");
    web["spec"]["instancesWithoutSidecar"] = json!(addresses);
    web
}

/// The Dataplane of the machine at [`BARE`].
fn join_machine(state: &str, presence: &str) -> Value {
    let mut machine = dataplane("web", BARE);
    machine["name"] = json!("machine");
    machine["spec"]["networking"]["inbound"][0]["state"] = json!(state);
    machine["status"] = json!({"presence": presence});
    machine
}

#[test]
fn a_listed_machine_is_called_in_plaintext_until_its_service_selects_a_dataplane_there() {
    let mut world = world_with(list_machines(&[BARE]));
    world.put(&dataplane("stranger", BARE));
    assert_eq!(called(&mut world, "client", MACHINES), json!({MESHED: false, BARE: true}));
    assert!(!sent(&mut world, "client", Cluster, MACHINES).to_string().contains("http2ProtocolOptions"));
    assert_eq!(reasons(&world), [PlaintextEndpoints]);
    world.put(&join_machine("NotReady", "Pending"));
    assert_eq!(called(&mut world, "client", MACHINES), json!({MESHED: false}));
    world.put(&join_machine("Ready", "Serving"));
    assert_eq!(called(&mut world, "client", MACHINES), json!({MESHED: false, BARE: false}));
    assert!(world.view.unapplied().iter().any(|it| it.message.contains("remove their addresses")));
    world.delete(&join_machine("Ready", "Serving"));
    assert_eq!(called(&mut world, "client", MACHINES), json!({MESHED: false, BARE: true}));
    world.put(&list_machines(&[]));
    assert_eq!((called(&mut world, "client", MACHINES), reasons(&world)), (json!({MESHED: false}), vec![]));
}

#[test]
fn the_only_machine_keeps_its_calls_while_it_joins() {
    let mut world = world_with(list_machines(&[BARE]));
    world.delete(&dataplane("web", MESHED));
    assert_eq!(called(&mut world, "client", MACHINES), json!({BARE: true}));
    world.put(&join_machine("NotReady", "Pending"));
    assert_eq!(called(&mut world, "client", MACHINES), json!({BARE: true}));
    world.put(&join_machine("NotReady", "Serving"));
    assert_eq!(called(&mut world, "client", MACHINES), json!({BARE: false}));
    world.put(&list_machines(&[]));
    assert_eq!(called(&mut world, "client", MACHINES), json!({}));
}

#[test]
fn strict_mtls_forbids_calls_to_listed_machines_also_while_they_join() {
    let mut world = world_with(list_machines(&[BARE]));
    world.put(&mesh_tls("strict", Some("Strict"), None));
    assert_eq!(
        (called(&mut world, "client", MACHINES), reasons(&world)),
        (json!({MESHED: false}), vec![PlaintextForbidden])
    );
    world.delete(&dataplane("web", MESHED));
    world.put(&join_machine("NotReady", "Pending"));
    assert_eq!(called(&mut world, "client", MACHINES), json!({}));
}
