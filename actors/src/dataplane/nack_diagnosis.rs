//! Finds the resource that caused a NACK. It runs outside the actors, and once for all proxies that
//! reject the same resource with the same policies.

use std::sync::Arc;

use limits::Budget;
use model::Key;
use tokio::time::Instant;
use xds::nack_cause::{RejectedName, causes, causes_of_address, search_key};
use xds::session::Rejection;
use xds::{MeshView, ProxyInputs};

use crate::context::SharedContext;
use crate::mesh::publisher::MeshPublisher;

/// A NACK to diagnose.
pub(super) struct NackDiagnosis {
    pub(super) rejection: Rejection,
    /// Stored resources whose change may have caused it; `None` when unknown.
    pub(super) changed: Option<Vec<Key>>,
    /// The view from which the rejected resource was generated.
    pub(super) view: Arc<MeshView>,
    pub(super) inputs: ProxyInputs,
}

impl NackDiagnosis {
    /// The causes; empty when none is found. The search is charged to `budget`.
    pub(super) async fn run(self, shared: &SharedContext, publisher: &MeshPublisher, budget: Budget) -> Arc<[Key]> {
        let Ok(permit) = Arc::clone(&shared.nack_diagnoses).acquire_owned().await else { return Arc::default() };
        // Another proxy may have rejected the same listener for its content.
        let key =
            (!self.rejection.is_about_address()).then(|| search_key(&self.view, &self.inputs, self.changed.as_deref()));
        if let Some(found) =
            key.and_then(|key| publisher.causes(&self.rejection, key)).filter(|found| !found.is_empty())
        {
            return found;
        }
        let rejection = self.rejection.clone();
        // The search goes on if the proxy disconnects, so it keeps the permit and pays by itself.
        let search = move || {
            let started = Instant::now();
            let found = self.search();
            budget.charge_work(started);
            (found, permit)
        };
        let Ok((found, _permit)) = tokio::task::spawn_blocking(search).await else { return Arc::default() };
        let found = Arc::from(found);
        if let Some(key) = key {
            publisher.blame(&rejection, key, &found);
        }
        found
    }

    fn search(self) -> Vec<Key> {
        if self.rejection.is_about_address() {
            return causes_of_address(&self.view, &self.inputs, &self.rejection.name);
        }
        let refused = RejectedName { ty: self.rejection.ty, name: &self.rejection.name };
        causes(&self.view, &self.inputs, refused, self.changed.as_deref())
    }
}
