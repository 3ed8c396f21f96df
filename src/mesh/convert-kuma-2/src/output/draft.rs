//! A new resource: its validation, and its document in the form of the input.

use model::document::Submission;
use model::labels::{self, COMPUTED, MESH, Namespace, ORIGIN, ORIGIN_ZONE, PROXY_TYPE, ZONE};
use model::{Document, Form, Kind, Labels, Scope, crd, names, producer, registry};
use serde_json::{Value, json};

use crate::input::fields::without_nulls;
use crate::input::selectors::OldRank;
use crate::input::source::OldResource;
use crate::report::{Result, violation};

#[derive(Clone)]
pub(crate) struct Draft {
    pub(crate) kind: Kind,
    pub(crate) mesh: String,
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    pub(crate) labels: Labels,
    pub(crate) spec: Value,
    pub(crate) old_rank: OldRank,
}

impl Draft {
    /// Checks it as the API does, as far as that needs no control plane.
    pub(crate) fn validate(&self, old: &OldResource) -> Result<()> {
        let Self { kind, mesh, name, .. } = self;
        let invalid = |why: &dyn std::fmt::Display| violation("", format!("the new {kind} is not valid: {why}"));
        let document = self.universal();
        model::input::unknown_converted_fields(*kind, &document).into_result().map_err(|why| invalid(&why))?;
        let Submission { spec, labels, .. } = Submission::read(*kind, document).map_err(|why| invalid(&why))?;
        let mut found = (kind.codec.validate)(&Document { mesh, name, labels: &labels, spec: &spec });
        found.append(if *kind == registry::MESH { names::check_new_mesh_name(name) } else { names::check_name(name) });
        found.append(names::check_display_name(*kind, name));
        found.append(labels::check_syntax(&labels));
        found.append(labels::check_known(&labels));
        if let Some(name) = self.namespace.as_deref().filter(|_| old.is_namespaced) {
            let role = labels::role(&spec, Some(Namespace { name, is_system: false })).map_err(|why| invalid(&why))?;
            if kind.is_policy && role == "producer" {
                found.append(producer::validate(*kind, &spec, name));
            }
            if kind.system_namespace_only {
                found.add("metadata.namespace", "must be that of the control plane, see --system-namespace");
            }
        }
        found.into_result().map_err(|why| invalid(&why))
    }

    pub(crate) fn document(&self, old: &OldResource) -> Value {
        if !old.is_object {
            return self.universal();
        }
        let mut labels = self.own_labels();
        labels.extend((self.kind.scope == Scope::Mesh).then(|| (MESH.to_owned(), self.mesh.clone())));
        let mut metadata = build_metadata(old, &self.name, labels);
        metadata["namespace"] = json!(self.namespace.as_ref().filter(|_| crd::is_namespaced(self.kind)));
        without_nulls(crd::build_object(self.kind.name, &metadata, &self.spec))
    }

    fn universal(&self) -> Value {
        let mut document = if self.kind.form == Form::Proto { self.spec.clone() } else { json!({"spec": self.spec}) };
        document["type"] = self.kind.name.into();
        document["name"] = json!(self.name);
        document["mesh"] = json!((self.kind.scope == Scope::Mesh).then_some(&self.mesh));
        document["labels"] = non_empty(self.own_labels());
        without_nulls(document)
    }

    /// A policy of a zone keeps its origin, so that a global control plane refuses it instead of applying it to all zones.
    fn own_labels(&self) -> Labels {
        let is_of_zone =
            self.kind.form == Form::Spec && self.labels.get(ORIGIN).is_some_and(|origin| origin == ORIGIN_ZONE);
        let is_kept =
            |key: &str| is_of_zone && [ORIGIN, ZONE].contains(&key) || !COMPUTED.contains(&key) && key != PROXY_TYPE;
        self.labels.clone().into_iter().filter(|(key, _)| is_kept(key)).collect()
    }
}

/// The document of a Kubernetes Secret or a ContainerPatch, whose fields have not changed.
pub(crate) fn unchanged_object(old: &OldResource) -> Result<Value> {
    let metadata = build_metadata(old, &old.name, old.labels.clone());
    if old.kind == crd::CONTAINER_PATCH {
        let object = crd::build_object(&old.kind, &metadata, &old.spec);
        model::input::unknown_object_fields(&old.kind, &object).into_result().map_err(|why| violation("", why))?;
        return Ok(without_nulls(object));
    }
    let kind = if old.mesh.is_empty() { "system.kuma.io/global-secret" } else { "system.kuma.io/secret" };
    let mut object = json!({"apiVersion": "v1", "kind": "Secret", "type": kind, "metadata": metadata});
    for (name, value) in old.spec.as_object().into_iter().flatten() {
        object[name] = value.clone();
    }
    Ok(without_nulls(object))
}

fn build_metadata(old: &OldResource, name: &str, labels: Labels) -> Value {
    let mut annotations = old.annotations.clone();
    annotations
        .retain(|key, _| key != labels::DISPLAY_NAME && key != "kubectl.kubernetes.io/last-applied-configuration");
    json!({"name": name, "namespace": old.namespace, "labels": non_empty(labels), "annotations": non_empty(annotations)})
}

fn non_empty(labels: Labels) -> Value {
    if labels.is_empty() { Value::Null } else { json!(labels) }
}
