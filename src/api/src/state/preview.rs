//! What a preview needs from the parts of the control plane that process a real write.

use std::sync::Arc;

use model::{Key, Resource};
use serde_json::Value;
use store::State;
use zones::global::GlobalSettings;

/// The settings of those parts. Each is `None` if this control plane does not have the part.
#[derive(Clone, Default)]
pub struct PreviewSettings {
    /// What zones are sent.
    pub global: Option<Arc<GlobalSettings>>,
    /// The admission webhooks of Kubernetes.
    pub objects: Option<Arc<dyn ObjectAdmission>>,
}

/// Why an object would be refused, for the user.
pub type ObjectRefusal = Box<dyn std::error::Error>;

/// Decides about Kubernetes objects as the webhooks do, with a state in place of the cluster.
pub trait ObjectAdmission: Send + Sync + 'static {
    /// The key of the resource for an object; `None` if it is not a Kuma resource.
    ///
    /// # Errors
    /// If its metadata is invalid.
    fn key(&self, object: &Value) -> Result<Option<Key>, ObjectRefusal>;

    /// The resource as it would be stored, and warnings.
    ///
    /// # Errors
    /// If the write would be refused.
    fn put(&self, state: &State, key: &Key, object: Value) -> Result<(Resource, Vec<String>), ObjectRefusal>;

    /// Checks the deletion of a stored resource.
    ///
    /// # Errors
    /// If it would be refused.
    fn delete(&self, state: &State, key: &Key) -> Result<(), ObjectRefusal>;
}
