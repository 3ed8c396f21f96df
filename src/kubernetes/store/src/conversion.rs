//! Converts between objects and resources as the store does, without the API server.

use model::{Key, Resource, registry};
use serde::Deserialize;
use serde_json::Value;

use crate::document::new_object;
use crate::location::{Locations, ObjectId, is_builtin};
use crate::object::StoredObject;

/// Why an object is not a valid resource, or a resource has no object.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ObjectConversionError(String);

fn failed(why: impl ToString) -> ObjectConversionError {
    ObjectConversionError(why.to_string())
}

/// The conversions of one control plane.
#[derive(Clone, Debug)]
pub struct ObjectConversion(Locations);

impl ObjectConversion {
    /// For the control plane in this namespace.
    pub fn new(system_namespace: &str) -> Self {
        Self(Locations { system_namespace: system_namespace.into() })
    }

    /// The key of an object; `None` if the store does not keep such objects.
    ///
    /// # Errors
    /// If its metadata is malformed, or lacks the namespace.
    pub fn key(&self, object: &Value) -> Result<Option<Key>, ObjectConversionError> {
        let kinds = match (object["apiVersion"].as_str(), object["kind"].as_str().unwrap_or_default()) {
            (Some("v1"), "Secret") => vec![registry::SECRET, registry::GLOBAL_SECRET],
            (Some(model::crd::API_VERSION), name) if name != model::crd::CONTAINER_PATCH => {
                let unknown = || failed(format!("kind: unknown kind {name:?}{}", model::input::kind_hint(name)));
                vec![registry::by_name(name).filter(|kind| !is_builtin(*kind)).ok_or_else(unknown)?]
            }
            _ => return Ok(None),
        };
        let stored = StoredObject::deserialize(object).map_err(failed)?;
        let Some(kind) = kinds.into_iter().find(|kind| stored.is_resource(*kind)) else { return Ok(None) };
        let name = &stored.metadata.name;
        let namespace = &stored.metadata.namespace;
        if is_builtin(kind) && **namespace != *self.0.system_namespace {
            return Err(failed(format!("metadata.namespace: must be {}", self.0.system_namespace)));
        }
        if namespace.is_empty() && model::crd::is_namespaced(kind) {
            return Err(failed("metadata.namespace: must be set, in the manifest or with kumactl diff --namespace"));
        }
        Ok(Some(Key::new(kind, &stored.mesh(kind), &self.0.id(kind, name, namespace).name)))
    }

    /// The namespace and the name of the object for a key. The namespace is empty for cluster-scoped kinds.
    ///
    /// # Errors
    /// If no object can have that name.
    pub fn location(&self, key: &Key) -> Result<(String, String), ObjectConversionError> {
        self.0.split(&ObjectId::from_key(key)).map(|(namespace, name)| (namespace.into(), name.into())).map_err(failed)
    }

    /// The resource for an object with this key.
    ///
    /// # Errors
    /// If the store would ignore the object.
    pub fn resource(&self, key: &Key, object: &Value) -> Result<Resource, ObjectConversionError> {
        StoredObject::deserialize(object)
            .map_err(failed)?
            .into_resource(&ObjectId::from_key(key), &self.0)
            .map_err(failed)
    }

    /// The object for a resource, without its owners.
    ///
    /// # Errors
    /// If no object can have its name.
    pub fn object(&self, resource: &Resource) -> Result<Value, ObjectConversionError> {
        Ok(new_object(resource, &self.location(&resource.key)?.1, None))
    }
}
