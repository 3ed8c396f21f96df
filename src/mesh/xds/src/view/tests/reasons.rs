//! Reasons that no write through the API provokes at once.

use model::FaultReason::{
    ConfinedToNamespace, IssuerKeysNotRefreshed, NoIssuerKeys, NotEnforced, OfflineEndpoints, PassthroughBypassed,
    WaitingForTrust, WeakerThanWritten,
};
use serde_json::json;

use crate::test_mesh::{World, dataplane, identity, in_namespace, service};

#[test]
fn stored_resources_and_statuses_have_their_reasons() {
    let conf = json!({"backends": [{"type": "File", "file": {"path": "/tmp/calls"}}]});
    let to =
        json!([{"targetRef": {"kind": "MeshService", "labels": {"kuma.io/display-name": "web"}}, "default": conf}]);
    let log = json!({"type": "MeshAccessLog", "name": "log", "labels": {"kuma.io/policy-role": "producer"}, "spec": {"to": to}});
    let mut offline = dataplane("web", "10.0.0.1");
    let mut waiting = identity();
    offline["status"] = json!({"claimedLabels": [], "tokenId": "", "presence": {"Offline": "2026-01-01T00:00:00Z"}});
    waiting["status"] =
        json!({"conditions": [{"type": "WaitingForTrust", "status": "True", "reason": "", "message": ""}]});
    let unreachable_issuer = |jwks: Option<&str>| {
        json!({"type": "MeshRequestAuthentication", "name": "login",
            "spec": {"rules": [{"default": {"jwtRules": [{"issuer": "a", "audiences": ["b"]}]}}]},
            "status": {"keySets": [{"issuer": "a", "jwks": jwks, "error": "timeout"}]}})
    };
    for (document, reason) in [
        (in_namespace("shop", log), ConfinedToNamespace),
        (offline, OfflineEndpoints),
        (waiting, WaitingForTrust),
        (unreachable_issuer(None), NoIssuerKeys),
        (unreachable_issuer(Some("{}")), IssuerKeysNotRefreshed),
    ] {
        let mut world = World::new(&[dataplane("web", "10.0.0.1"), service("web", "web", "241.0.0.1")]);
        let has_it = |world: &World| world.view.unapplied().iter().any(|item| item.reason == reason);
        assert!(!has_it(&world));
        world.put(&document);
        assert!(has_it(&world), "{reason:?}: {:?}", world.view.unapplied());
    }
}

#[test]
fn stored_resources_that_protect_less_than_they_seem_to_are_named() {
    let permission =
        |conf| json!({"type": "MeshTrafficPermission", "name": "p", "spec": {"rules": [{"default": conf}]}});
    let allow = |prefix| permission(json!({"allow": [{"spiffeID": {"type": "Prefix", "value": prefix}}]}));
    let bank =
        |tls| json!({"type": "MeshExternalService", "name": "bank", "spec": {"match": {"port": 80}, "tls": tls}});
    let names = json!([{"value": "bank"}]);
    for (document, is_named) in [
        (allow("spiffe://m/web"), true),
        (allow("spiffe://m/web-"), false),
        (permission(json!({"deny": [{"method": "PUT"}]})), true),
        (permission(json!({"deny": [{"method": "PUT", "includePlaintext": false}]})), false),
        (bank(json!({"enabled": false, "verification": {}})), true),
        (bank(json!({"enabled": true, "verification": {"mode": "SkipSAN", "subjectAltNames": names}})), true),
        (bank(json!({"enabled": false})), false),
    ] {
        let found = World::new(std::slice::from_ref(&document)).view.unapplied();
        assert_eq!(found.iter().any(|item| item.reason == WeakerThanWritten), is_named, "{document}: {found:?}");
    }
}

#[test]
fn a_token_policy_fails_for_an_open_tcp_port_unless_it_skips_them() {
    let mut database = dataplane("db", "10.0.0.2");
    database["spec"]["networking"]["inbound"][0]["protocol"] = json!("tcp");
    for (origin, skips) in [("zone", false), ("global", false), ("zone", true)] {
        let rules = json!([{"default": {"jwtRules": [{"issuer": "a", "audiences": ["b"]}]}}]);
        let policy = json!({"type": "MeshRequestAuthentication", "name": "login", "labels": {"kuma.io/origin": origin},
            "spec": {"rules": rules, "skipTcpPorts": skips}});
        let found = World::new(&[dataplane("web", "10.0.0.1"), database.clone(), policy]).view.unapplied();
        let reasons = Vec::from_iter(found.iter().filter(|it| &*it.key.name == "login").map(|it| it.reason));
        assert_eq!(reasons, Vec::from_iter((!skips).then_some(NotEnforced)), "{origin}: {found:?}");
    }
}

#[test]
fn a_restricting_passthrough_is_reported_if_a_proxy_redirects_only_the_mesh() {
    for (is_mesh_only, mode, is_reported) in
        [(true, "None", true), (true, "Matched", true), (true, "All", false), (false, "None", false)]
    {
        let mut proxy = dataplane("web", "10.0.0.1");
        proxy["spec"]["networking"]["transparentProxying"] = json!({"redirectMeshOnly": is_mesh_only});
        let policy = json!({"type": "MeshPassthrough", "name": "out", "spec": {"default": {"passthroughMode": mode}}});
        let found = World::new(&[proxy, policy]).view.unapplied();
        assert_eq!(found.iter().any(|item| item.reason == PassthroughBypassed), is_reported, "{mode}: {found:?}");
    }
}
