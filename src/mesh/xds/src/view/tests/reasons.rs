//! Reasons that no write through the API provokes at once.

use model::FaultReason::{
    ConfinedToNamespace, IssuerKeysNotRefreshed, NoIssuerKeys, OfflineEndpoints, PassthroughBypassed, WaitingForTrust,
};
use serde_json::json;

use crate::test_mesh::{World, dataplane, identity, in_namespace, service};

#[test]
fn stored_resources_and_statuses_have_their_reasons() {
    let conf = json!({"backends": [{"type": "File", "file": {"path": "/tmp/calls"}}]});
    let to =
        json!([{"targetRef": {"kind": "MeshService", "labels": {"kuma.io/display-name": "web"}}, "default": conf}]);
    let log = json!({"type": "MeshAccessLog", "name": "log", "labels": {"kuma.io/policy-role": "producer"}, "spec": {"to": to}});
    let (mut offline, mut waiting) = (dataplane("web", "10.0.0.1"), identity());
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
