//! Finds the resource that caused a NACK. It runs outside the actors. Proxies share no results: one can make up a rejection, and
//! choose what is blamed for it by its Dataplane and its timing.

use std::collections::BTreeSet;
use std::sync::Arc;

use limits::Budget;
use model::Key;
use tokio::time::Instant;
use xds::nack_cause::{RejectedName, causes, causes_of_address, former_causes, older_cause};
use xds::session::Rejection;
use xds::{MeshView, ProxyInputs};

use crate::context::SharedContext;

/// A NACK to diagnose.
pub(super) struct NackDiagnosis {
    pub(super) rejection: Rejection,
    /// Stored resources whose change may have caused it; `None` when unknown.
    pub(super) changed: Option<Vec<Key>>,
    /// The policies that the proxy ran without before.
    pub(super) former: BTreeSet<Key>,
    /// The view from which the rejected resource was generated.
    pub(super) view: Arc<MeshView>,
    pub(super) inputs: ProxyInputs,
}

impl NackDiagnosis {
    /// The causes; empty when none is found. The search is charged to `budget`.
    pub(super) async fn run(self, shared: &SharedContext, budget: Budget) -> Arc<[Key]> {
        let Ok(permit) = Arc::clone(&shared.nack_diagnoses).acquire_owned().await else { return Arc::default() };
        // The search goes on if the proxy disconnects, so it keeps the permit and pays by itself.
        let search = move || {
            let started = Instant::now();
            let found = self.search();
            budget.charge_work(started);
            drop(permit);
            found
        };
        tokio::task::spawn_blocking(search).await.unwrap_or_default().into()
    }

    fn search(self) -> Vec<Key> {
        if self.rejection.is_about_address() {
            return causes_of_address(&self.view, &self.inputs, &self.rejection.name);
        }
        let refused = RejectedName { ty: self.rejection.ty, name: &self.rejection.name };
        let again = former_causes(&self.view, &self.inputs, refused, &self.former);
        if !again.is_empty() {
            return again;
        }
        let mut found = causes(&self.view, &self.inputs, refused, self.changed.as_deref());
        found.extend(older_cause(&self.view, &self.inputs, refused, &found, &self.former));
        found
    }
}
