//! Resources, written as objects of Kubernetes.

use model::crd::{API_VERSION, KEPT_AS_ANNOTATIONS, REGISTRATION};
use model::registry::{CONFIG, DATAPLANE, DATAPLANE_INSIGHT, GLOBAL_SECRET, SECRET};
use model::{Form, Kind, Labels, Resource, Scope, Spec, labels};
use serde_json::{Map, Value, json};

use crate::location::{GLOBAL_SECRET_TYPE, SECRET_TYPE, is_builtin};

/// What the API server has to know of an owner.
pub(crate) fn owner_reference(kind: Kind, name: &str, uid: &str) -> Value {
    let (version, kind) = name_object_type(kind);
    json!({"apiVersion": version, "kind": kind, "name": name, "uid": uid})
}

/// The object of a new resource.
pub(crate) fn new_object(resource: &Resource, name: &str, owner: Option<Value>) -> Value {
    let kind = resource.key.kind;
    let (version, object_kind) = name_object_type(kind);
    let (labels, annotations) = split_labels(resource);
    let mut metadata = json!({"name": name, "labels": labels, "annotations": annotations});
    if let Some(owner) = owner {
        metadata["ownerReferences"] = json!([owner]);
    }
    let mut object = json!({"apiVersion": version, "kind": object_kind, "metadata": metadata});
    if [SECRET, GLOBAL_SECRET].contains(&kind) {
        object["type"] = if kind == SECRET { SECRET_TYPE } else { GLOBAL_SECRET_TYPE }.into();
    } else if kind.form == Form::Proto && kind.scope == Scope::Mesh {
        object["mesh"] = (&*resource.key.mesh).into();
    }
    let (field, payload) = payload(kind, &resource.spec);
    object[field] = payload;
    if let Some(status) = resource.status.as_ref().filter(|_| kind.has_status) {
        object["status"] = json(status);
    }
    object
}

/// The operations that make the object of `before` that of `after`. What both have in common is not touched, so that
/// fields that only a newer version knows stay as they are. Empty when there is nothing to do.
pub(crate) fn changes(
    before: &Resource,
    after: &Resource,
    has_annotations: bool,
    new_owner: Option<Value>,
) -> Vec<Value> {
    let mut operations = Vec::new();
    let mut set = |path: String, value: Value| operations.push(json!({"op": "add", "path": path, "value": value}));
    let (old_labels, old_annotations) = split_labels(before);
    let (labels, annotations) = split_labels(after);
    if old_labels != labels {
        set("/metadata/labels".to_owned(), labels.into());
    }
    if old_annotations != annotations && !has_annotations {
        set("/metadata/annotations".to_owned(), json!({}));
    }
    for (key, value) in &annotations {
        if old_annotations.get(key) != Some(value) {
            set(annotation_path(key), value.clone());
        }
    }
    if before.meta.owner != after.meta.owner {
        set("/metadata/ownerReferences".to_owned(), new_owner.into_iter().collect());
    }
    if before.spec != after.spec {
        let (field, payload) = payload(after.key.kind, &after.spec);
        set(format!("/{field}"), payload);
    }
    if before.status != after.status && after.key.kind.has_status {
        set("/status".to_owned(), status(after));
    }
    for key in old_annotations.keys().filter(|key| !annotations.contains_key(*key)) {
        // The object may have it as a label, or not at all, and a patch cannot remove what is missing.
        let path = annotation_path(key);
        operations.extend([json!({"op": "add", "path": path, "value": ""}), json!({"op": "remove", "path": path})]);
    }
    operations
}

/// The field `status` for a resource.
pub(crate) fn status(resource: &Resource) -> Value {
    resource.status.as_ref().map_or_else(|| json!({}), json)
}

fn annotation_path(key: &str) -> String {
    format!("/metadata/annotations/{}", key.replace('/', "~1"))
}

/// The `apiVersion` and `kind` of the objects that store a kind of resource.
fn name_object_type(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        kind if kind == CONFIG => ("v1", "ConfigMap"),
        kind if is_builtin(kind) => ("v1", "Secret"),
        kind => (API_VERSION, kind.name),
    }
}

/// The field that has the spec, and what is in it.
fn payload(kind: Kind, spec: &Spec) -> (&'static str, Value) {
    let spec = json(spec);
    let text = |field: &str| spec[field].as_str().unwrap_or_default().to_owned();
    if kind == CONFIG {
        ("data", json!({"config": text("config")}))
    } else if is_builtin(kind) {
        ("data", json!({"value": text("data")}))
    } else {
        (if kind == DATAPLANE_INSIGHT { "status" } else { "spec" }, spec)
    }
}

fn json(spec: &Spec) -> Value {
    // A spec is JSON by construction.
    serde_json::from_str(spec.json()).unwrap_or_default()
}

/// The labels and the annotations of the object.
fn split_labels(resource: &Resource) -> (Map<String, Value>, Map<String, Value>) {
    let kind = resource.key.kind;
    let text = |(key, value): (&String, &String)| (key.clone(), Value::from(value.as_str()));
    let given: &Labels = &resource.meta.labels;
    let (mut annotations, mut labels): (Map<_, _>, Map<_, _>) =
        given.iter().map(text).partition(|(key, _)| KEPT_AS_ANNOTATIONS.contains(&key.as_str()));
    if kind.scope == Scope::Mesh && (kind.form == Form::Spec || kind == SECRET) {
        labels.insert(labels::MESH.to_owned(), (&*resource.key.mesh).into());
    }
    if let Some(registration) = resource.status.as_ref().filter(|_| kind == DATAPLANE) {
        annotations.insert(REGISTRATION.to_owned(), registration.json().into());
    }
    (labels, annotations)
}
