//! Tests of the module `labels`.

use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::registry;

fn labels(pairs: &[(&str, &str)]) -> Labels {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

fn spec(kind: Kind, raw: serde_json::Value) -> Spec {
    (kind.codec.decode)(raw).expect("decodes")
}

fn computed(kind: Kind, mesh: &str, site: &Site, given: &[(&str, &str)]) -> Labels {
    let spec = spec(kind, json!({}));
    compute(&labels(given), &LabelSubject::new(kind, &spec, mesh, "n"), site).expect("no roles on Universal")
}

#[test]
fn writers_on_universal_get_these_labels() {
    let zone = Site::universal_zone("east");
    let full = labels(&[
        (DISPLAY_NAME, "n"),
        (MESH, "m"),
        (ORIGIN, "zone"),
        (ZONE, "east"),
        (ENV, "universal"),
        (POLICY_ROLE, "system"),
    ]);
    assert_eq!(computed(registry::MESH_TIMEOUT, "m", &zone, &[]), full);
    let on_mesh = labels(&[(DISPLAY_NAME, "n"), (ORIGIN, "zone")]);
    assert_eq!(computed(registry::MESH, "", &zone, &[]), on_mesh);
    let multi_zone = labels(&[(DISPLAY_NAME, "n"), (MESH, "m"), (ORIGIN, "zone")]);
    assert_eq!(computed(registry::MESH_MULTI_ZONE_SERVICE, "m", &zone, &[]), multi_zone);
    let global = labels(&[(DISPLAY_NAME, "n"), (MESH, "m"), (ORIGIN, "global"), ("team", "a")]);
    let given = [("team", "a"), (ORIGIN, "zone"), (DISPLAY_NAME, "other")];
    assert_eq!(computed(registry::MESH_TIMEOUT, "m", &Site::Global, &given), global);
}

#[test]
fn dataplanes_show_their_zone_proxy_listeners() {
    let kind = registry::DATAPLANE;
    let spec =
        spec(kind, json!({"networking": {"address": "10.0.0.1", "listeners": [{"type": "ZoneIngress", "port": 1}]}}));
    let given = labels(&[(LISTENER_ZONE_EGRESS, "enabled"), (PROXY_TYPE, "ingress")]);
    let found =
        compute(&given, &LabelSubject::new(kind, &spec, "m", "n"), &Site::universal_zone("z")).expect("no roles");
    assert_eq!(found.get(LISTENER_ZONE_INGRESS).map(String::as_str), Some("enabled"));
    assert!(!found.contains_key(LISTENER_ZONE_EGRESS) && !found.contains_key(PROXY_TYPE));
}

#[test]
fn roles_follow_namespaces_and_targets() {
    let app = Some(Namespace { name: "app", is_system: false });
    let system = Some(Namespace { name: "kuma-system", is_system: true });
    let producer = json!({"targetRef": {"kind": "MeshService", "labels": {DISPLAY_NAME: "a", NAMESPACE: "app"}}});
    let elsewhere = json!({"targetRef": {"kind": "MeshService", "labels": {DISPLAY_NAME: "a", NAMESPACE: "other"}}});
    let with_zone = json!({"targetRef": {"kind": "MeshService", "labels": {DISPLAY_NAME: "a", ZONE: "z"}}});
    for (to, namespace, expected) in [
        (json!([producer]), app, Ok("producer")),
        (json!([producer]), system, Ok("system")),
        (json!([producer]), None, Ok("system")),
        (json!([elsewhere]), app, Ok("consumer")),
        (json!([with_zone]), app, Ok("consumer")),
        (json!([{"targetRef": {"kind": "Mesh"}}]), app, Ok("consumer")),
        (json!([]), app, Ok("workload-owner")),
        (json!([producer, elsewhere]), app, Err(MixedRoles)),
    ] {
        assert_eq!(role(&spec(registry::MESH_TIMEOUT, json!({"to": to})), namespace), expected, "{to}");
    }
    // With it, the owner of one service would decide about all proxies of the mesh.
    let limits = json!({"connectionLimits": {"maxConnections": 1}});
    let also_rules = json!({"to": [producer], "rules": [{"default": limits}]});
    assert_eq!(role(&spec(registry::MESH_CIRCUIT_BREAKER, also_rules), app), Ok("workload-owner"));
}

#[test]
fn unknown_reserved_labels_and_values_are_refused_with_a_remedy() {
    for (key, value, expected) in [
        ("kuma.io/efect", "shadow", r#"did you mean "kuma.io/effect"?"#),
        (EFFECT, "shaddow", "must be shadow"),
        (KDS_SYNC, "false", "must be enabled or disabled"),
        ("kuma.io/service", "web", "use kuma.io/workload"),
        ("k8s.kuma.io/team", "a", "use a prefix of your own"),
    ] {
        let found = check_known(&labels(&[(key, value)])).to_string();
        assert!(found.contains(key) && found.contains(expected), "{found}");
    }
    assert!(check_known(&labels(&[(EFFECT, "shadow"), (ZONE, "a"), ("zone.kuma.io/east", "enabled")])).is_empty());
}

#[test]
fn a_computed_label_has_the_computed_or_the_stored_value() {
    let computed = labels(&[(ZONE, "east")]);
    let stored = labels(&[(ZONE, "renamed"), (MANAGED_BY, "generator")]);
    for (key, value, is_accepted) in [
        (ZONE, "east", true),
        (ZONE, "renamed", true),
        (ZONE, "west", false),
        (NAMESPACE, "shop", false),
        (MANAGED_BY, "generator", false),
    ] {
        let found = check_owned(&labels(&[(key, value)]), &computed, Some(&stored));
        assert_eq!(found.is_empty(), is_accepted, "{key}: {value}");
    }
}

#[test]
fn label_syntax_is_kubernetes() {
    for (key, value, expected) in [
        ("a.b/c", "d_e.F", vec![]),
        ("a", "", vec![]),
        ("a/b/c", "", vec!["a valid label key must consist of"]),
        ("", "", vec!["name part must be non-empty", "name part must consist of"]),
        ("A_/b", "", vec!["prefix part a lowercase RFC 1123 subdomain"]),
        ("/b", "", vec!["prefix part must be non-empty"]),
        ("a", "-", vec!["a valid label must be an empty string"]),
    ] {
        let found = check_syntax(&labels(&[(key, value)]));
        assert_eq!(found.0.len(), expected.len(), "{key}: {found}");
        for (violation, beginning) in found.0.iter().zip(expected) {
            assert!(violation.message.starts_with(beginning), "{violation:?}");
        }
    }
}

proptest! {
    #[test]
    fn computing_twice_changes_nothing(
        given in proptest::collection::btree_map("(kuma.io/(zone|origin|env|mesh|display-name)|[a-z]{1,5})", "[a-z]{1,5}", 0..6),
        global in any::<bool>(),
    ) {
        let site = if global { Site::Global } else { Site::universal_zone("east") };
        let kind = registry::MESH_TIMEOUT;
        let spec = spec(kind, json!({}));
        let subject = LabelSubject::new(kind, &spec, "m", "n");
        // The API refuses another origin before it computes the labels.
        let given = given.into_iter().map(|(key, value)| if key == ORIGIN { (key, site.origin().to_owned()) } else { (key, value) });
        let once = compute(&given.collect(), &subject, &site).expect("no roles");
        prop_assert_eq!(compute(&once, &subject, &site).expect("no roles"), once);
    }
}
