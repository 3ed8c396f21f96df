//! One version of a resource, as the history keeps it: what its author wrote, without secrets.

use api_types::NamedResource;
use controllers::mesh_defaults::is_user_content;
use model::defaults::is_default_policy;
use model::envoy::quotes::REDACTED;
use model::kinds::mesh_trust::rollout::is_rollout_label;
use model::kinds::references::{has_private_key, redact_inline_keys};
use model::{Form, Key, Labels, Resource, labels};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Two versions must fit into a ConfigMap. Of a larger spec, only the fact of the change is recorded.
const SPEC_BYTES_MAX: usize = 256 << 10;
/// The contents of a deleted mesh must fit into a ConfigMap too.
pub(crate) const CONTENTS_BYTES_MAX: usize = 768 << 10;

/// The labels and the spec of a resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeptVersion {
    /// Without those that the control plane sets.
    pub(crate) labels: Labels,
    /// `null` if nothing of it is kept.
    pub(crate) spec: Value,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) omission: Option<Omission>,
    /// Only for a deleted Mesh.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) contents: Option<KeptContents>,
}

/// The default policies and the resources of users that were deleted with a Mesh.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KeptContents {
    pub(crate) resources: Vec<(NamedResource, KeptVersion)>,
    /// How many more did not fit into the record.
    pub(crate) left_out: usize,
}

impl KeptContents {
    /// Keeps those of the deleted resources that the control plane would not create again as they were.
    pub(crate) fn new<'a>(deleted: impl Iterator<Item = &'a Resource>) -> Self {
        let mut wanted = Vec::from_iter(deleted.filter(|it| is_user_content(it) || is_default_policy(it)));
        // If the record is full, it should at least have what denies calls.
        wanted.sort_by_key(|it| !it.key.kind.may_deny);
        let mut contents = Self::default();
        let mut bytes = 0;
        for resource in wanted {
            let kept = (NamedResource::from(&resource.key), KeptVersion::new(resource));
            bytes += serde_json::to_string(&kept).map_or(0, |text| text.len());
            if bytes <= CONTENTS_BYTES_MAX {
                contents.resources.push(kept);
            } else {
                contents.left_out += 1;
            }
        }
        contents
    }
}

/// Why a version is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Omission {
    #[error("the history never keeps the values of secrets")]
    Secret,
    #[error("the history never keeps the private keys in a resource")]
    PrivateKey,
    #[error("the history keeps no spec of more than {} KiB", SPEC_BYTES_MAX >> 10)]
    TooLarge,
}

impl KeptVersion {
    pub(crate) fn new(resource: &Resource) -> Self {
        let labels = own_labels(resource).map(|(key, value)| (key.clone(), value.clone())).collect();
        let (spec, omission) = if resource.key.kind.admin_only {
            (Value::Null, Some(Omission::Secret))
        } else if resource.spec.json().len() > SPEC_BYTES_MAX {
            (Value::Null, Some(Omission::TooLarge))
        } else {
            let redacted = redact_inline_keys(resource);
            let has_key = redacted.is_some() || has_private_key(resource.spec.json());
            let mut spec = redacted.or_else(|| serde_json::from_str(resource.spec.json()).ok()).unwrap_or_default();
            redact_pem_keys(&mut spec);
            (spec, has_key.then_some(Omission::PrivateKey))
        };
        Self { labels, spec, omission, contents: None }
    }

    /// The body for `PUT`.
    pub(crate) fn document(&self, key: &Key) -> Value {
        let mut document = match key.kind.form {
            _ if !self.spec.is_object() => json!({}),
            Form::Proto => self.spec.clone(),
            Form::Spec => json!({"spec": self.spec}),
        };
        (document["type"], document["name"]) = (key.kind.name.into(), (&*key.name).into());
        if !key.mesh.is_empty() {
            document["mesh"] = (&*key.mesh).into();
        }
        if !self.labels.is_empty() {
            document["labels"] = json!(self.labels);
        }
        document
    }
}

/// The body for a `PUT` of the resource as it is. Nothing is omitted.
///
/// # Errors
/// If the stored spec is not JSON.
pub fn render_manifest(resource: &Resource) -> Result<Value, serde_json::Error> {
    let labels = own_labels(resource).filter(|(key, _)| !is_rollout_label(key));
    let labels = labels.map(|(key, value)| (key.clone(), value.clone())).collect();
    let spec = serde_json::from_str(resource.spec.json())?;
    Ok(KeptVersion { labels, spec, omission: None, contents: None }.document(&resource.key))
}

/// Whether two versions are equal in all that users write.
pub(crate) fn is_same(a: &Resource, b: &Resource) -> bool {
    a.spec == b.spec && own_labels(a).eq(own_labels(b))
}

fn own_labels(resource: &Resource) -> impl Iterator<Item = (&String, &String)> {
    let is_own = |key: &str| !labels::COMPUTED.contains(&key) && !labels::is_set_by_controller(key);
    resource.meta.labels.iter().filter(move |(key, _)| is_own(key))
}

/// A key can also be in a field that is not meant for one, such as a patch for Envoy.
fn redact_pem_keys(value: &mut Value) {
    match value {
        Value::String(text) if has_private_key(text) => *value = REDACTED.into(),
        Value::Object(fields) => fields.values_mut().for_each(redact_pem_keys),
        Value::Array(items) => items.iter_mut().for_each(redact_pem_keys),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
