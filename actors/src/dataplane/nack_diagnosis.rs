//! Finds the resource that caused a NACK, and the policies to leave out. The search runs on a blocking thread, outside the
//! actors. Proxies do not share results: a proxy could fake a rejection, and steer the blame with its Dataplane and its
//! timing.

use std::sync::Arc;

use model::Key;
use server::limits::BlockingPool;
use xds::nack_cause::{RejectedName, causes, causes_of_address, former_causes, older_cause, select_affecting};
use xds::session::Rejection;
use xds::{ExcludedPolicies, MeshView, ProxyInputs};

/// The inputs of a search.
pub(super) struct NackDiagnosis {
    /// `None` if all causes are known, and only the policies to leave out are searched.
    pub(super) rejection: Option<Rejection>,
    /// The stored resources whose change may have caused the rejection; `None` if unknown.
    pub(super) changed: Option<Vec<Key>>,
    pub(super) exclusions: ExcludedPolicies,
    /// The view with all policies.
    pub(super) view: Arc<MeshView>,
    pub(super) inputs: ProxyInputs,
}

/// The result of a search.
pub(super) struct Diagnosed {
    /// The rejection and its causes, which are empty when none is found.
    pub(super) blamed: Option<(Rejection, Arc<[Key]>)>,
    pub(super) exclusions: ExcludedPolicies,
}

impl NackDiagnosis {
    /// Waits for a thread of the pool, and runs the search. `None` if the search panicked.
    pub(super) async fn run(self, pool: BlockingPool, owner: String) -> Option<Diagnosed> {
        pool.wait_and_run(&owner, move || self.search()).await.ok()
    }

    fn search(mut self) -> Diagnosed {
        let blamed = self.rejection.take().map(|rejection| {
            let causes = self.causes(&rejection).into();
            self.exclusions.refused(&rejection, &causes);
            (rejection, causes)
        });
        self.exclusions.search(&self.view, &self.inputs);
        Diagnosed { blamed, exclusions: self.exclusions }
    }

    fn causes(&self, rejection: &Rejection) -> Vec<Key> {
        let excluded = self.exclusions.excluded();
        let previous = self.exclusions.former();
        let view = if excluded.is_empty() { Arc::clone(&self.view) } else { self.view.without(excluded) };
        if rejection.is_about_address() {
            return causes_of_address(&view, &self.inputs, &rejection.name);
        }
        let refused = RejectedName::from_rejection(&view, &self.inputs, rejection);
        let patches = select_affecting(&view, &self.inputs, refused, self.exclusions.list_rejected_patches(&view));
        if !patches.is_empty() {
            return patches;
        }
        let again = former_causes(&view, &self.inputs, refused, previous);
        if !again.is_empty() {
            return again;
        }
        let changed: Vec<_> = self.changed.iter().flatten().filter(|key| !excluded.contains(key)).cloned().collect();
        // If all changed policies are excluded already, the cause is older: then all policies are searched.
        let mut found = causes(&view, &self.inputs, refused, (!changed.is_empty()).then_some(&changed));
        found.extend(older_cause(&view, &self.inputs, refused, &found, previous));
        found
    }
}
