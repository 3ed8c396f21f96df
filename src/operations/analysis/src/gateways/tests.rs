//! Explanations, previews and faults of a gateway with a route from `shop.test/cart` to `api`.

use model::{Change, Timestamp};
use serde_json::{Value, json};

use super::{StoredGateways, decide_gateway_calls, list_gateway_calls};
use crate::explain::tests::{ask, inbound, named, permission, resource, select, service, with};
use crate::explain::{SampleRequest, request};
use crate::preview::tests::{deleted, preview};

fn gateway(http_hostname: &str) -> Value {
    let listeners = [
        json!({"port": 80, "protocol": "HTTP", "hostname": http_hostname}),
        json!({"port": 443, "protocol": "HTTPS", "tls": {"certificates": [{"secret": "tls"}]}}),
        json!({"port": 443, "protocol": "TLS", "hostname": "*.db.test", "tls": {"mode": "PASSTHROUGH"}}),
    ];
    named("MeshGateway", "edge", json!({"conf": {"listeners": listeners}}))
}

fn route(kind: &str, hostname: &str, backend: &str) -> Value {
    let mut rule = json!({"default": {"backendRefs": [with(select("MeshService", backend), "port", json!(80))]}});
    if kind == "MeshHTTPRoute" {
        rule["matches"] = json!([{"path": {"type": "PathPrefix", "value": "/cart"}}]);
    }
    let item = json!({"targetRef": {"kind": "Mesh"}, "hostnames": [hostname], "rules": [rule]});
    named(kind, "shop", json!({"targetRef": select("MeshGateway", "edge"), "to": [item]}))
}

fn shop(backend: &str) -> Value {
    route("MeshHTTPRoute", "shop.test", backend)
}

fn only_web() -> Value {
    permission("all", "allow", "/workload/web")
}

fn mesh(others: &[Value]) -> Vec<Value> {
    let labels = json!({"kuma.io/workload": "edge", "kuma.io/zone": "east", "gateways.kuma.io/name": "edge"});
    let instance = with(named("Dataplane", "edge-1", json!({"networking": {"address": "10.0.0.9"}})), "labels", labels);
    [&[instance, gateway("*"), shop("api"), service("idle", 4, "http")], others].concat()
}

#[test]
fn a_url_is_followed_to_the_step_that_decides() {
    let token = inbound(
        "MeshRequestAuthentication",
        "jwt",
        json!({"jwtRules": [{"issuer": "https://a.test", "audiences": ["a"]}]}),
    );
    let token = with(token, "spec.targetRef", select("MeshGateway", "edge"));
    let tcp = vec![service("api", 2, "tcp"), route("MeshTCPRoute", "a.db.test", "api")];
    let mut wrong = Vec::new();
    for (others, to, verdict, part) in [
        (vec![], "http://Shop.test/cart;a?b", "Allowed", "spec.to[0].rules[0]"),
        (vec![], "http://shop.test/carts", "Failed", "no route matches"),
        (vec![], "http://other.test/cart", "Failed", "no route matches"),
        (vec![], "http://shop.test:81", "Failed", "no listener"),
        (vec![], "http://shop.test:443", "Failed", "another protocol"),
        (vec![], "https://shop.test/cart", "Failed", "does not exist"),
        (vec![], "http://shop.test/cart/a;b//c%2Fd", "Allowed", "spec.to[0].rules[0]"),
        (vec![], "http://shop.test/cart/../a", "Failed", "answers 400"),
        (vec![], "http://shop.test/cart/..%3b", "Failed", "answers 400"),
        (vec![], "api", "Allowed", "by a route of the gateway"),
        (vec![], "idle", "OutOfScope", "add a route"),
        (vec![shop("typo")], "http://shop.test/cart", "Failed", "answers 500"),
        (vec![only_web()], "http://shop.test/cart", "Denied", "no MeshTrafficPermission"),
        (vec![token], "http://shop.test/cart", "Denied", "requires a token"),
        (tcp.clone(), "http://shop.test/cart", "Allowed", "api-2"),
        (tcp.clone(), "tls://a.db.test", "Allowed", "MeshTCPRoute"),
        (tcp, "tls://b.db.test", "Failed", "no MeshTCPRoute"),
    ] {
        let sample = SampleRequest::new("GET", "/", []).unwrap();
        let side = ask(&mesh(&others), |facts| request(facts, "edge-1", to, &sample, Timestamp::UNIX_EPOCH)).unwrap();
        let answer = json!(side.complete([Err("offline")]));
        if answer["verdict"] != verdict || !answer.to_string().contains(part) {
            wrong.push(format!("{to}: expected {verdict} and {part:?} in {answer}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_preview_names_the_urls_that_break() {
    let added = |backend| with(route("MeshHTTPRoute", "new.test", backend), "name", json!("new"));
    let mut wrong = Vec::new();
    for (written, expected) in [
        (shop("canary"), ""),
        (added("api"), ""),
        (gateway("*.test"), ""),
        (gateway("other.test"), "http://shop.test:80 the gateway has no listener"),
        (deleted(gateway("*")), "http://shop.test:80 the instances have no MeshGateway"),
        (deleted(shop("api")), "http://shop.test:80 status 404"),
        (shop("typo"), "http://shop.test:80 status 500"),
        (added("idle"), "http://new.test:80 backend idle:80: no endpoints"),
        (only_web(), "http://shop.test:80 backend api:80: denied"),
    ] {
        let effect = preview(&mesh(&[]), &[written]);
        let urls = effect.broken_calls.items.iter().filter(|it| it.service.contains("://"));
        let found =
            Vec::from_iter(urls.map(|it| format!("{} {}", it.service, it.message)).chain(effect.unchecked_calls));
        if found.len() != usize::from(!expected.is_empty()) || !found.concat().starts_with(expected) {
            wrong.push(format!("expected {expected:?}, found {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_denial_is_new_only_if_the_gateway_was_allowed_before() {
    let decide = |former: Value, current: Value| {
        let before = resource(&current);
        let after = Some(resource(&former));
        let undo = [Change { key: before.key.clone(), before: Some(before), after }];
        ask(&mesh(&[current]), |facts| {
            let calls = Vec::from_iter(list_gateway_calls(facts.view, |_| true).into_keys());
            decide_gateway_calls(facts.view, &calls, &undo).remove(0)
        })
    };
    assert_eq!(decide(only_web(), permission("all", "allow", "")), None);
    let denial = decide(permission("all", "allow", ""), only_web()).unwrap();
    assert!(denial.is_new && denial.message.contains("/workload/edge) to api:80 are denied"));
    assert!(!decide(permission("all", "deny", ""), only_web()).unwrap().is_new);
}

#[test]
fn only_the_calls_of_the_wanted_routes_are_listed() {
    ask(&mesh(&[with(shop("idle"), "name", json!("other"))]), |facts| {
        assert_eq!(list_gateway_calls(facts.view, |_| true).len(), 2);
        assert_eq!(list_gateway_calls(facts.view, |key| &*key.name == "other").len(), 1);
    });
}

#[test]
fn misspelled_backends_and_certificates_get_a_suggestion() {
    // `-----BEGIN CERTIFICATE-----` and `password`.
    let [certificate, password] = ["LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0t", "cGFzc3dvcmQ="]
        .map(|data| named("Secret", "tsl", json!({"data": data})));
    for (written, name, is_suggested) in
        [(shop("apis"), "api", true), (certificate, "tsl", true), (password, "tsl", false)]
    {
        let found = ask(&mesh(&[written]), |facts| facts.view.unapplied());
        let hint = format!("did you mean {name:?}");
        assert_eq!(found.iter().any(|it| it.message.contains(&hint)), is_suggested, "{found:?}");
    }
}

#[test]
fn a_url_leads_to_the_gateway_with_the_most_specific_name() {
    ask(&mesh(&[with(gateway("*.test"), "name", json!("spare"))]), |facts| {
        let gateways = StoredGateways::new(|kind| facts.view.list_kind(kind), |_| true);
        assert_eq!(Vec::from_iter(gateways.list_offline().map(|(it, _)| &*it.key.name)), ["spare"]);
        assert_eq!(gateways.find_instance("http://shop.test/"), Ok("edge-1"));
        for (url, part) in [("http://a.test", "has no instance"), ("http://a:1", "no MeshGateway"), ("a.test", "a URL")]
        {
            assert!(gateways.find_instance(url).unwrap_err().to_string().contains(part), "{url}");
        }
    });
}
