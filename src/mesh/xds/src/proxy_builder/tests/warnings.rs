//! Valid input that matches nothing gets a warning.

use model::{Fault, FaultReason};
use serde_json::{Value, json};

use super::mesh;
use crate::bootstrap::Feature;
use crate::proxy_config::ResourceType;
use crate::test_mesh::{World, dataplane, identity, open_defaults};

fn warnings(found: &[Fault]) -> String {
    assert!(found.iter().all(|item| item.reason == FaultReason::NoMatch), "{found:?}");
    found.iter().map(|item| format!("{}: {}", item.key.name, item.message)).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_modification_that_matches_nothing_is_reported_with_its_own_policy() {
    let patch = |name, list: Value| json!({"type": "MeshProxyPatch", "name": name, "spec": {"default": {"appendModifications": list}}});
    let matching = json!({"cluster": {"operation": "Patch", "value": "connectTimeout: 1s"}});
    let mut world = World::new(&[mesh(), vec![patch("a", json!([matching])), patch("c", json!([matching]))]].concat());
    for field in ["cluster", "listener", "networkFilter", "httpFilter", "virtualHost"] {
        world.put(&patch("b", json!([matching, {field: {"operation": "Remove", "match": {"name": "typo"}}}])));
        let found = warnings(&world.config("web").unwrap().unapplied);
        assert_eq!(found, "b: nothing in the proxy's configuration matches spec.default.appendModifications[1]");
    }
}

#[test]
fn a_spiffe_id_of_an_unknown_trust_domain_is_reported() {
    let mut initialized = identity();
    initialized["status"] = json!({"trustDomain": "m.east.mesh.local"});
    for (kind, value, can_match) in [
        ("Exact", "spiffe://m.east.mesh.local/workload/web", true),
        ("Prefix", "spiffe://m.east", true),
        ("Exact", "spiffe://m/web", false),
        ("Prefix", "spiffe://m.east.mesh.locale", false),
    ] {
        let mut world = World::new(&mesh());
        let rule = json!({"default": {"deny": [{"spiffeID": {"type": kind, "value": value}}]}});
        world.put(&json!({"type": "MeshTrafficPermission", "name": "p", "spec": {"rules": [rule]}}));
        assert_eq!(world.view.unapplied(), [], "the trust domain of the identity is not known yet");
        world.put(&initialized);
        let found = warnings(&world.view.unapplied());
        assert_eq!(found.is_empty(), can_match, "{value}");
        assert!(can_match || found.contains("deny[0].spiffeID") && found.ends_with("m.east.mesh.local"), "{found}");
    }
}

#[test]
fn direct_access_finds_workloads_and_reports_other_names() {
    let mut world = World::new(&mesh());
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"]["transparentProxying"]["directAccessServices"] = json!(["db", "typo"]);
    world.put(&web);
    let mut listeners = world.names("web", ResourceType::Listener);
    listeners.retain(|name| name.starts_with("direct_access"));
    assert_eq!(listeners, ["direct_access_10.0.2.1:8080"]);
    let expected = r#"web: directAccessServices: no Dataplane has the label kuma.io/workload with a value in ["typo"]"#;
    assert_eq!(warnings(&world.view.unapplied()), expected);
}

#[test]
fn a_missing_scope_is_reported_if_only_the_metadata_shows_that_the_proxy_needs_one() {
    let mut world = World::new(&mesh());
    let mut web = dataplane("web", "10.0.0.1");
    web["spec"]["networking"].as_object_mut().unwrap().remove("transparentProxying");
    world.put(&web);
    world.delete(&open_defaults()[0]);
    assert_eq!(world.config("web").unwrap().unapplied, []);
    world.enable("web", Feature::BindOutbounds);
    assert!(warnings(&world.config("web").unwrap().unapplied).contains("select it with a MeshScope"));
    world.put(&json!({"type": "MeshScope", "name": "nothing", "spec": {"default": {"mode": "Matched"}}}));
    assert_eq!(world.config("web").unwrap().unapplied, []);
}
