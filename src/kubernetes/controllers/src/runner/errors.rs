//! The Pods, Services and routes whose resources cannot be generated.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::registry::{DATAPLANE, MESH_HTTP_ROUTE, MESH_SERVICE, WORKLOAD};
use model::{Key, Unapplied, UnappliedReason};

use crate::work::Work;

/// The current errors of the controllers. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct GenerationErrors(Arc<Mutex<BTreeMap<Key, String>>>);

impl GenerationErrors {
    /// The resources that are missing or out of date. Their keys have no mesh, because that may be the error.
    pub fn unapplied(&self) -> Vec<Unapplied> {
        self.lock().iter().map(|(key, why)| Unapplied::new(key, UnappliedReason::NotGenerated, why)).collect()
    }

    /// Sets or clears the error of some work.
    pub(super) fn set(&self, work: &Work, error: Option<&str>) {
        let (kind, namespace, name) = match work {
            Work::Pod { namespace, name } => (DATAPLANE, namespace, name),
            Work::Service { namespace, name } => (MESH_SERVICE, namespace, name),
            Work::Workload { namespace, name } => (WORKLOAD, namespace, name),
            Work::Search { .. } | Work::Node { .. } => return,
        };
        self.set_key(Key::new(kind, "", &format!("{name}.{namespace}")), error);
    }

    /// The same for the route with this owner label.
    pub(crate) fn set_route(&self, owner: &str, error: Option<&str>) {
        self.set_key(Key::new(MESH_HTTP_ROUTE, "", owner), error);
    }

    pub(crate) fn clear_routes(&self) {
        self.lock().retain(|key, _| key.kind != MESH_HTTP_ROUTE);
    }

    fn set_key(&self, key: Key, error: Option<&str>) {
        match error {
            Some(error) => self.lock().insert(key, model::shortened(error.to_owned())),
            None => self.lock().remove(&key),
        };
    }

    pub(super) fn clear(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
