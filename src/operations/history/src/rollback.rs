//! The write that brings a version back. The client previews and sends it like any other, so it passes the same checks.

use api_types::{KubectlWrite, Rollback, RollbackVerb, RollbackWrite};
use model::defaults::is_default_policy;
use model::kinds::mesh_trust::rollout::is_rollout_label;
use model::{Key, Meta, Resource, Spec, Timestamp, crd, document};
use serde_json::Value;
use store::State;

use crate::version::{CONTENTS_BYTES_MAX, KeptContents, KeptVersion, Omission};

/// How users write resources at this control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RollbackTool {
    RestApi,
    Kubectl,
}

/// The write that restores a version of a resource. With `None` it deletes the resource.
pub(crate) fn plan(state: &State, key: &Key, version: Option<&KeptVersion>, tool: RollbackTool) -> Rollback {
    let stored = state.get(key);
    if let Some(omission) = version.and_then(|version| version.omission) {
        return Rollback::refuse(format_args!("{omission}: apply that version from your own copy"));
    }
    if version.is_none() && stored.is_none() {
        return Rollback::refuse("the resource is already deleted");
    }
    // It may also be a list of revoked tokens, which would all become valid again.
    if key.kind.admin_only {
        return Rollback::refuse(format_args!(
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
        contents: None,
        not_restored: Vec::new(),
    };
    if tool == RollbackTool::Kubectl {
        let location = ObjectLocation::new(key);
        write.document = version.map(|version| location.object(version));
        let current = stored.map(|stored| {
            let spec = serde_json::from_str(stored.spec.json()).unwrap_or_default();
            location.object(without_rotation(KeptVersion { spec, ..KeptVersion::new(stored) }))
        });
        write.kubectl = Some(location.kubectl(write.document.clone(), &current.unwrap_or_default()));
    }
    Rollback { refused: None, write: Some(write) }
}

/// Adds what was deleted with a Mesh to the write that restores the Mesh. If the mesh exists again, what users have written there
/// since stays.
pub(crate) fn add_contents(state: &State, write: &mut RollbackWrite, contents: Option<&KeptContents>) {
    let Some(KeptContents { resources, left_out }) = contents.filter(|_| write.kubectl.is_none()) else {
        let remedy = "apply them from your own files, or restore a backup";
        return write.not_restored.push(format!("the policies and other resources of the mesh: {remedy}"));
    };
    let mut documents = Vec::new();
    let mut secrets = 0;
    for (resource, version) in resources {
        let Some(key) = resource.key() else { continue };
        let name = format!("{} {}", key.kind, key.name);
        match version.omission {
            _ if state.get(&key).is_some_and(|stored| !is_default_policy(stored)) => {
                write.not_restored.push(format!("{name}: it exists again, and stays as it is"));
            }
            // Whoever may read a mesh need not be allowed to know the names of its Secrets.
            Some(Omission::Secret) => secrets += 1,
            Some(omission) => write.not_restored.push(format!("{name}: {omission}, so apply your own copy")),
            None => documents.push(without_rotation(version.clone()).document(&key)),
        }
    }
    if secrets > 0 {
        write.not_restored.push(format!("Secrets ({secrets}): {}, so apply your own copies", Omission::Secret));
    }
    if *left_out > 0 {
        let limit = CONTENTS_BYTES_MAX >> 10;
        write.not_restored.push(format!(
            "further resources ({left_out}): the history keeps {limit} KiB of a mesh, so apply your own files, or restore a backup"
        ));
    }
    write.not_restored.push("the signing key and the generated CAs: proxies need new dataplane tokens".to_owned());
    write.contents = Some(documents);
}

/// The history shows the labels of a CA rotation, but only the control plane writes them.
fn without_rotation(mut version: KeptVersion) -> KeptVersion {
    version.labels.retain(|label, _| !is_rollout_label(label));
    version
}

/// Where Kubernetes has a resource.
struct ObjectLocation<'a> {
    /// With the name of the object.
    key: Key,
    /// `None` for cluster-scoped kinds.
    namespace: Option<&'a str>,
}

impl<'a> ObjectLocation<'a> {
    fn new(key: &'a Key) -> Self {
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
