//! Tests of what Kuma's cases (`tests/cases`) do not cover.

use std::collections::{BTreeMap, BTreeSet};

use model::Labels;
use model::kinds::mesh_trust::rollout::{ROTATION, SKIP_UNTIL};
use model::labels::Site;
use serde_json::{Value, json};

use super::*;

const SYSTEM: &str = "kuma-system";
const CONTROL_PLANE: &str = "system:serviceaccount:kuma-system:kuma-control-plane";

fn settings(federated: bool) -> AdmissionSettings {
    AdmissionSettings {
        site: Site::Zone { name: "east".to_owned(), federated, kubernetes: true },
        system_namespace: SYSTEM.to_owned(),
        allowed_users: vec![CONTROL_PLANE.to_owned()],
        allows_unsafe_delete: false,
        trusts_producers: false,
        allows_user_addresses: false,
        skips_mesh_owner: false,
        one_mesh_a_namespace: true,
        new_mesh_mode: Some(model::kinds::mesh::MeshMode::Encrypted),
        validate: |kind, document| (kind.codec.validate)(document),
    }
}

fn request_of(operation: &str, namespace: &str, object: Value) -> AdmissionRequest {
    let (object, old) = if operation == "DELETE" { (Value::Null, object) } else { (object, Value::Null) };
    let subject = if object.is_null() { &old } else { &object };
    let group = if subject["apiVersion"] == "v1" { "" } else { "kuma.io" };
    request(&json!({"request": {"uid": "1", "operation": operation, "namespace": namespace,
        "kind": {"group": group, "kind": subject["kind"]}, "object": object, "oldObject": old}}))
    .unwrap()
}

fn in_cluster<T>(check: impl FnOnce(&ClusterState<'_>) -> T) -> T {
    check(&ClusterState {
        meshes: &BTreeMap::from([("default".to_owned(), "mesh-uid".to_owned())]),
        dataplane_meshes: &BTreeMap::from([("shop".to_owned(), BTreeSet::from(["default".to_owned()]))]),
        connected_zones: &BTreeSet::from(["east".to_owned()]),
    })
}

fn timeout(labels: Value) -> Value {
    json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTimeout",
        "metadata": {"name": "t", "labels": labels, "annotations": {"own": "1"}},
        "spec": {"to": [{"targetRef": {"kind": "Mesh"}, "default": {"idleTimeout": "1h"}}]}, "status": {"x": 1}})
}

fn patched(object: &Value, allowance: &Allowance) -> Value {
    let mut object = object.clone();
    let patch: json_patch::Patch = serde_json::from_value(allowance.patch.clone().into()).unwrap();
    json_patch::patch(&mut object, &patch).unwrap();
    object
}

#[test]
fn resources_get_the_labels_of_their_place() {
    let object = timeout(json!({"team": "a", "kuma.io/zone": "east"}));
    let allowance = add_defaults(&request_of("CREATE", "shop", object.clone()), &settings(false)).unwrap();
    let mut expected = object.clone();
    expected["metadata"]["labels"] = json!({"team": "a", "kuma.io/mesh": "default", "kuma.io/origin": "zone",
        "kuma.io/zone": "east", "kuma.io/env": "kubernetes", "k8s.kuma.io/namespace": "shop",
        "kuma.io/policy-role": "consumer"});
    expected["metadata"]["annotations"]["kuma.io/display-name"] = "t".into();
    expected.as_object_mut().unwrap().remove("status");
    assert_eq!(patched(&object, &allowance), expected);
    let again = add_defaults(&request_of("UPDATE", "shop", expected), &settings(false)).unwrap();
    assert_eq!(again.patch, Vec::<Value>::new());
}

#[test]
fn unknown_reserved_labels_and_wrong_computed_ones_are_refused() {
    for key in [
        "k8s.kuma.io/namespace",
        "kuma.io/zone",
        "kuma.io/origin",
        "kuma.io/display-name",
        "kuma.io/managed-by",
        "kuma.io/x",
    ] {
        let request = request_of("CREATE", "shop", timeout(json!({key: "global"})));
        assert!(add_defaults(&request, &settings(true)).unwrap_err().to_string().contains(key), "{key}");
    }
}

#[test]
fn users_neither_set_nor_remove_the_labels_of_a_rotation() {
    let mesh = |labels| json!({"kind": "Mesh", "metadata": {"name": "default", "labels": labels}});
    let object = mesh(json!({SKIP_UNTIL: "9"}));
    let old_object = mesh(json!({ROTATION: "7"}));
    let request = AdmissionRequest { old_object, ..request_of("UPDATE", "", object) };
    let allowance = add_defaults(&request, &settings(false)).unwrap();
    let labels = &patched(&request.object, &allowance)["metadata"]["labels"];
    assert_eq!((labels, allowance.warnings.len()), (&json!({ROTATION: "7", "kuma.io/origin": "zone"}), 1));
}

#[test]
fn a_missing_origin_is_filled_in_unless_the_resource_is_synced() {
    let object = timeout(json!({}));
    let mut request = request_of("UPDATE", SYSTEM, object.clone());
    let allowance = add_defaults(&request, &settings(true)).unwrap();
    assert_eq!(patched(&object, &allowance)["metadata"]["labels"]["kuma.io/origin"], "zone");
    request.old_object = timeout(json!({"kuma.io/origin": "global"}));
    assert!(add_defaults(&request, &settings(true)).unwrap_err().to_string().contains("synced from the global"));
}

#[test]
fn the_spiffe_id_of_an_identity_is_immutable() {
    let identity = |domain: &str| json!({"kind": "MeshIdentity", "metadata": {"name": "i"}, "spec": {"spiffeID": {"trustDomain": domain}}});
    let update = |domain| {
        let request = AdmissionRequest { old_object: identity("a"), ..request_of("UPDATE", SYSTEM, identity(domain)) };
        in_cluster(|cluster| check_resource(&request, &settings(false), cluster))
    };
    update("a").unwrap();
    assert!(
        matches!(update("b"), Err(Refusal::Invalid { violations, .. }) if violations.0[0].field == "spec.spiffeID.trustDomain")
    );
}

#[test]
fn unknown_fields_are_refused_unless_they_are_already_stored() {
    let mesh = json!({"kind": "Mesh", "metadata": {"name": "default"}, "spec": {"mtls": {}}});
    let mut request = request_of("UPDATE", "", mesh.clone());
    let check = |request: &AdmissionRequest| in_cluster(|cluster| check_resource(request, &settings(false), cluster));
    assert!(check(&request).unwrap_err().to_string().starts_with("spec.mtls: unknown field"));
    request.old_object = mesh;
    assert!(check(&request).unwrap().warnings[0].contains("MeshIdentity"));
}

#[test]
fn a_mesh_without_a_mode_keeps_the_stored_one() {
    let mesh = |spec: Value| json!({"kind": "Mesh", "metadata": {"name": "default"}, "spec": spec});
    for (spec, expected) in
        [(Value::Null, "Encrypted"), (json!({}), "Encrypted"), (json!({"mode": "Plaintext"}), "Plaintext")]
    {
        let old_object = mesh(json!({"mode": "Encrypted"}));
        let request = AdmissionRequest { old_object, ..request_of("UPDATE", "", mesh(spec)) };
        let allowance = add_defaults(&request, &settings(false)).unwrap();
        assert_eq!(patched(&request.object, &allowance)["spec"]["mode"], expected);
    }
}

#[test]
fn a_new_mesh_is_encrypted_before_it_is_stored_unless_it_is_imported() {
    let exported = json!({"metadata": {"creationTimestamp": "2026-01-01T00:00:00Z"}}).to_string();
    for (annotations, spec, expected) in [
        (json!({}), Value::Null, json!("Encrypted")),
        (json!({}), json!({"mode": "Plaintext"}), json!("Plaintext")),
        (json!({DEFAULTS_GENERATED: "true"}), json!({}), Value::Null),
        (json!({"kubectl.kubernetes.io/last-applied-configuration": exported}), json!({}), Value::Null),
    ] {
        let mesh = json!({"kind": "Mesh", "metadata": {"name": "shop", "annotations": annotations}, "spec": spec});
        let request = request_of("CREATE", "", mesh);
        let allowance = add_defaults(&request, &settings(false)).unwrap();
        assert_eq!(patched(&request.object, &allowance)["spec"]["mode"], expected, "{annotations}");
    }
}

#[test]
fn a_generated_name_becomes_the_display_name() {
    let mut object = timeout(json!({}));
    object["metadata"] = json!({"generateName": "t-"});
    let allowance = add_defaults(&request_of("CREATE", "shop", object.clone()), &settings(false)).unwrap();
    let mut stored = patched(&object, &allowance);
    stored["metadata"]["name"] = "t-x7".into();
    let resource = resource_object::ResourceObject::read(&request_of("CREATE", "shop", stored)).unwrap().unwrap();
    assert_eq!(resource.display_name(), "t-x7");
}

#[test]
fn only_the_control_plane_writes_the_status() {
    let stored = json!({"vips": [{"ip": "241.0.0.1"}]});
    let service = |ip: &str| {
        json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshService", "metadata": {"name": "s"},
            "spec": {"ports": [{"port": 80}]}, "status": {"vips": [{"ip": ip}]}})
    };
    // The address of another service: its requests would come here.
    let object = service("10.96.0.1");
    for (user, old, expected) in [
        ("mallory", Value::Null, Value::Null),
        ("mallory", service("241.0.0.1"), stored),
        (CONTROL_PLANE, service("241.0.0.1"), object["status"].clone()),
    ] {
        let mut request = request_of("UPDATE", "shop", object.clone());
        user.clone_into(&mut request.user_info.username);
        request.old_object = old;
        let allowance = add_defaults(&request, &settings(false)).unwrap();
        assert_eq!(patched(&object, &allowance)["status"], expected, "{user}");
    }
}

#[test]
fn only_the_operator_appoints_zone_proxies() {
    let listener =
        |kind: &str| json!({"networking": {"address": "10.0.0.1", "listeners": [{"type": kind, "port": 1}]}});
    for (kind, spec) in [
        ("Dataplane", listener("ZoneEgress")),
        ("Dataplane", listener("ZoneIngress")),
        ("MeshZoneAddress", json!({"address": "10.0.0.1", "port": 1})),
    ] {
        let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind,
            "metadata": {"name": "z"}, "spec": spec});
        let write = |namespace| add_defaults(&request_of("CREATE", namespace, object.clone()), &settings(false));
        assert!(write("shop").unwrap_err().to_string().contains("only in the system namespace"), "{kind}");
        assert!(write(SYSTEM).is_ok(), "{kind}");
    }
}

#[test]
fn a_policy_for_clients_elsewhere_may_read_only_their_calls() {
    let write = |namespace: &str, kind: &str, default: Value| {
        let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "api"}});
        let mut item = json!({"targetRef": target});
        item.as_object_mut().unwrap().append(&mut default.as_object().unwrap().clone());
        let object =
            json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": {"name": "p"}, "spec": {"to": [item]}});
        in_cluster(|cluster| check_resource(&request_of("CREATE", namespace, object), &settings(false), cluster))
    };
    let set = |value: &str| json!({"set": [{"name": "x-a", "value": value}]});
    let route = |value: &str| {
        let filters = json!([{"type": "RequestHeaderModifier", "requestHeaderModifier": set(value)}]);
        json!({"rules": [{"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "default": {"filters": filters}}]})
    };
    let log =
        |kind: &str, backend: Value| json!({"default": {"backends": [{"type": kind, kind.to_lowercase(): backend}]}});
    let format = json!({"type": "Plain", "plain": "%ENVIRONMENT(TOKEN)%"});
    for (kind, default, field) in [
        (
            "MeshHTTPRoute",
            route("%ENVIRONMENT(TOKEN)%"),
            "[0].rules[0].default.filters[0].requestHeaderModifier.set[0].value",
        ),
        (
            "MeshHealthCheck",
            json!({"default": {"interval": "9s", "timeout": "1s", "unhealthyThreshold": 1, "healthyThreshold": 1,
            "http": {"requestHeadersToAdd": set("%CEL(xds.node)%")}}}),
            "[0].default.http.requestHeadersToAdd.set[0].value",
        ),
        ("MeshAccessLog", log("Tcp", json!({"address": "10.0.0.1:1", "format": format})), ""),
    ] {
        let refused = write("shop", kind, default.clone()).unwrap_err();
        let Refusal::Invalid { violations, .. } = refused else { panic!("{refused}") };
        assert_eq!(violations.0.len(), 1, "{violations}");
        assert_eq!(violations.0[0].field, format!("spec.to{field}"));
        assert!(write(SYSTEM, kind, default).is_ok(), "{kind}");
    }
    assert_eq!(write("shop", "MeshHTTPRoute", route("%REQ(x-b)%")).unwrap().warnings, Vec::<String>::new());
}

#[test]
fn copies_of_other_control_planes_keep_their_labels() {
    let object = timeout(json!({"kuma.io/origin": "global", "kuma.io/zone": "west"}));
    let mut request = request_of("CREATE", SYSTEM, object.clone());
    CONTROL_PLANE.clone_into(&mut request.user_info.username);
    let allowance = add_defaults(&request, &settings(true)).unwrap();
    assert_eq!(patched(&object, &allowance)["metadata"]["labels"], object["metadata"]["labels"]);
}

#[test]
fn resources_belong_to_their_mesh() {
    let own = timeout(json!({}));
    let allowance =
        in_cluster(|cluster| add_owner(&request_of("CREATE", "shop", own.clone()), &settings(false), cluster));
    let owner = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "name": "default", "uid": "mesh-uid"});
    assert_eq!(patched(&own, &allowance.unwrap())["metadata"]["ownerReferences"], json!([owner]));
    let add = |labels: Value| {
        let request = request_of("CREATE", "shop", timeout(labels));
        in_cluster(|cluster| add_owner(&request, &settings(false), cluster))
    };
    assert_eq!(add(json!({"kuma.io/mesh": "gone"})).unwrap_err().to_string(), "meshes.kuma.io \"gone\" not found");
    assert_eq!(add(json!({"kuma.io/origin": "global", "kuma.io/mesh": "gone"})), Ok(Allowance::default()));
}

#[test]
fn what_is_in_use_is_not_deleted() {
    let delete = |kind: &str, name: &str| {
        let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": {"name": name}});
        in_cluster(|cluster| check_resource(&request_of("DELETE", "", object), &settings(false), cluster))
    };
    assert!(delete("Mesh", "default").unwrap_err().to_string().contains("still some dataplanes attached"));
    assert!(delete("Zone", "east").unwrap_err().to_string().contains("Zone CP is still connected"));
    assert!(delete("Mesh", "other").is_ok() && delete("Zone", "west").is_ok());
}

#[test]
fn pods_and_secrets_are_checked() {
    let pod = |labels: Value| {
        let object = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"labels": labels}});
        let request = request_of("CREATE", "shop", object);
        in_cluster(|cluster| check_pod(&request, &Labels::new(), &settings(false), cluster))
    };
    assert!(pod(json!({"app": "web"})).is_ok());
    assert!(pod(json!({"kuma.io/workload": "web"})).unwrap_err().to_string().starts_with("cannot manually set"));
    assert!(pod(json!({"kuma.io/mesh": "b"})).unwrap_err().to_string().contains("only one mesh per namespace"));

    let secret = |kind: &str, labels: Value, value: &str| {
        let object = json!({"apiVersion": "v1", "kind": "Secret", "type": kind, "metadata": {"labels": labels},
            "data": {"value": value}});
        check_secret(&request_of("CREATE", SYSTEM, object)).map_err(|refusal| refusal.to_string())
    };
    assert!(secret("Opaque", json!({}), "").is_ok());
    assert!(secret("system.kuma.io/secret", json!({"kuma.io/mesh": "b"}), "YQ==").is_ok());
    assert_eq!(secret("system.kuma.io/secret", json!({}), ""), Err("data.value: cannot be empty.".to_owned()));
    let of_mesh = secret("system.kuma.io/global-secret", json!({"kuma.io/mesh": "b"}), "YQ==");
    assert_eq!(of_mesh, Err("metadata.labels[\"kuma.io/mesh\"]: mesh cannot be set on global secret".to_owned()));
}

#[test]
fn a_difference_changes_one_object_into_the_other() {
    for (before, after, operations) in [
        (json!({"a": [1, 2], "b": 1}), json!({"a": [1, 3], "c/d~e": {}}), 3),
        (json!({"a": [1]}), json!({"a": [0, 1]}), 1),
        (json!({"a": null}), json!({"a": {"b": 1}}), 1),
        (json!({"a": {"b": 1}}), json!({"a": {"b": 1}}), 0),
    ] {
        let patch = difference(&before, &after);
        assert_eq!(patch.len(), operations, "{patch:?}");
        assert_eq!(patched(&before, &Allowance { patch, warnings: Vec::new() }), after);
    }
}

/// What the validator says of a new resource: its warnings, or why it is refused.
fn verdict(namespace: &str, kind: &str, spec: &Value) -> Result<Vec<String>, String> {
    let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": {"name": "a"}, "spec": spec});
    let checked =
        in_cluster(|cluster| check_resource(&request_of("CREATE", namespace, object), &settings(false), cluster));
    checked.map(|allowance| allowance.warnings).map_err(|refusal| refusal.to_string())
}

#[test]
fn a_service_selects_only_in_its_namespace() {
    for (selector, is_own) in [
        (json!({"dataplaneLabels": {"matchLabels": {"k8s.kuma.io/namespace": "shop"}}}), true),
        (json!({"dataplaneLabels": {"matchLabels": {"k8s.kuma.io/namespace": "bank"}}}), false),
        (json!({"dataplaneLabels": {"matchLabels": {"app": "pay"}}}), false),
        (json!({"dataplaneLabels": {}}), false),
        (json!({"dataplaneRef": {"name": "web.shop"}}), true),
        (json!({"dataplaneRef": {"name": "web.other-shop"}}), false),
    ] {
        let spec = json!({"selector": selector});
        assert_eq!(verdict("shop", "MeshService", &spec).is_ok(), is_own, "{spec}");
        assert!(verdict(SYSTEM, "MeshService", &spec).is_ok(), "{spec}");
    }
}

#[test]
fn a_route_counts_once_for_each_of_its_matches() {
    let with_matches = |count: usize| {
        let matches: Vec<_> =
            (0..count).map(|n| json!({"path": {"type": "Exact", "value": format!("/{n}")}})).collect();
        let set = json!({"set": [{"name": "a", "value": "a".repeat(4000)}]});
        let default = json!({"filters": [{"type": "RequestHeaderModifier", "requestHeaderModifier": set}]});
        let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "api"}});
        let spec = json!({"to": [{"targetRef": target, "rules": [{"matches": matches, "default": default}]}]});
        verdict("shop", "MeshHTTPRoute", &spec)
    };
    assert_eq!(with_matches(100), Ok(Vec::new()));
    assert!(with_matches(500).unwrap_err().contains("spec.to: must not be larger"));
}

#[test]
fn a_patch_is_not_much_longer_than_its_object() {
    for (key, items) in [("k".repeat(60_000), 100), ("k".to_owned(), 30_000)] {
        let [before, after] = [0, 1].map(|item| json!({"status": {&key: vec![item; items]}}));
        let allowance = Allowance { patch: difference(&before, &after), warnings: Vec::new() };
        assert_eq!(patched(&before, &allowance), after);
        assert!(json!(allowance.patch).to_string().len() < 2 * after.to_string().len());
    }
}

#[test]
fn a_namespace_chooses_neither_addresses_nor_identities() {
    let object = |kind: &str, labels: Value, spec: Value| {
        json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind,
            "metadata": {"name": "s", "labels": labels}, "spec": spec})
    };
    let write = |object: &Value, old_object, allows_user_addresses| {
        let request = AdmissionRequest { old_object, ..request_of("UPDATE", "shop", object.clone()) };
        add_defaults(&request, &AdmissionSettings { allows_user_addresses, ..settings(false) })
    };
    let dataplane = object("Dataplane", json!({}), json!({"networking": {"address": "10.0.0.1"}}));
    let generated = object("MeshService", json!({"kuma.io/managed-by": "k8s-controller"}), json!({}));
    for allows in [false, true] {
        assert!(write(&generated, Value::Null, allows).is_err(), "only controllers set the label");
    }
    let mut edited = generated.clone();
    edited["spec"] = json!({"ports": [{"port": 80}]});
    for (new, old) in [
        (dataplane, Value::Null),
        (edited, generated.clone()),
        (object("MeshService", json!({}), json!({})), generated),
    ] {
        assert!(write(&new, old.clone(), false).unwrap_err().to_string().contains("made by the control plane"));
        assert!(write(&new, old, true).is_ok());
    }
    let spec = json!({"selector": {"meshService": {"matchLabels": {"a": "b"}}}, "ports": [{"port": 80}]});
    let multi_zone = object("MeshMultiZoneService", json!({}), spec);
    assert_eq!([false, true].map(|allows| write(&multi_zone, Value::Null, allows).is_ok()), [false, true]);
    let service =
        object("MeshService", json!({}), json!({"identities": [{"type": "SpiffeID", "value": "spiffe://a/b"}]}));
    assert_eq!(patched(&service, &write(&service, Value::Null, false).unwrap())["spec"], json!({}));
}

#[test]
fn a_service_is_not_made_too_large_to_be_deleted() {
    let with = |count: usize| {
        let metadata = json!({"name": "s", "finalizers": ["example.org/".repeat(10 * count)]});
        json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshService", "metadata": metadata, "spec": {}})
    };
    for (before, after, is_allowed) in [(0, 1, true), (0, 10_000, false), (10_000, 9000, true)] {
        let request = AdmissionRequest { old_object: with(before), ..request_of("UPDATE", "shop", with(after)) };
        assert_eq!(add_defaults(&request, &settings(false)).is_ok(), is_allowed, "{before} {after}");
    }
}

#[test]
fn an_object_has_few_owners_and_finalizers() {
    for (field, item) in
        [("ownerReferences", json!({"kind": "ConfigMap", "name": "a"})), ("finalizers", json!("a.org/b"))]
    {
        let with = |count: usize| {
            let metadata = json!({"name": "w", field: vec![&item; count]});
            json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Workload", "metadata": metadata, "spec": {}})
        };
        for (before, after, is_allowed) in [(0, 16, true), (0, 17, false), (100, 99, true), (100, 101, false)] {
            let request = AdmissionRequest { old_object: with(before), ..request_of("UPDATE", "shop", with(after)) };
            assert_eq!(add_defaults(&request, &settings(false)).is_ok(), is_allowed, "{field}: {before} {after}");
        }
    }
}

#[test]
fn a_namespace_moves_nothing_into_a_mesh_that_does_not_exist() {
    for (from, to, is_allowed) in [("default", "made-up", false), ("gone", "gone", true), ("gone", "default", true)] {
        let [old_object, object] = [from, to].map(|mesh| timeout(json!({"kuma.io/mesh": mesh})));
        let request = AdmissionRequest { old_object, ..request_of("UPDATE", "shop", object) };
        assert_eq!(in_cluster(|cluster| check_resource(&request, &settings(false), cluster)).is_ok(), is_allowed);
    }
}

#[test]
fn a_namespace_does_not_delay_the_end_of_an_address_by_writes() {
    for (kind, spec) in [("Dataplane", json!({"networking": {"address": "10.0.0.1"}})), ("MeshService", json!({}))] {
        let with = |mut metadata: Value| {
            (metadata["name"], metadata["labels"]) = (json!("s"), json!({"kuma.io/managed-by": "k8s-controller"}));
            json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "mesh": "default", "metadata": metadata, "spec": spec})
        };
        let deleted = |finalizers| json!({"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": finalizers});
        for (old, new, is_allowed) in [
            (json!({}), json!({}), true),
            (json!({}), json!({"finalizers": ["a/b"]}), false),
            (json!({}), json!({"managedFields": [{"manager": "a"}]}), false),
            (deleted(json!(["a/b"])), deleted(json!([])), true),
        ] {
            let request = AdmissionRequest { old_object: with(old), ..request_of("UPDATE", "shop", with(new)) };
            assert_eq!(add_defaults(&request, &settings(false)).is_ok(), is_allowed, "{}", request.object);
        }
    }
}

#[test]
fn only_new_specs_of_users_are_tightened_or_refused() {
    let object =
        |kind, spec| json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": {"name": "a"}, "spec": spec});
    let allow = json!([{"spiffeID": {"type": "Prefix", "value": "spiffe://td"}}]);
    let permission = object("MeshTrafficPermission", json!({"rules": [{"default": {"allow": allow}}]}));
    let bank = object("MeshExternalService", json!({"match": {"port": 443}, "tls": {"verification": {}}}));
    for (user, is_stored, is_strict) in [("ann", false, true), ("ann", true, false), (CONTROL_PLANE, false, false)] {
        let write = |object: &Value| {
            let mut request = request_of(if is_stored { "UPDATE" } else { "CREATE" }, SYSTEM, object.clone());
            request.old_object = if is_stored { object.clone() } else { Value::Null };
            request.user_info.username = user.to_owned();
            request
        };
        let stored = patched(&permission, &add_defaults(&write(&permission), &settings(false)).unwrap());
        assert_eq!(stored["spec"].to_string().contains("spiffe://td/"), is_strict, "{stored}");
        let checked = in_cluster(|cluster| check_resource(&write(&bank), &settings(false), cluster));
        assert_eq!(format!("{checked:?}").contains("spec.tls.enabled"), is_strict, "{checked:?}");
    }
}
