//! The write that brings a version back. The client previews and sends it like any other, so it passes the same checks.

use model::kinds::mesh_trust::rollout::{ROTATION, SKIP_UNTIL};
use model::{Key, Meta, Resource, Spec, Timestamp, crd, document};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use store::State;

use super::version::{KeptVersion, Omission};
use crate::control_plane::NamedResource;
use crate::settings::ApiState;

/// The way back to a version. It has one of its fields.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(super) struct Rollback {
    /// Why there is none, and what to do instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    refused: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    write: Option<RollbackWrite>,
}

/// A write for `POST /preview`, and then for `PUT` or `DELETE`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct RollbackWrite {
    verb: RollbackVerb,
    #[serde(flatten)]
    resource: NamedResource,
    /// What to apply: the body of `PUT`, or with `kubectl` an object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    document: Option<Value>,
    /// Whether the resource does not exist now.
    create: bool,
    /// The value of `If-Match`, with which the write fails if the resource changes meanwhile.
    if_match: u64,
    /// Set if the write has to go through Kubernetes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kubectl: Option<KubectlWrite>,
}

/// The list of `POST /preview` that takes the write.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
enum RollbackVerb {
    Apply,
    Delete,
}

/// A write with kubectl.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct KubectlWrite {
    /// The command line.
    command: String,
    /// The YAML for its standard input. Fields that have to be removed are `null`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    manifest: Option<String>,
}

impl Rollback {
    pub(super) fn refused(why: impl ToString) -> Self {
        Self { refused: Some(why.to_string()), write: None }
    }

    /// The way to a version of a resource, or with `None` to its absence.
    pub(super) fn to(api: &ApiState, state: &State, key: &Key, version: Option<&KeptVersion>) -> Self {
        let stored = state.get(key);
        if let Some(omission) = version.and_then(|version| version.omission) {
            return Self::refused(format_args!("{omission}: apply that version from your own copy"));
        }
        if version.is_none() && stored.is_none() {
            return Self::refused("the resource is already deleted");
        }
        // It may also be a list of revoked tokens, which would all become valid again.
        if key.kind.admin_only {
            return Self::refused(format_args!(
                "{}, so a deletion would be final: delete it yourself",
                Omission::Secret
            ));
        }
        let version = version.cloned().map(without_rotation);
        let mut write = RollbackWrite {
            verb: if version.is_some() { RollbackVerb::Apply } else { RollbackVerb::Delete },
            resource: key.into(),
            document: version.as_ref().map(|version| version.document(key)),
            create: stored.is_none(),
            if_match: stored.map_or(0, |stored| stored.meta.version),
            kubectl: None,
        };
        if api.store.namespace_of_copies().is_some() && api.settings.read_only {
            let place = ObjectPlace::of(key);
            write.document = version.map(|version| place.object(version));
            let current = stored.map(|stored| {
                let spec = serde_json::from_str(stored.spec.json()).unwrap_or_default();
                place.object(without_rotation(KeptVersion { spec, ..KeptVersion::of(stored) }))
            });
            write.kubectl = Some(place.kubectl(write.document.clone(), &current.unwrap_or_default()));
        }
        Self { refused: None, write: Some(write) }
    }
}

/// These labels of a Mesh request a rotation of its CA, which cannot be taken back.
fn without_rotation(mut version: KeptVersion) -> KeptVersion {
    version.labels.retain(|label, _| ![ROTATION, SKIP_UNTIL].contains(&label.as_str()));
    version
}

/// Where Kubernetes has a resource.
struct ObjectPlace<'a> {
    /// With the name of the object.
    key: Key,
    /// `None` for cluster-scoped kinds.
    namespace: Option<&'a str>,
}

impl<'a> ObjectPlace<'a> {
    fn of(key: &'a Key) -> Self {
        let (name, namespace) = match key.name.rsplit_once('.') {
            Some((name, namespace)) if crd::is_namespaced(key.kind) => (name, Some(namespace)),
            _ => (&*key.name, None),
        };
        Self { key: Key::new(key.kind, &key.mesh, name), namespace }
    }

    fn object(&self, version: KeptVersion) -> Value {
        let meta = Meta { labels: version.labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
        let resource =
            Resource { key: self.key.clone(), meta, spec: Spec::unreadable(&version.spec.to_string()), status: None };
        let mut object = document::render_kubernetes(&resource, self.namespace.unwrap_or_default());
        object.as_object_mut().and_then(|fields| fields.remove("status"));
        object["metadata"].as_object_mut().and_then(|fields| fields.remove("creationTimestamp"));
        object
    }

    fn kubectl(&self, wanted: Option<Value>, current: &Value) -> KubectlWrite {
        let Some(mut wanted) = wanted else {
            let Key { kind, name, .. } = &self.key;
            let kind = format!("{}.{}", kind.name.to_lowercase(), crd::GROUP);
            let namespace = self.namespace.map(|namespace| format!(" -n {namespace}")).unwrap_or_default();
            return KubectlWrite { command: format!("kubectl delete {kind} {name}{namespace}"), manifest: None };
        };
        // The object has more labels and annotations than the resource, so they are removed one by one.
        for field in ["labels", "annotations"] {
            if wanted["metadata"].get(field).is_none() && current["metadata"].get(field).is_some() {
                wanted["metadata"][field] = serde_json::json!({});
            }
        }
        mark_removed(&mut wanted, current);
        KubectlWrite { command: "kubectl apply -f -".to_owned(), manifest: Some(model::yaml::to_string(&wanted)) }
    }
}

/// `kubectl apply` keeps a field that another tool has added, unless the manifest sets it to `null`. It replaces whole lists.
fn mark_removed(wanted: &mut Value, current: &Value) {
    if let (Value::Object(wanted), Value::Object(current)) = (wanted, current) {
        for (field, value) in current {
            mark_removed(wanted.entry(field).or_insert(Value::Null), value);
        }
    }
}
