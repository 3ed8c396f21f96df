//! Validation of gateways and their routes, and the matching of hostnames.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::hostname::{covers, intersect};
use crate::registry::*;
use crate::{Document, Kind, Labels};

/// The first invalid field; empty if the spec is valid.
fn find_invalid_field(kind: Kind, spec: &Value) -> String {
    let spec = kind.codec.admit(spec.clone()).unwrap();
    let violations = (kind.codec.validate)(&Document { mesh: "m", name: "a", labels: &Labels::new(), spec: &spec });
    violations.0.first().map(|it| it.field.clone()).unwrap_or_default()
}

#[test]
fn contradictory_listeners_are_refused() {
    let terminate = json!({"certificates": [{"secret": "a"}]});
    let pass = json!({"mode": "PASSTHROUGH"});
    let first =
        [json!({"port": 80, "protocol": "HTTP", "name": "a"}), json!({"port": 443, "protocol": "TLS", "tls": pass})];
    for (listener, field) in [
        (json!({"port": 443, "protocol": "HTTPS", "hostname": "*.a.b", "tls": terminate, "trustedHops": 1}), ""),
        (json!({"port": 80, "protocol": "HTTP", "hostname": "a.b", "trustedHops": 1}), "trustedHops"),
        (
            json!({"port": 443, "protocol": "TLS", "hostname": "a.b", "tls": pass, "proxyProtocol": true}),
            "proxyProtocol",
        ),
        (json!({"port": 443, "protocol": "HTTP", "hostname": "a.b"}), "protocol"),
        (json!({"port": 80, "protocol": "HTTP"}), "port"),
        (json!({"port": 1, "protocol": "HTTP", "name": "a"}), "name"),
        (json!({"port": 1, "protocol": "HTTP", "hostname": "a.b:1"}), "hostname"),
        (json!({"port": 1, "protocol": "TCP", "hostname": "a.b"}), "hostname"),
        (json!({"port": 1, "protocol": "HTTP", "tls": terminate}), "tls"),
        (json!({"port": 1, "protocol": "HTTPS"}), "tls"),
        (json!({"port": 1, "protocol": "TCP", "trustedProxies": ["10.0.0.0/8"], "proxyProtocol": true}), ""),
        (json!({"port": 1, "protocol": "TCP", "trustedProxies": ["10.0.0.0/8"]}), "trustedProxies"),
        (json!({"port": 1, "protocol": "HTTP", "trustedProxies": ["10.0.0.0/8"], "trustedHops": 1}), "trustedHops"),
        (json!({"port": 1, "protocol": "HTTP", "trustedProxies": ["lb.example.com"]}), "trustedProxies[0]"),
        (json!({"port": 1, "protocol": "HTTPS", "tls": pass}), "tls.mode"),
        (json!({"port": 1, "protocol": "TLS", "tls": {}}), "tls.certificates"),
    ] {
        let found = find_invalid_field(MESH_GATEWAY, &json!({"conf": {"listeners": [first[0], first[1], listener]}}));
        assert_eq!(found.trim_start_matches("spec.conf.listeners[2]."), field, "{listener}");
    }
}

#[test]
fn policies_that_would_have_no_effect_on_a_gateway_are_refused() {
    let service = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "a"}});
    let route = |to: &Value, conf| json!([{"targetRef": to, "hostnames": ["a.b"], "rules": [{"matches": [{}], "default": conf}]}]);
    let mesh = json!({"kind": "Mesh"});
    let forward = json!({"backendRefs": [service]});
    for (kind, part, value, field) in [
        (MESH_HTTP_ROUTE, "to", route(&mesh, forward.clone()), ""),
        (MESH_HTTP_ROUTE, "to", route(&service, forward), "spec.to[0].targetRef.kind"),
        (MESH_HTTP_ROUTE, "to", route(&mesh, json!({})), "spec.to[0].rules[0].default.backendRefs"),
        (MESH_TCP_ROUTE, "to", json!([{"targetRef": mesh, "rules": []}]), "spec.to[0].rules"),
        (MESH_TIMEOUT, "rules", json!([{"default": {"idleTimeout": "1s"}}]), "spec.rules"),
        (MESH_TRAFFIC_PERMISSION, "rules", json!([{"default": {"deny": [{"method": "GET"}]}}]), "spec.rules"),
    ] {
        let spec =
            json!({"targetRef": {"kind": "MeshGateway", "labels": {"kuma.io/display-name": "edge"}}, part: value});
        assert_eq!(find_invalid_field(kind, &spec), field, "{spec}");
    }
}

proptest! {
    #[test]
    fn an_intersection_matches_what_both_patterns_do(
        a in r"[ab*](\.[ab]){0,2}", b in r"[ab*](\.[ab]){0,2}", name in r"[ab]{1,2}(\.[ab]){0,3}",
    ) {
        prop_assert_eq!(intersect(&a, &b).is_some_and(|both| covers(both, &name)), covers(&a, &name) && covers(&b, &name));
    }
}
