//! Every policy edits and reads what it declares, and nothing else.

use model::registry;
use serde_json::{Value, json};

use super::*;
use crate::policies::fixtures::{self, World};
use crate::policies::{POLICIES, mesh_tls};

/// A policy of each kind that says as much as it can.
fn confs() -> Vec<Value> {
    let backends = json!({"backends": [
        {"type": "File", "file": {"path": "/tmp/log", "format": {"type": "Plain", "plain": "%KUMA_SOURCE_SERVICE% %KUMA_ZONE%"}}},
        {"type": "Tcp", "tcp": {"address": "10.0.0.9:1"}},
    ]});
    let timeouts = json!({"connectionTimeout": "3s", "idleTimeout": "4s", "http": {"requestTimeout": "5s"}});
    let limits = json!({"connectionLimits": {"maxConnections": 7}, "outlierDetection": {"interval": "5s"}});
    let all = |default: &Value| json!({"targetRef": {"kind": "Mesh"}, "default": default});
    let rate = json!({"requestRate": {"num": 5, "interval": "10s"}});
    let locality = json!({"localZone": {"affinityTags": [{"key": "app"}, {"key": "node"}]}});
    let hashes = json!([{"type": "Header", "header": {"name": "x"}}]);
    vec![
        json!({"rules": [{"default": {"mode": "Permissive", "tlsVersion": {"min": "TLS12"}}}]}),
        json!({"to": [all(&json!({
            "localityAwareness": locality, "hashPolicies": hashes, "loadBalancer": {"type": "Random"}}))]}),
        json!({"default": {"passthroughMode": "Matched", "appendMatch": [{"type": "IP", "value": "10.9.0.1"}]}}),
        json!({"rules": [{"default": backends}], "to": [all(&backends)]}),
        json!({"default": {"backends": [{"type": "Zipkin", "zipkin": {"url": "http://zipkin.obs:9411/x"}}]}}),
        json!({"rules": [{"default": {"http": [{"abort": {"httpStatus": 503, "percentage": 50}}]}}]}),
        json!({"rules": [{"default": {"local": {"http": rate}}}]}),
        json!({"rules": [{"default": timeouts}], "to": [all(&timeouts)]}),
        json!({"rules": [{"default": {"jwtRules": [{"issuer": "https://login.example", "audiences": ["a"]}]}}]}),
        json!({"rules": [{"default": {"allow": [{"spiffeID": {"type": "Prefix", "value": "spiffe://td/"}}]}}]}),
        json!({"rules": [{"default": {"protocol": "GRPC", "localPort": 9191}}]}),
        json!({"to": [all(&json!({"interval": "7s", "http": {"path": "/up"}, "tcp": {}}))]}),
        json!({"rules": [{"default": limits}], "to": [all(&limits)]}),
        json!({"to": [all(&json!({"http": {"numRetries": 9}, "tcp": {"maxConnectAttempt": 9}}))]}),
        json!({"default": {"backends": [{"type": "Prometheus", "prometheus": {"port": 5670, "path": "/m"}}]}}),
    ]
}

/// A proxy with this policy, or without any.
fn world(policy: &PolicyPlugin, conf: Option<Value>) -> World {
    let mut world = World::new();
    if policy.kind == registry::MESH_TRAFFIC_PERMISSION {
        // It protects only inbounds with TLS.
        world.set = World::new().edited_by(mesh_tls::POLICY).0;
    }
    match conf {
        Some(conf) => world.policy(policy.kind, conf),
        None => world,
    }
}

/// Resources as JSON: the order in which Envoy's maps are encoded is random.
fn documents(set: &ResourceSet) -> Vec<Value> {
    let listeners = set.listeners.keys().map(|name| fixtures::listener(set, name));
    let clusters = set.clusters.keys().map(|name| fixtures::cluster(set, name));
    listeners.chain(clusters).collect()
}

/// The resources of a part.
fn part_of(set: &ResourceSet, part: Part) -> ResourceSet {
    let mut set = set.clone();
    set.listeners.retain(|_, listener| part.has(listener.origin));
    set.clusters.retain(|_, cluster| part.has(cluster.origin));
    set
}

#[test]
fn no_policy_edits_or_reads_what_it_does_not_declare() {
    for (policy, conf) in POLICIES.iter().zip(confs()) {
        for part in [Part::Inbounds, Part::Passthrough, Part::Documents, Part::Base, Part::Outbound] {
            let world = world(policy, Some(conf.clone()));
            let before = part_of(&world.set, part);
            let (free, scoped) = world.edited_freely_and_in_scope(policy, part, &before);
            let kind = policy.kind;
            assert_eq!(documents(&scoped), documents(&part_of(&free, part)), "{kind} declares too little for {part:?}");
        }
    }
}

#[test]
fn each_policy_edits_something_in_these_tests() {
    let idle: Vec<_> = POLICIES
        .iter()
        .zip(confs())
        .filter(|(policy, conf)| {
            let edited = |conf| documents(&world(policy, conf).edited_by(**policy).0);
            edited(Some(conf.clone())) == edited(None)
        })
        .map(|(policy, _)| policy.kind.name)
        .collect();
    assert_eq!(idle, [""; 0], "say more in `confs`");
}
