//! Whole meshes and Helm values, with stored results.

use convert_kuma_2::{Conversion, convert_resources, convert_values};
use expect_test::{ExpectFile, expect_file};
use serde_json::{Value, json};

use crate::fixtures::{convert, dataplanes, yaml};

const UNIVERSAL: &str = include_str!("golden/universal.in.yaml");
const KUBERNETES: &str = include_str!("golden/kubernetes.in.yaml");

fn check(conversion: &Conversion, expected: ExpectFile) {
    assert_eq!(conversion.refusals, []);
    let warnings: String = conversion.warnings.iter().map(|warning| format!("# {warning}\n")).collect();
    expected.assert_eq(&(warnings + &model::yaml::to_string_multiple(&conversion.documents)));
}

#[test]
fn every_old_kind_is_converted() {
    check(&convert(&yaml(UNIVERSAL)), expect_file!["golden/universal.out.yaml"]);
}

#[test]
fn a_common_mesh_keeps_its_telemetry_its_canary_and_its_filter() {
    let input = [yaml(include_str!("golden/common.in.yaml")), dataplanes()].concat();
    check(&convert(&input), expect_file!["golden/common.out.yaml"]);
}

#[test]
fn services_and_workloads_give_selectors_ports_and_identities() {
    check(&convert(&yaml(KUBERNETES)), expect_file!["golden/kubernetes.out.yaml"]);
}

#[test]
fn helm_values_move_zone_proxies_into_a_mesh() {
    let conversion = convert_values(json!({
        "global": {"image": {"registry": "docker.io/kumahq", "tag": "2.9.1"}},
        "controlPlane": {"mode": "standalone", "replicas": 2},
        "ingress": {"enabled": true, "service": {"loadBalancerSourceRanges": ["192.0.2.0/24"]}},
        "egress": {"enabled": false},
    }));
    check(&conversion, expect_file!["golden/values.out.yaml"]);
    assert_eq!(convert_values(conversion.documents[0].clone()).documents, conversion.documents);
    let refused = convert_values(json!({"ingress": {"enabled": true, "service": {"enabled": false}}}));
    assert_eq!(refused.refusals[0].field, "ingress.service.enabled");
}

/// The JSON pointers of a value and of all values in it.
fn pointers(path: String, value: &Value) -> Vec<String> {
    let fields = value.as_object().into_iter().flatten().map(|(name, inner)| (name.replace('/', "~1"), inner));
    let items = value.as_array().into_iter().flatten().enumerate().map(|(i, inner)| (i.to_string(), inner));
    fields
        .chain(items)
        .flat_map(|(name, inner)| pointers(format!("{path}/{name}"), inner))
        .chain([path.clone()])
        .collect()
}

#[test]
fn no_unknown_field_or_wrong_type_is_dropped_in_silence() {
    let mut silent = Vec::new();
    for documents in [UNIVERSAL, KUBERNETES].map(yaml) {
        let is_foreign =
            |document: &Value| document["apiVersion"].as_str().is_some_and(|version| !version.starts_with("kuma"));
        let is_context = |one: &&Value| {
            is_foreign(one)
                || ["Mesh", "Dataplane", "TrafficLog", "TrafficTrace"].iter().any(|kind| one["type"] == *kind)
        };
        for document in documents.iter().filter(|document| !is_foreign(document)) {
            let context: Vec<_> =
                documents.iter().filter(is_context).filter(|other| *other != document).cloned().collect();
            let result = |document: Value| {
                format!("{:?}", convert_resources(&[&context[..], &[document]].concat(), "kuma-system", &[]))
            };
            let original = result(document.clone());
            for pointer in pointers(String::new(), document) {
                let mut changed = document.clone();
                match changed.pointer_mut(&pointer).expect("a value") {
                    Value::Object(fields) => fields.extend([("surplus".to_owned(), json!("a"))]),
                    list @ Value::Array(_) => *list = json!("a"),
                    _ => continue,
                }
                if result(changed) == original {
                    silent.push(format!("{pointer} in {document}"));
                }
            }
        }
    }
    assert!(silent.is_empty(), "{silent:#?}");
}
