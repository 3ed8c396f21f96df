//! A proxy follows its authorization services, which are not in its scope.

use model::FaultReason::{NoAuthorizationService, NoMatch};
use serde_json::{Value, json};

use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, service};

fn ask(name: &str) -> Value {
    let conf =
        json!({"protocol": "HTTP", "backendRef": {"kind": "MeshService", "labels": {"kuma.io/display-name": name}}});
    json!({"type": "MeshExternalAuthorization", "name": name, "spec": {"rules": [{"default": conf}]}})
}

#[test]
fn a_proxy_follows_changes_of_the_service() {
    let scope = json!({"type": "MeshScope", "name": "none", "spec": {"default": {"mode": "Matched", "refs": []}}});
    let mut world = World::new(&[dataplane("web", "10.0.0.1"), scope]);
    for (document, has_endpoints, reason) in [
        (ask("opa"), false, Some(NoAuthorizationService)),
        (service("opa", "opa", "241.0.0.1"), true, Some(NoAuthorizationService)),
        (dataplane("opa", "10.0.0.2"), true, None),
        (service("opa", "web", "241.0.0.1"), false, None),
    ] {
        assert!(world.put(&document).contains("web"), "{document}");
        let config = world.config("web").unwrap();
        assert!(config == world.config_anew("web").unwrap(), "{document}");
        assert_eq!(
            config.get(ResourceType::Endpoint, "kri_msvc_m_east__opa_http").is_some(),
            has_endpoints,
            "{document}"
        );
        let found = world.view.unapplied();
        assert_eq!(found.iter().find(|it| it.key.kind.is_policy).map(|it| it.reason), reason, "{document}");
    }
}

#[test]
fn two_services_for_the_whole_mesh_do_not_ask_each_other() {
    let documents = [("a", 1), ("b", 2)].map(|(name, at)| {
        [ask(name), dataplane(name, &format!("10.0.0.{at}")), service(name, name, &format!("241.0.0.{at}"))]
    });
    let found = World::new(&documents.concat()).view.unapplied();
    assert_eq!(found.iter().filter(|it| it.reason == NoMatch).count(), 2, "{found:?}");
}
