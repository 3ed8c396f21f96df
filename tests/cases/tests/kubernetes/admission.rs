//! The validating webhook: who may write what.

use std::collections::{BTreeMap, BTreeSet};

use cases::{Tally, family_dir};
use kubernetes_convert::admission::{AdmissionSettings, ClusterState, answer, check_resource, request};
use model::Violations;
use model::labels::Site;
use serde_json::{Value, json};

use crate::objects::{document, documents, same, with_ending};

/// The request that a file describes: its first lines say who does what, and where.
fn review(text: &str, mut objects: Vec<Value>) -> Value {
    let head =
        text.lines().take_while(|line| line.starts_with('#')).flat_map(|line| line.trim_matches(['#', ' ']).split(','));
    let fields: BTreeMap<_, _> = head.filter_map(|pair| pair.split_once('=')).collect();
    let field = |name: &str| fields.get(name).copied().unwrap_or_default();
    let kind = objects[0]["kind"].clone();
    let (object, old) = match field("operation") {
        "DELETE" => (Value::Null, objects.remove(0)),
        "UPDATE" => (objects.remove(0), objects.remove(0)),
        _ => (objects.remove(0), Value::Null),
    };
    json!({"request": {
        "uid": "12345", "kind": {"group": "kuma.io", "version": "v1alpha1", "kind": kind},
        "operation": field("operation"), "namespace": field("namespace"), "userInfo": {"username": field("user")},
        "object": object, "oldObject": old,
    }})
}

fn settings(site: Site) -> AdmissionSettings {
    AdmissionSettings {
        site,
        system_namespace: "kuma-system".to_owned(),
        allowed_users: vec!["system:serviceaccount:kuma-system:kuma-control-plane".to_owned()],
        allows_unsafe_delete: false,
        trusts_producers: false,
        allows_user_addresses: false,
        skips_mesh_owner: false,
        one_mesh_a_namespace: false,
        rules_of_envoy: |_| Violations::new(),
    }
}

#[test]
fn writes_are_judged_as_by_kuma() {
    let Some(dir) = family_dir("k8s-validation") else { return };
    let mut tally = Tally::default();
    let zone = |federated| Site::Zone { name: "zone-1".to_owned(), federated, kubernetes: true };
    let sites = [("global", Site::Global), ("federated", zone(true)), ("non-federated", zone(false))];
    // Kuma's test does not look at other objects.
    let meshes = ["default", "demo"].map(|mesh| (mesh.to_owned(), String::new())).into();
    let cluster =
        ClusterState { meshes: &meshes, dataplane_meshes: &BTreeMap::new(), connected_zones: &BTreeSet::new() };
    for (case, file) in with_ending(&dir, ".input.yaml") {
        let text = std::fs::read_to_string(&file).expect("a file");
        let request = request(&review(&text, documents(&file))).expect("a request");
        for (site_name, site) in &sites {
            let golden = dir.join(format!("{case}.{site_name}.golden.yaml"));
            if golden.is_file() {
                let mut golden = document(&golden);
                golden["Patches"].take();
                let got = answer(&request.uid, &check_resource(&request, &settings(site.clone()), &cluster));
                tally.record(&format!("{case}.{site_name}"), same(got["response"].clone(), golden));
            }
        }
    }
    tally.finish("k8s-validation");
}
