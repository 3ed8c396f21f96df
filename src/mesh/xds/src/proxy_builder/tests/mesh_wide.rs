//! What changes cost with each kind of policy applied to the whole mesh.

use model::registry;

use super::routes::{named, policy};
use super::*;

/// An instance of a workload with the labels of a Pod.
pub(super) fn instance(workload: &str, number: u8, address: &str) -> Value {
    let mut pod = dataplane(workload, address);
    let name = format!("{workload}-{number}");
    pod["labels"]["node"] = json!(format!("node-{}", number % 2));
    pod["labels"]["pod"] = json!(name);
    pod["name"] = json!(name);
    pod
}

/// A zone proxy with an ingress and an egress, a collector, and HTTP and TCP services.
pub(super) fn infrastructure() -> Vec<Value> {
    let listeners = json!([{"type": "ZoneIngress", "port": 10001, "name": "in"}, {"type": "ZoneEgress", "port": 10002, "name": "out"}]);
    let mut queue = service("queue", "backend", "241.0.0.3");
    queue["spec"]["ports"][0]["appProtocol"] = json!("tcp");
    vec![
        json!({"type": "Dataplane", "name": "zone", "labels": {"kuma.io/workload": "zone"},
            "spec": {"networking": {"address": "10.0.9.1", "listeners": listeners}}}),
        json!({"type": "MeshOpenTelemetryBackend", "name": "main", "spec": {"endpoint": {"address": "10.9.0.1"}}}),
        service("backend", "backend", "241.0.0.1"),
        service("db", "db", "241.0.0.2"),
        queue,
        identity(),
        trust("ca"),
    ]
}

/// Policies of every kind for all proxies and destinations, including the confs that read the most about a proxy.
pub(super) fn mesh_wide_policies() -> Vec<Value> {
    let mesh = json!({"kind": "Mesh"});
    let mut all = Vec::new();
    for kind in registry::KINDS.iter().filter(|kind| kind.is_policy) {
        for mut spec in policies::specs(*kind) {
            spec["targetRef"] = mesh.clone();
            if spec["to"][0]["default"].is_object() {
                spec["to"][0]["targetRef"] = mesh.clone();
            } else if *kind == registry::MESH_SCOPE {
                spec["default"]["refs"] = json!([named("MeshService", "db")]);
            }
            all.push(json!({"type": kind.name, "spec": spec}));
        }
    }
    let otel =
        json!({"type": "OpenTelemetry", "openTelemetry": {"backendRef": named("MeshOpenTelemetryBackend", "main")}});
    let datadog = json!({"type": "Datadog", "datadog": {"url": "http://agent:8126", "splitService": true}});
    let format = json!({"type": "Json", "json": [
        {"key": "from", "value": "%KUMA_SOURCE_ADDRESS% %KUMA_WORKLOAD% %KUMA_ZONE%"}, {"key": "to", "value": "%KUMA_DESTINATION_SERVICE%"}]});
    let logs = json!({"backends": [otel, {"type": "Tcp", "tcp": {"address": "10.9.0.2:1", "format": format}}]});
    let buffer = json!({"operation": "Patch", "value": "perConnectionBufferLimitBytes: 9999"});
    all.extend([
        json!({"type": "MeshAccessLog", "spec": {"rules": [{"default": logs}], "to": [{"targetRef": mesh, "default": logs}]}}),
        json!({"type": "MeshTrace", "spec": {"default": {"backends": [otel]}}}),
        json!({"type": "MeshTrace", "spec": {"default": {"backends": [datadog]}}}),
        json!({"type": "MeshMetric", "spec": {"default": {"backends": [otel]}}}),
        policy("MeshLoadBalancingStrategy", "", &mesh, &json!({"localityAwareness": {"localZone": {"affinityTags": [{"key": "node"}]}}})),
        patches::patch(&[json!({"cluster": buffer}), json!({"listener": buffer}), patches::add_lua(&json!({}))]),
    ]);
    all.iter_mut().zip(0..).for_each(|(policy, number)| policy["name"] = json!(format!("p{number}")));
    all
}

const CALLERS: [&str; 3] = ["web-1", "backend-1", "zone"];

/// A mesh for each policy, and one with all of them, with the configurations of the callers.
fn worlds() -> impl Iterator<Item = (Value, World)> {
    mesh_wide_policies().into_iter().map(|policy| vec![policy]).chain([mesh_wide_policies()]).map(|policies| {
        let pods =
            vec![instance("web", 1, "10.0.0.1"), instance("backend", 1, "10.0.1.1"), instance("db", 1, "10.0.2.1")];
        let mut world = World::new(&[infrastructure(), pods, policies.clone()].concat());
        CALLERS.iter().for_each(|name| drop(world.config(name)));
        (Value::from(policies), world)
    })
}

fn cost_for(world: &mut World, change: &Value, proxies: &[&str]) -> Counters {
    let before = world.view.counters();
    world.put(change);
    proxies.iter().for_each(|name| assert!(world.config(name).is_some()));
    world.view.counters().since(before)
}

#[test]
fn with_any_policy_a_moved_endpoint_generates_only_endpoints() {
    for (policies, mut world) in worlds() {
        let cost = cost_for(&mut world, &instance("db", 1, "10.0.2.9"), &CALLERS);
        // One set for all sidecars, and one for the ingress.
        assert_eq!(cost, Counters { encoded_endpoints: 2, ..Counters::default() }, "{policies}");
    }
}

#[test]
fn with_any_policy_a_second_instance_generates_only_its_base_and_secrets() {
    for (policies, mut world) in worlds() {
        let cost = cost_for(&mut world, &instance("web", 33, "10.0.0.133"), &["web-33"]);
        let shared = Counters { encoded_clusters: 0, encoded_listeners: 0, encoded_secrets: 0, ..cost };
        assert_eq!(shared, Counters { matched: 1, generated_proxies: 1, ..Counters::default() }, "{policies}");
    }
}

#[test]
fn with_any_policy_another_workload_generates_no_outbound() {
    for (policies, mut world) in worlds() {
        let cost = cost_for(&mut world, &instance("shop", 2, "10.0.3.2"), &["shop-2"]);
        assert_eq!(
            (cost.generated_outbounds, cost.assembled_outbounds, cost.generated_inbounds),
            (0, 0, 0),
            "{policies}"
        );
    }
}

#[test]
fn with_any_policy_a_permission_generates_only_inbounds() {
    let deny = json!({"deny": [{"spiffeID": {"type": "Exact", "value": "spiffe://m.east.mesh.local/workload/x"}}]});
    let permission = json!({"type": "MeshTrafficPermission", "name": "new", "spec": {"rules": [{"default": deny}]}});
    let once = Counters {
        matched: 2,
        generated_inbounds: 1,
        encoded_listeners: 1,
        encoded_clusters: 1,
        ..Counters::default()
    };
    for (policies, mut world) in worlds() {
        assert_eq!(cost_for(&mut world, &permission, &CALLERS[..2]), once, "{policies}");
    }
}

#[test]
fn a_shared_listener_gets_a_new_version_only_with_a_value_that_it_has() {
    let log = json!({"backends": [{"type": "File", "file": {"path": "/log"}}]});
    let mut world =
        World::new(&[mesh(), vec![policy("MeshAccessLog", "log", &named("MeshService", "backend"), &log)]].concat());
    let mut labelled = dataplane("web", "10.0.0.1");
    labelled["labels"]["new"] = json!("label");
    for (change, expected) in [(labelled, &[][..]), (dataplane("web", "10.0.0.77"), &[BACKEND])] {
        let before = world.config("web").unwrap();
        assert_eq!(cost_for(&mut world, &change, &["web"]).generated_outbounds, 0);
        let after = world.config("web").unwrap();
        let names = after.resources(ResourceType::Listener).differences(before.resources(ResourceType::Listener));
        assert_eq!(
            names.iter().map(|name| &***name).filter(|name| name.starts_with("kri_")).collect::<Vec<_>>(),
            expected
        );
    }
}
