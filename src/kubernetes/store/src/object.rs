//! Objects of Kubernetes, read as resources.

use std::collections::BTreeMap;

use kubernetes_client::Watched;
use model::crd::{GROUP, KEPT_AS_ANNOTATIONS, REGISTRATION, concerns_zone};
use model::kinds::mesh_rollout::MeshRollout;
use model::labels::Namespace;
use model::registry::{
    CONFIG, DATAPLANE, DATAPLANE_INSIGHT, GLOBAL_SECRET, MESH_ROLLOUT, MESH_SERVICE, MESH_SUSPENSION, SECRET,
};
use model::{DecodeError, Form, Key, Kind, Labels, Meta, Resource, Scope, Timestamp, labels, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::location::{GLOBAL_SECRET_TYPE, Locations, ObjectId, SECRET_TYPE, is_builtin};
use crate::policy_status;

/// An object as the API server gives it: what resources are made of.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct StoredObject {
    pub(crate) metadata: StoredMetadata,
    /// The mesh of kinds that are older than labels.
    mesh: Option<String>,
    spec: Value,
    pub(crate) status: Value,
    /// Of Secrets and ConfigMaps.
    data: BTreeMap<String, String>,
    /// Of Secrets.
    #[serde(rename = "type")]
    secret_type: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StoredMetadata {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) uid: String,
    pub(crate) resource_version: String,
    pub(crate) generation: i64,
    creation_timestamp: Option<Timestamp>,
    deletion_timestamp: Option<String>,
    labels: Labels,
    /// `None` when there is not even an empty map, which patches have to know.
    pub(crate) annotations: Option<Labels>,
    owner_references: Vec<StoredOwner>,
    managed_fields: Vec<FieldManager>,
}

/// Whose deletion deletes an object.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StoredOwner {
    api_version: String,
    kind: String,
    name: String,
}

/// Who wrote some of its fields.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct FieldManager {
    /// Users can write it, also with years that no [`Timestamp`] has.
    time: Option<String>,
    /// Set if it wrote only the status.
    subresource: Option<String>,
    /// `Apply` for server-side apply.
    operation: String,
}

/// Why an object is no resource.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ObjectError {
    #[error(transparent)]
    Invalid(#[from] DecodeError),
    #[error("it must be in the namespace of the control plane")]
    Misplaced,
}

impl Watched for StoredObject {
    fn resource_version(&self) -> &str {
        &self.metadata.resource_version
    }
}

impl StoredObject {
    /// Whether it is a resource of this kind. The system namespace has Secrets and ConfigMaps of others.
    pub(crate) fn is_resource(&self, kind: Kind) -> bool {
        match kind {
            kind if kind == CONFIG => self.data.len() == 1 && self.data.contains_key("config"),
            kind if kind == SECRET => self.secret_type == SECRET_TYPE,
            kind if kind == GLOBAL_SECRET => self.secret_type == GLOBAL_SECRET_TYPE,
            // A finalizer must not keep addresses that Kubernetes gives to others, or a suspension that has ended.
            kind if [DATAPLANE, MESH_SERVICE, MESH_SUSPENSION].contains(&kind) => {
                self.metadata.deletion_timestamp.is_none()
            }
            _ => true,
        }
    }

    /// Whether a tool maintains it with server-side apply.
    pub(crate) fn is_applied(&self) -> bool {
        self.metadata.managed_fields.iter().any(|manager| manager.operation == "Apply")
    }

    /// The resource that it is. Its owner is set by those who know all objects.
    ///
    /// It may have been written while the webhooks were not installed. So its namespace decides about its rights, and not its labels.
    pub(crate) fn into_resource(self, id: &ObjectId, locations: &Locations) -> Result<Resource, ObjectError> {
        let namespace = self.metadata.namespace.clone();
        let mut resource = self.decode(id.kind, id)?;
        if namespace.is_empty() || *namespace == *locations.system_namespace {
            return Ok(resource);
        }
        if id.kind.system_namespace_only || concerns_zone(id.kind, &resource.spec) {
            return Err(ObjectError::Misplaced);
        }
        if let Some(rollout) = resource.spec.get::<MeshRollout>() {
            rollout.check_namespace(&namespace).into_result().map_err(DecodeError::Invalid)?;
            // The controller then starts the rollout again.
            resource.status.take_if(|status| !status.get().is_some_and(|it| rollout.permits_status(it, &namespace)));
            resource.meta.labels.retain(|key, _| key != labels::MANAGED_BY);
        }
        if labels::is_universal(&resource.meta.labels) {
            resource.meta.labels.insert(labels::ENV.to_owned(), "kubernetes".to_owned());
        }
        if id.kind.is_policy {
            let role = labels::role(&resource.spec, Some(Namespace { name: &namespace, is_system: false }));
            resource.meta.labels.insert(labels::POLICY_ROLE.to_owned(), role.unwrap_or("consumer").to_owned());
        }
        if id.kind.is_policy || resource.meta.labels.contains_key(labels::NAMESPACE) {
            resource.meta.labels.insert(labels::NAMESPACE.to_owned(), namespace);
        }
        Ok(resource)
    }

    fn decode(self, kind: Kind, id: &ObjectId) -> Result<Resource, DecodeError> {
        let mesh = self.mesh(kind);
        let Self { metadata, spec, status, mut data, .. } = self;
        let mut labels = metadata.labels;
        let annotations = metadata.annotations.unwrap_or_default();
        let registration = annotations.get(REGISTRATION).filter(|_| kind == DATAPLANE);
        let registration = registration.map(|json| (kind.codec.restore_status)(json)).transpose()?;
        labels.extend(annotations.into_iter().filter(|(key, _)| KEPT_AS_ANNOTATIONS.contains(&key.as_str())));
        let display_name = if model::crd::has_namespace(&id.name) { &metadata.name } else { &*id.name };
        labels.insert_if_absent(labels::DISPLAY_NAME, display_name);
        let (spec, status) = if kind == CONFIG {
            (json!({"config": data.remove("config")}), Value::Null)
        } else if is_builtin(kind) {
            (json!({"data": data.remove("value")}), Value::Null)
        } else if kind == DATAPLANE_INSIGHT {
            (status, Value::Null)
        } else if kind.is_policy {
            (spec, policy_status::extract_resource_status(status))
        } else if kind == MESH_ROLLOUT {
            (spec, policy_status::extract_rollout_status(status))
        } else {
            (spec, status)
        };
        let mut spec = if spec.is_null() { json!({}) } else { spec };
        (kind.codec.default)(&mut spec);
        let status =
            if kind.has_status && !status.is_null() { Some((kind.codec.decode_status)(status)?) } else { registration };
        let creation_time = metadata.creation_timestamp.unwrap_or_default();
        let writers = metadata.managed_fields.iter().filter(|manager| manager.subresource.is_none());
        let last_write = writers.filter_map(|manager| manager.time.as_ref()?.parse::<Timestamp>().ok()).max();
        Ok(Resource {
            key: Key::new(kind, &mesh, &id.name),
            meta: Meta {
                labels,
                creation_time,
                modification_time: last_write.unwrap_or(creation_time).max(creation_time),
                version: 0,
                owner: None,
            },
            spec: (kind.codec.decode)(spec)?,
            status,
        })
    }

    pub(crate) fn mesh(&self, kind: Kind) -> String {
        let labelled = || self.metadata.labels.get(labels::MESH).cloned().unwrap_or_else(|| "default".to_owned());
        match (kind.scope, kind.form) {
            (Scope::Global, _) => String::new(),
            (Scope::Mesh, Form::Proto) if kind != SECRET => self.mesh.clone().unwrap_or_default(),
            (Scope::Mesh, _) => labelled(),
        }
    }

    /// The resource whose deletion deletes this one. `None` also when there are several, since it stays until all are
    /// gone, and when the owner is no resource of Kuma. A Secret may be a GlobalSecret as well.
    pub(crate) fn owner(&self, locations: &Locations) -> Option<ObjectId> {
        let [owner] = &self.metadata.owner_references[..] else { return None };
        let kind = match (owner.api_version.as_str(), owner.kind.as_str()) {
            ("v1", "ConfigMap") => CONFIG,
            ("v1", "Secret") => SECRET,
            (version, kind) if version.split('/').next() == Some(GROUP) => registry::by_name(kind)?,
            _ => return None,
        };
        // In another namespace, these names mean objects of that namespace.
        let namespace = &self.metadata.namespace;
        let is_elsewhere = is_builtin(kind) && !namespace.is_empty() && **namespace != *locations.system_namespace;
        (!is_elsewhere).then(|| locations.id(kind, &owner.name, namespace))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_that_no_webhook_has_seen_has_only_the_rights_of_its_namespace() {
        let locations = Locations { system_namespace: "kuma-system".into() };
        let read = |kind: Kind, namespace: &str, labels: &Value, spec: Value| {
            let object = json!({"metadata": {"name": "a", "namespace": namespace, "labels": labels}, "spec": spec});
            let object: StoredObject = serde_json::from_value(object).unwrap();
            object.into_resource(&locations.id(kind, "a", namespace), &locations)
        };
        for given in [json!({}), json!({labels::POLICY_ROLE: "system", labels::NAMESPACE: "shop"})] {
            let patch = read(registry::MESH_PROXY_PATCH, "evil", &given, json!({"default": {}})).unwrap();
            assert_eq!(
                [labels::POLICY_ROLE, labels::NAMESPACE].map(|key| patch.label(key)),
                ["workload-owner", "evil"].map(Some)
            );
        }
        let claimed = read(DATAPLANE, "evil", &json!({labels::ENV: "universal"}), json!({})).unwrap();
        assert!(!labels::is_universal(&claimed.meta.labels));
        let egress = json!({"networking": {"address": "10.0.0.1", "listeners": [{"type": "ZoneEgress", "port": 1}]}});
        for (kind, spec) in
            [(registry::MESH_TRUST, json!({})), (registry::MESH_ZONE_ADDRESS, json!({})), (DATAPLANE, egress)]
        {
            assert!(matches!(read(kind, "evil", &json!({}), spec.clone()), Err(ObjectError::Misplaced)), "{kind}");
            read(kind, "kuma-system", &json!({}), spec).unwrap();
        }
    }

    #[test]
    fn a_secret_of_the_control_plane_owns_nothing_in_other_namespaces() {
        let locations = Locations { system_namespace: "kuma-system".into() };
        for (namespace, is_owned) in [("kuma-system", true), ("", true), ("shop", false)] {
            let owners = json!([{"apiVersion": "v1", "kind": "Secret", "name": "key"}]);
            let object = json!({"metadata": {"namespace": namespace, "ownerReferences": owners}});
            let object: StoredObject = serde_json::from_value(object).unwrap();
            assert_eq!(object.owner(&locations).is_some(), is_owned, "{namespace}");
        }
    }
}
