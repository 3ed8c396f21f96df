//! The validating webhook: who may write what.

use std::collections::{BTreeMap, BTreeSet};

use cases::{Tally, family_dir};
use kubernetes_convert::admission::{AdmissionSettings, ClusterState, answer, check_resource, request};
use model::labels::Site;
use serde_json::{Value, json};

use crate::objects::{document, documents, same, with_ending};

/// The request that a file describes: its first lines say who does what, and where.
fn review(text: &str, mut objects: Vec<Value>) -> Value {
    let head =
        text.lines().take_while(|line| line.starts_with('#')).flat_map(|line| line.trim_matches(['#', ' ']).split(','));
    let fields: BTreeMap<_, _> = head.filter_map(|pair| pair.split_once('=')).collect();
    let field = |name: &str| fields.get(name).copied().unwrap_or_default();
    objects.iter_mut().for_each(cases::removed_fields::strip);
    let kind = objects[0]["kind"].clone();
    let name = objects[0]["metadata"]["name"].clone();
    let (object, old) = match field("operation") {
        "DELETE" => (Value::Null, objects.remove(0)),
        "UPDATE" => (objects.remove(0), objects.remove(0)),
        _ => (objects.remove(0), Value::Null),
    };
    json!({"request": {
        "uid": "12345", "kind": {"group": "kuma.io", "version": "v1alpha1", "kind": kind},
        "operation": field("operation"), "namespace": field("namespace"), "userInfo": {"username": field("user")},
        "name": name, "object": object, "oldObject": old,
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
        new_mesh_mode: None,
        validate: |kind, document| (kind.codec.validate)(document),
    }
}

/// Since Kuma 3.0 a federated zone fills in a missing origin, as other zones do.
fn requires_origin(golden: &Value) -> bool {
    golden["status"]["message"].as_str().is_some_and(|message| message.contains("requires 'kuma.io/origin' label"))
}

/// Since Kuma 3.0 every wrong value of a computed label is refused. Our messages name the remedy.
fn with_checked_labels(golden: Value, request: &Value, site: &Site) -> Value {
    let is_about_labels = golden["status"]["message"].to_string().contains("label should have");
    if request["userInfo"]["username"] != "cli-user" || (golden["status"]["code"] == 403 && !is_about_labels) {
        return golden;
    }
    let namespace = request["namespace"].as_str().unwrap_or_default();
    let is_global = matches!(site, Site::Global);
    let computed = [
        ("k8s.kuma.io/namespace", Some(namespace)),
        ("kuma.io/origin", Some(if is_global { "global" } else { "zone" })),
        ("kuma.io/policy-role", Some(if matches!(namespace, "" | "kuma-system") { "system" } else { "consumer" })),
        ("kuma.io/zone", (!is_global).then_some("zone-1")),
    ];
    let wrong = computed.into_iter().filter_map(|(label, value)| {
        let given = request["object"]["metadata"]["labels"].get(label).filter(|given| given.as_str() != value)?;
        let expected = value.map_or_else(|| "left out here".to_owned(), |value| format!("{value:?} or left out"));
        Some(format!("labels[{label:?}]: is set by the control plane and must be {expected}, got {given}"))
    });
    let reason = match wrong.collect::<Vec<_>>().join("; ") {
        wrong if !wrong.is_empty() => wrong,
        _ if is_about_labels => "This resource is synced from the zone control plane: change it there.".to_owned(),
        _ => return golden,
    };
    let message = format!("Operation not allowed. {reason}");
    let status = json!({"code": 403, "reason": "Forbidden", "status": "Failure", "message": message});
    json!({"uid": golden["uid"], "allowed": false, "status": status})
}

/// Our messages also name the successor of what Kuma 3.0 removed.
fn without_successors(response: &Value) -> Value {
    let mut text = response.to_string();
    while let Some((before, hint)) = text.split_once(" (removed in Kuma 3.0: ") {
        text = format!("{before}{}", hint.split_once(')').expect("the end of the hint").1);
    }
    serde_json::from_str(&text).expect("JSON")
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
        let review = review(&text, documents(&file));
        let request = request(&review).expect("a request");
        for (site_name, site) in &sites {
            let golden = dir.join(format!("{case}.{site_name}.golden.yaml"));
            if golden.is_file() {
                let mut golden = document(&golden);
                if requires_origin(&golden) {
                    golden = document(&dir.join(format!("{case}.non-federated.golden.yaml")));
                }
                let mut golden = with_checked_labels(golden, &review["request"], site);
                golden["Patches"].take();
                let got = answer(&request.uid, &check_resource(&request, &settings(site.clone()), &cluster));
                tally.record(&format!("{case}.{site_name}"), same(without_successors(&got["response"]), golden));
            }
        }
    }
    tally.finish("k8s-validation");
}
