//! What Kuma's controllers make of the objects of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cases::{Tally, family_dir};
use kubernetes_convert::controllers::{
    DataplaneFacts, DataplaneSettings, Derived, DerivedObject, MeshServiceFacts, MeshZoneAddressFacts, WorkloadOutcome,
    dataplane_object, mesh_services, mesh_zone_address, workload,
};
use kubernetes_convert::objects::{MetadataView, NodeView, ObjectMeta, PodView, ServiceView, read};
use model::labels::{self, Site};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::objects::{document, documents, same, with_ending};

fn run(directory: &str, ending: &str, case: impl Fn(&Path, &str) -> Result<(), String>) {
    let Some(dir) = family_dir("k8s-controllers").map(|dir| dir.join(directory)) else { return };
    let mut tally = Tally::default();
    for (name, _) in with_ending(&dir, ending) {
        tally.record(&name, case(&dir, &name));
    }
    tally.finish(Path::new("k8s-controllers").join(directory).to_string_lossy().trim_end_matches('/'));
}

fn all<T: DeserializeOwned>(documents: &[Value]) -> Vec<T> {
    documents.iter().map(|document| read(document).expect("an object")).collect()
}

fn parse_kind<T: DeserializeOwned>(documents: &[Value], kind: &str) -> Vec<T> {
    all(&documents.iter().filter(|document| document["kind"] == kind).cloned().collect::<Vec<_>>())
}

fn metadata(views: Vec<MetadataView>) -> Vec<ObjectMeta> {
    views.into_iter().map(|view| view.metadata).collect()
}

/// Labels that Kuma's test of Pods does not set, because it names no mode, or sets one reconciliation later.
const NOT_IN_TEST: [&str; 5] =
    [labels::ORIGIN, labels::ZONE, labels::ENV, labels::LISTENER_ZONE_INGRESS, labels::LISTENER_ZONE_EGRESS];

/// What both sides tell of a Dataplane. Long values are annotations from the start here, and labels there, until a
/// webhook moves them.
fn normalize_dataplane(mut object: Value) -> Value {
    let annotations = object["metadata"]["annotations"].take();
    let mut labels = object["metadata"]["labels"].take();
    for (key, value) in annotations.as_object().into_iter().flatten() {
        labels[key] = value.clone();
    }
    labels.as_object_mut().expect("labels").retain(|key, _| !NOT_IN_TEST.contains(&key.as_str()));
    // Kuma has no such label, because it ignores traffic policies.
    labels.as_object_mut().expect("labels").remove(labels::topology::NODE_NAME);
    json!({"mesh": object["mesh"], "name": object["metadata"]["name"], "labels": labels, "spec": object["spec"]})
}

fn dataplane_of(dir: &Path, case: &str) -> Result<DerivedObject, String> {
    let file = |name: &str| documents(&dir.join(name));
    let services_file = if ["24", "25"].contains(&case) { "08" } else { case };
    let services: Vec<ServiceView> = all(&file(&format!("{services_file}.services-for-pod.yaml")));
    let nodes: Vec<NodeView> = all(&file(&format!("{case}.node.yaml")));
    let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let settings = DataplaneSettings {
        site: Site::Zone { name: "zone-1".to_owned(), federated: false, kubernetes: true },
        system_namespace: "kuma-system".to_owned(),
        ignored_selector_labels: Vec::new(),
        node_labels_to_copy: texts(if nodes.is_empty() { &[] } else { &["topology.kubernetes.io/region"] }),
        workload_labels: texts(match case {
            "31" => &["app.kubernetes.io/name", "app"],
            "32" => &["statefulset.kubernetes.io/pod-name", "app.kubernetes.io/instance"],
            _ => &[],
        }),
    };
    let facts = DataplaneFacts {
        find_mesh_service: &|_| None,
        former_inbounds: &[],
        namespace: &ObjectMeta::default(),
        meshes: &BTreeSet::new(),
        services: &services,
        endpoint_slices: &[],
        node_labels: nodes.first().map(|node| &node.metadata.labels),
    };
    let mut pod: PodView = read(&document(&dir.join(format!("{case}.pod.yaml")))).map_err(|error| error.to_string())?;
    // Kuma's cases leave out the condition that the kubelet derives from the containers.
    if pod.status.container_statuses.iter().chain(&pod.status.init_container_statuses).any(|status| !status.ready) {
        pod.status.conditions.push(read(&json!({"type": "Ready", "status": "False"})).expect("a condition"));
    }
    // Kuma's test gives all Services, whatever they select.
    let services: Vec<_> = services.iter().collect();
    dataplane_object(&pod, "default", &services, &facts, &settings).map_err(|error| error.to_string())
}

/// Applies the deliberate differences to the inbounds of a golden Dataplane.
fn edit_inbounds(case: &str, mut golden: Value) -> Value {
    for inbound in golden["spec"]["networking"]["inbound"].as_array_mut().into_iter().flatten() {
        // Inbounds are ready when their Pod is. In this case, one of two containers is not ready.
        if case == "11" {
            inbound["health"] = json!({});
            inbound["state"] = json!("NotReady");
        }
        // Unknown protocols become `tcp`. Kuma keeps those that come from an annotation.
        if inbound["protocol"] == "mongo" {
            inbound["protocol"] = json!("tcp");
        }
    }
    golden
}

#[test]
fn pods_are_dataplanes() {
    run("", ".pod.yaml", |dir, case| {
        let golden = documents(&dir.join(format!("{case}.dataplane.yaml")));
        match (dataplane_of(dir, case), golden.into_iter().next().map(|golden| edit_inbounds(case, golden))) {
            (Ok(object), Some(golden)) => same(normalize_dataplane(object.document()), normalize_dataplane(golden)),
            (Err(error), None) if error.contains("conflicting listener types on port 10001") => Ok(()),
            (other, _) => Err(format!("{other:?}")),
        }
    });
}

/// The objects of a kind after a reconciliation, against the golden list.
fn compare(derived: Derived, existing: &[Value], kind: &str, golden: Value) -> Result<(), String> {
    let objects = match derived {
        Derived::Unchanged => existing.iter().filter(|object| object["kind"] == kind).cloned().collect(),
        Derived::Exactly(objects) => objects.iter().map(DerivedObject::document).collect::<Vec<_>>(),
    };
    let told = |object: &Value| {
        let mut metadata = object["metadata"].clone();
        metadata.as_object_mut().into_iter().for_each(|fields| _ = fields.remove("resourceVersion"));
        // Kuma lists no endpoints.
        let mut status = object["status"].clone();
        status.as_object_mut().into_iter().for_each(|fields| _ = fields.remove("endpoints"));
        json!({"metadata": metadata, "spec": object["spec"], "status": status})
    };
    let golden: Vec<_> = golden["items"].as_array().into_iter().flatten().map(told).collect();
    same(objects.iter().map(told).collect(), golden.into())
}

/// What is better here: a Service without a selector does not stand for all Pods of its namespace. Kuma's cases leave
/// the selector out for brevity, so both sides get one.
fn with_selectors(objects: &mut [Value], golden: &mut Value) {
    for service in objects.iter_mut().filter(|object| object["kind"] == "Service") {
        if service["spec"]["selector"].is_null() && service["spec"]["clusterIP"] != "None" {
            service["spec"]["selector"] = json!({"app": "example"});
            for object in golden["items"].as_array_mut().into_iter().flatten() {
                object["spec"]["selector"]["dataplaneLabels"]["matchLabels"]["app"] = "example".into();
            }
        }
    }
}

/// An endpoint counts only if its Pod exists and has the address, because users can write EndpointSlices. Kuma's cases
/// leave some Pods out.
fn with_pods(objects: &mut Vec<Value>) {
    let endpoints: Vec<_> =
        objects.iter().filter_map(|object| object["endpoints"].as_array()).flatten().cloned().collect();
    for endpoint in endpoints.iter().filter(|endpoint| endpoint["targetRef"]["kind"] == "Pod") {
        let target = &endpoint["targetRef"];
        if !objects.iter().any(|object| object["kind"] == "Pod" && object["metadata"]["name"] == target["name"]) {
            objects.push(json!({"kind": "Pod", "metadata": target, "status": {"podIP": endpoint["addresses"][0]}}));
        }
    }
}

#[test]
fn services_are_mesh_services() {
    run("meshservice", ".resources.yaml", |dir, case| {
        let mut objects = documents(&dir.join(format!("{case}.resources.yaml")));
        let mut golden = document(&dir.join(format!("{case}.meshservice.yaml")));
        with_selectors(&mut objects, &mut golden);
        with_pods(&mut objects);
        let meshes = metadata(parse_kind(&objects, "Mesh")).into_iter().map(|mesh| mesh.name).collect();
        let slices = parse_kind(&objects, "EndpointSlice");
        let pods = parse_kind(&objects, "Pod");
        let facts = MeshServiceFacts {
            find_mesh_service: &|_| None,
            machines: &[],
            retained_in: None,
            stored_endpoints: None,
            namespace: &metadata(parse_kind(&objects, "Namespace")).remove(0),
            meshes: &meshes,
            endpoint_slices: &Vec::from_iter(&slices),
            pods: &Vec::from_iter(&pods),
        };
        let derived = Derived::Exactly(mesh_services(&parse_kind(&objects, "Service").remove(0), &facts).collect());
        compare(derived, &objects, "MeshService", golden)
    });
}

#[test]
fn zone_ingresses_have_an_address() {
    run("meshzoneaddress", ".resources.yaml", |dir, case| {
        let objects = documents(&dir.join(format!("{case}.resources.yaml")));
        let facts = MeshZoneAddressFacts {
            zone: "zone-1",
            namespace_labels: &metadata(parse_kind(&objects, "Namespace")).remove(0).labels,
            endpoint_slices: &parse_kind(&objects, "EndpointSlice"),
            nodes: &parse_kind(&objects, "Node"),
        };
        let derived = mesh_zone_address(&parse_kind(&objects, "Service").remove(0), &facts).unwrap_or(Derived::NONE);
        compare(derived, &objects, "MeshZoneAddress", document(&dir.join(format!("{case}.mza.yaml"))))
    });
}

#[test]
fn dataplanes_belong_to_workloads() {
    run("workload", ".resources.yaml", |dir, case| {
        let objects = documents(&dir.join(format!("{case}.resources.yaml")));
        let dataplanes = objects.iter().filter(|object| object["kind"] == "Dataplane");
        let mut meshes: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for dataplane in dataplanes {
            if let Some(name) = dataplane["metadata"]["annotations"][labels::WORKLOAD].as_str() {
                let mesh = dataplane["mesh"].as_str().unwrap_or_default();
                meshes.entry(name.to_owned()).or_default().insert(mesh.to_owned());
            }
        }
        let (name, meshes) = meshes.pop_first().unwrap_or_default();
        let derived = match workload("demo", &name, &meshes) {
            WorkloadOutcome::Used(object) => Derived::Exactly(vec![*object]),
            WorkloadOutcome::Unused => Derived::NONE,
            WorkloadOutcome::SeveralMeshes(_) => Derived::Unchanged,
        };
        compare(derived, &objects, "Workload", document(&dir.join(format!("{case}.workload.yaml"))))
    });
}
