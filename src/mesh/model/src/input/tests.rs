//! Tests of the module `input`.

use serde_json::{Value, json};

use super::*;
use crate::{Form, registry, yaml};

fn found(text: &str) -> String {
    let document = yaml::read(&format!("{{{text}}}")).unwrap();
    match document["type"].as_str() {
        Some(kind) => unknown_fields(registry::by_name(kind).unwrap(), &document),
        None => unknown_object_fields(document["kind"].as_str().unwrap(), &document),
    }
    .to_string()
}

#[test]
fn unknown_fields_have_their_path_and_the_nearest_name() {
    for (text, path, nearest) in [
        ("type: MeshTLS, spec: {targetRef: {label: {}}}", "spec.targetRef.label", "labels"),
        ("type: MeshTLS, spec: {targetref: {}}", "spec.targetref", "targetRef"),
        ("type: MeshTLS, spec: {target_ref: {}}", "spec.target_ref", "targetRef"),
        ("type: MeshTLS, targetRef: {}", "targetRef", "spec.targetRef"),
        ("type: MeshTLS, Mesh: a", "Mesh", "mesh"),
        (
            "type: MeshTrafficPermission, spec: {rules: [{default: {denied: []}}]}",
            "spec.rules[0].default.denied",
            "deny",
        ),
        ("type: Dataplane, networking: {inbound: [{}, {prot: 1}]}", "networking.inbound[1].prot", "port"),
        ("type: Mesh, lables: {}", "lables", "labels"),
        ("kind: Zone, spec: {enable: false}", "spec.enable", "enabled"),
        ("kind: MeshTLS, metadata: {label: {}}", "metadata.label", "labels"),
        ("kind: ContainerPatch, spec: {sidecarPatches: []}", "spec.sidecarPatches", "sidecarPatch"),
    ] {
        assert_eq!(found(text), format!("{path}: unknown field (did you mean {nearest:?}?)"));
    }
}

#[test]
fn input_for_kuma_2_names_its_successor() {
    for (text, successor) in [
        ("type: Mesh, mtls: {}", "MeshIdentity"),
        ("kind: Mesh, spec: {mtls: {}}", "MeshIdentity"),
        ("kind: MeshTLS, mesh: a", "kuma.io/mesh"),
        ("type: Dataplane, networking: {outbound: [{tags: {}}]}", "use backendRef"),
        ("type: MeshTimeout, spec: {from: []}", "use rules"),
        ("type: MeshTimeout, spec: {targetRef: {kind: MeshService}}", "kind Dataplane"),
        ("type: MeshTimeout, spec: {to: [{targetRef: {name: a}}]}", "kuma.io/display-name"),
    ] {
        assert!(found(text).contains(successor), "{text}: {}", found(text));
    }
    assert_eq!(kind_hint("traffic-logs"), " (removed in Kuma 3.0: use MeshAccessLog; see kumactl convert)");
    assert_eq!(super::nearest("meshs", ["mesh", "meshes"]), Some("meshes"));
    assert_eq!(kind_hint("MeshHttpRoute"), " (did you mean \"MeshHTTPRoute\"?)");
}

#[test]
fn maps_free_form_values_and_protobuf_names_are_accepted() {
    for text in [
        "type: MeshTimeout, labels: {a: b}, spec: {to: [{targetRef: {kind: MeshService, labels: {a: b}}}]}",
        "type: MeshExternalService, spec: {extension: {config: {a: {b: c}}}}, status: {vip: {}}, kri: a, snis: []",
        "type: Dataplane, networking: {inbound: [{service_probe: {healthy_threshold: 1}}]}",
    ] {
        assert_eq!(found(text), "");
    }
}

/// A value with all fields of a schema, and one more in each struct. Counts the structs.
fn with_typos(schema: &Value, count: &mut usize) -> Value {
    if let Some(items) = schema.get("items") {
        return json!([with_typos(items, count)]);
    }
    if schema["type"] != "object" || schema["additionalProperties"]["type"] == "string" {
        return json!(1);
    }
    *count += 1;
    let fields = schema["properties"].as_object().into_iter().flatten();
    fields.map(|(name, field)| (name.as_str(), with_typos(field, count))).chain([("typo", json!(1))]).collect()
}

#[test]
fn every_struct_of_every_writable_kind_is_checked() {
    for kind in registry::KINDS.iter().filter(|kind| !kind.read_only && !kind.path.is_empty()) {
        let mut count = 0;
        let spec = with_typos(&(kind.codec.shape)().expect(kind.name).openapi(), &mut count);
        let document = if kind.form == Form::Proto { spec } else { json!({"spec": spec}) };
        let mut found = unknown_fields(*kind, &document).0;
        // Roles also refuse the empty fields of this document.
        found.retain(|one| !registry::grants_access(*kind) || one.field.ends_with("typo"));
        assert!(found.len() == count && found.iter().all(|one| one.field.ends_with("typo")), "{kind}: {found:?}");
    }
}

#[test]
fn duplicate_keys_are_found() {
    let json = r#"{"a": [null, {"b": 1.5, "c": true, "b": "x"}], "b": -1}"#;
    assert_eq!(duplicate_fields(json).to_string(), "a[1].b: duplicate field");
    assert!(yaml::read_strict("a:\n  deny: 1\n  deny: 2").unwrap_err().message.contains("deny"));
    assert_eq!(yaml::read_strict("a: &a {b: 1}\nc: {<<: *a, b: 2}").unwrap()["c"]["b"], 2);
}

#[test]
fn service_links_are_not_unknown_variables() {
    let names =
        "PATH KUMA_MODE KUMA_MOD KUMA_CP_SERVICE_HOST KUMA_CP_SERVICE_PORT_API KUMA_CP_PORT KUMA_CP_PORT_443_TCP";
    let warnings = unknown_variables(&names.split(' ').map(str::to_owned).collect(), &["KUMA_MODE"], Successors(&[]));
    assert_eq!(warnings, ["unknown environment variable KUMA_MOD has no effect (did you mean \"KUMA_MODE\"?)"]);
}
