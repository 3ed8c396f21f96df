//! Objects that are Kuma's resources, while they are written.

use model::crd::KEPT_AS_ANNOTATIONS;
use model::{DecodeError, Form, Key, Kind, Labels, Meta, Resource, Scope, Spec, Timestamp, labels, registry};
use serde_json::{Value, json};

use super::review::{AdmissionRequest, Refusal, WriteOperation};
use crate::objects::{MetadataView, ObjectMeta, read};

/// A resource that somebody writes or deletes.
#[derive(Clone, Debug)]
pub(super) struct ResourceObject {
    pub(super) kind: Kind,
    pub(super) meta: ObjectMeta,
    /// Empty for kinds of global scope, and where it must be said and is not.
    pub(super) mesh: String,
    /// The labels that Kuma sees.
    pub(super) labels: Labels,
    pub(super) spec: Spec,
}

/// The labels of an object, including those that are stored as annotations.
pub(super) fn labels_of(meta: &ObjectMeta) -> Labels {
    let annotated = KEPT_AS_ANNOTATIONS.iter().filter_map(|key| meta.annotations.get_key_value(*key));
    meta.labels.iter().chain(annotated).map(|(key, value)| (key.clone(), value.clone())).collect()
}

/// The metadata before a request; empty for a new object.
pub(super) fn old_metadata(request: &AdmissionRequest) -> ObjectMeta {
    read::<MetadataView>(&request.old_object).map(|old| old.metadata).unwrap_or_default()
}

impl ResourceObject {
    /// Reads the object of a request; `None` when it is no resource of Kuma.
    pub(super) fn read(request: &AdmissionRequest) -> Result<Option<Self>, Refusal> {
        let Some(kind) = registry::by_name(&request.kind.kind).filter(|_| request.kind.group == "kuma.io") else {
            return Ok(None);
        };
        let object = request.subject();
        let meta = read::<MetadataView>(object).map_err(Refusal::bad_request)?.metadata;
        let mut labels = labels_of(&meta);
        labels.insert_if_absent(labels::DISPLAY_NAME, &meta.name);
        let mesh = match (kind.scope, kind.form) {
            (Scope::Global, _) => String::new(),
            (Scope::Mesh, Form::Proto) => object["mesh"].as_str().unwrap_or_default().to_owned(),
            (Scope::Mesh, Form::Spec) => labels.get(labels::MESH).cloned().unwrap_or_else(|| "default".to_owned()),
        };
        let field = if kind == registry::DATAPLANE_INSIGHT { "status" } else { "spec" };
        let mut raw = Some(object[field].clone()).filter(|raw| !raw.is_null()).unwrap_or_else(|| json!({}));
        (kind.codec.default)(&mut raw);
        let spec = (kind.codec.decode)(raw).map_err(|error| match error {
            DecodeError::Malformed(message) => Refusal::Failed { code: 400, message },
            DecodeError::Invalid(violations) => {
                Refusal::Invalid { name: meta.name.clone(), kind: kind.name.to_owned(), violations }
            }
        })?;
        Ok(Some(Self { kind, meta, mesh, labels, spec }))
    }

    /// The spec that the request replaces; `None` for a new object.
    pub(super) fn read_stored_spec(&self, request: &AdmissionRequest) -> Option<Spec> {
        let mut raw = request.old_object.get("spec")?.clone();
        (self.kind.codec.default)(&mut raw);
        (self.kind.codec.decode)(raw).ok()
    }

    /// Its name without its namespace, as others show it.
    pub(super) fn display_name(&self) -> &str {
        self.labels.get(labels::DISPLAY_NAME).unwrap_or(&self.meta.name)
    }

    /// The labels and annotations of the object for these labels.
    pub(super) fn split(&self, labels: Labels) -> (Value, Value) {
        let (annotated, labels): (Labels, Labels) =
            labels.into_iter().partition(|(key, _)| KEPT_AS_ANNOTATIONS.contains(&key.as_str()));
        let mut annotations = self.meta.annotations.clone();
        annotations.extend(annotated);
        // With `generateName` the name is chosen later. Readers then take it as the display name.
        annotations.retain(|key, value| key != labels::DISPLAY_NAME || !value.is_empty());
        (json!(labels), json!(annotations))
    }
}

/// The resource that a request creates or updates, as it will be stored.
pub fn written_resource(request: &AdmissionRequest) -> Option<Resource> {
    registry::by_name(&request.kind.kind).filter(|_| request.operation != WriteOperation::Delete)?;
    let ResourceObject { kind, meta, mesh, labels, spec } = ResourceObject::read(request).ok()??;
    let key = Key::new(kind, &mesh, &format!("{}.{}", meta.name, request.namespace));
    Some(Resource { key, meta: Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) }, spec, status: None })
}
