//! Tests of load balancing.

use serde_json::{Value, json};

use super::POLICY;
use crate::envoy::route::{WeightedCluster, route::Action, route_action::ClusterSpecifier};
use crate::policies::fixtures::{World, cluster, kri_of, listener};
use crate::resource_set::ResourceSet;

fn for_api(default: Value) -> ResourceSet {
    let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "api"}});
    let spec = json!({"to": [{"targetRef": target, "default": default}]});
    World::new().policy(POLICY.kind, spec).edited_by(POLICY).0
}

#[test]
fn affinity_makes_the_cluster_choose_a_locality_first() {
    let set = for_api(json!({"localityAwareness": {"localZone": {"affinityTags": [{"key": "node"}]}}}));
    assert_eq!(cluster(&set, &kri_of("api"))["commonLbConfig"], json!({"localityWeightedLbConfig": {}}));
}

#[test]
fn new_instances_are_warmed_up() {
    for (balancer, field) in
        [(json!(null), "roundRobinLbConfig"), (json!({"type": "LeastRequest"}), "leastRequestLbConfig")]
    {
        let cluster = cluster(&for_api(json!({"warmUp": "1m", "loadBalancer": balancer})), &kri_of("api"));
        assert_eq!(cluster[field], json!({"slowStartConfig": {"slowStartWindow": "60s"}}));
    }
}

#[test]
fn algorithms_reach_the_cluster() {
    let balanced = |conf: Value| {
        let cluster = cluster(&for_api(json!({"loadBalancer": conf})), &kri_of("api"));
        let config = ["leastRequestLbConfig", "ringHashLbConfig", "maglevLbConfig"].map(|key| cluster[key].clone());
        (cluster["lbPolicy"].clone(), config.into_iter().find(|config| !config.is_null()).unwrap_or_default())
    };
    assert_eq!(balanced(json!({"type": "RoundRobin"})), (Value::Null, Value::Null));
    assert_eq!(balanced(json!({"type": "Random"})), (json!("RANDOM"), Value::Null));
    assert_eq!(
        balanced(json!({"type": "LeastRequest", "leastRequest": {"choiceCount": 4}, "maglev": {"tableSize": 7}})),
        (json!("LEAST_REQUEST"), json!({"choiceCount": 4}))
    );
    assert_eq!(
        balanced(json!({"type": "RingHash", "ringHash": {"minRingSize": 100, "hashFunction": "MurmurHash2"}})),
        (json!("RING_HASH"), json!({"minimumRingSize": "100", "hashFunction": "MURMUR_HASH_2"}))
    );
    assert_eq!(
        balanced(json!({"type": "Maglev", "maglev": {"tableSize": 17}})),
        (json!("MAGLEV"), json!({"tableSize": "17"}))
    );
}

#[test]
fn routes_hash_what_they_are_told() {
    let set = for_api(json!({"hashPolicies": [
        {"type": "Cookie", "terminal": true, "cookie": {"name": "c", "ttl": "1h", "path": "/"}},
        {"type": "Connection", "connection": {"sourceIP": true}},
        {"type": "Header"}]}));
    let api = listener(&set, &kri_of("api"));
    let routes = &api["filterChains"][0]["filters"][0]["typedConfig"]["routeConfig"]["virtualHosts"][0]["routes"];
    for i in 0..2 {
        assert_eq!(
            routes[i]["route"]["hashPolicy"],
            json!([{"terminal": true, "cookie": {"name": "c", "ttl": "3600s", "path": "/"}},
                {"connectionProperties": {"sourceIp": true}}])
        );
    }
}

#[test]
fn a_session_stays_with_one_of_several_backends() {
    let kri = kri_of("api");
    let chosen_by = |conf: Value| {
        let mut world =
            World::new().policy(POLICY.kind, json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]}));
        for route in world.set.listeners.get_mut(&kri).expect("a listener").routes_mut() {
            let Some(Action::Route(action)) = &mut route.action else { continue };
            action.cluster_specifier = Some(ClusterSpecifier::WeightedClusters(WeightedCluster::default()));
        }
        let listener = listener(&world.edited_by(POLICY).0, &kri);
        let config = &listener["filterChains"][0]["filters"][0]["typedConfig"]["routeConfig"];
        config["virtualHosts"][0]["routes"][0]["route"]["weightedClusters"]["useHashPolicy"].clone()
    };
    assert_eq!(chosen_by(json!({"hashPolicies": [{"type": "Header", "header": {"name": "x-user"}}]})), true);
    assert_eq!(chosen_by(json!({"loadBalancer": {"type": "Random"}})), Value::Null);
}

#[test]
fn weights_of_affinity_make_no_large_ring() {
    let affinity = json!({"localZone": {"affinityTags": [{"key": "app", "weight": 10_000}]}});
    for (ring, most) in
        [(json!({}), "16384"), (json!({"minRingSize": 20_000}), "20000"), (json!({"maxRingSize": 99_999}), "99999")]
    {
        let set =
            for_api(json!({"loadBalancer": {"type": "RingHash", "ringHash": ring}, "localityAwareness": affinity}));
        assert_eq!(cluster(&set, &kri_of("api"))["ringHashLbConfig"]["maximumRingSize"], most);
    }
}
