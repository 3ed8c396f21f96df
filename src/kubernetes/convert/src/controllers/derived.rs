//! Resources that stand for other objects, and are kept by the control plane.

use model::crd::KEPT_AS_ANNOTATIONS;
use model::labels;
use model::{Form, Kind, Labels};
use serde_json::{Map, Value, json};

use crate::objects::{ObjectMeta, OwnerReference};

/// What should exist for an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Derived {
    /// Keep the stored resources.
    Unchanged,
    /// These, and no others that the object owns.
    Exactly(Vec<DerivedObject>),
}

impl Derived {
    /// Nothing should exist.
    pub const NONE: Self = Self::Exactly(Vec::new());
}

/// A resource as it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DerivedObject {
    pub kind: Kind,
    /// Its name in its namespace.
    pub name: String,
    pub namespace: String,
    pub mesh: String,
    /// Its labels, all of them.
    pub labels: Labels,
    /// Whose deletion deletes it.
    pub owner: Option<OwnerReference>,
    pub spec: Value,
    /// What of its status follows from the object; others keep the rest.
    pub status: Option<Value>,
}

impl DerivedObject {
    /// The object of Kubernetes.
    pub fn document(&self) -> Value {
        let (annotations, labels): (Map<_, _>, Map<_, _>) = self
            .labels
            .iter()
            .map(|(key, value)| (key.clone(), Value::from(value.as_str())))
            .partition(|(key, _)| KEPT_AS_ANNOTATIONS.contains(&key.as_str()));
        let mut metadata = json!({"name": self.name, "namespace": self.namespace, "labels": labels});
        if !annotations.is_empty() {
            metadata["annotations"] = annotations.into();
        }
        if let Some(owner) = &self.owner {
            metadata["ownerReferences"] = json!([owner]);
        }
        let mut object = json!({
            "apiVersion": model::crd::API_VERSION,
            "kind": self.kind.name,
            "metadata": metadata,
            "spec": self.spec,
        });
        if self.kind.form == Form::Proto {
            object["mesh"] = self.mesh.as_str().into();
        }
        if let Some(status) = &self.status {
            object["status"] = status.clone();
        }
        object
    }
}

/// The reference by which Kubernetes deletes what an object of its core owns.
pub(super) fn owner(kind: &str, object: &ObjectMeta) -> OwnerReference {
    OwnerReference {
        api_version: "v1".to_owned(),
        kind: kind.to_owned(),
        name: object.name.clone(),
        uid: object.uid.clone(),
        controller: None,
        block_owner_deletion: None,
    }
}

/// Labels by which certificates, services and policies find a resource. Whoever may create a Pod or a Service must not
/// choose them.
const COMPUTED: [&str; 13] = [
    crate::annotations::GATEWAY_BACKEND,
    labels::DISPLAY_NAME,
    labels::MESH,
    labels::ORIGIN,
    labels::ZONE,
    labels::ENV,
    labels::NAMESPACE,
    labels::SERVICE_ACCOUNT,
    labels::WORKLOAD,
    labels::MANAGED_BY,
    labels::IS_STATEFUL_SET_MEMBER,
    labels::KDS_SYNC,
    labels::POLICY_ROLE,
];

/// The labels of an object that its resources take over.
pub(super) fn without_computed(labels: &Labels) -> Labels {
    let own = labels.iter().filter(|(key, _)| !COMPUTED.contains(&key.as_str()));
    own.map(|(key, value)| (key.clone(), value.clone())).collect()
}

/// Labels of everything that controllers make of Services and Gateways.
pub(super) fn set_managed(labels: &mut Labels, mesh: &str) {
    for (key, value) in [(labels::MESH, mesh), (labels::MANAGED_BY, "k8s-controller"), (labels::ENV, "kubernetes")] {
        labels.insert(key.to_owned(), value.to_owned());
    }
}
