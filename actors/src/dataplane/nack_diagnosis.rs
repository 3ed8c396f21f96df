//! Finds the stored resources that caused a NACK, and the policies to exclude from the proxy's configuration. The search runs
//! on a blocking thread, outside the actors.
//!
//! A result is never reused for another proxy, because a malicious proxy can influence which resource is blamed. Such a proxy
//! could send a fake NACK at a moment of its choice, and could craft its own Dataplane.

use std::sync::Arc;

use model::Key;
use server::limits::BlockingPool;
use xds::nack_cause::{RejectedName, causes, causes_of_address, former_causes, older_cause, select_affecting};
use xds::session::Rejection;
use xds::{ExcludedPolicies, MeshView, ProxyInputs};

/// The inputs of a search.
pub(super) struct NackDiagnosis {
    /// The rejection to diagnose. `None` if all rejections are diagnosed already, and the search only has to determine which
    /// policies to exclude.
    pub(super) rejection: Option<Rejection>,
    /// The stored resources whose change may have caused the rejection; `None` if unknown.
    pub(super) changed: Option<Vec<Key>>,
    pub(super) exclusions: ExcludedPolicies,
    /// The complete view of the mesh, including the policies that are excluded for this proxy.
    pub(super) view: Arc<MeshView>,
    pub(super) inputs: ProxyInputs,
}

/// The result of a search.
pub(super) struct Diagnosed {
    /// The rejection and its causes. The list of causes is empty if the search found none.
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
        // If all changed policies are already excluded, the cause must be an earlier change, so search all policies.
        let mut found = causes(&view, &self.inputs, refused, (!changed.is_empty()).then_some(&changed));
        found.extend(older_cause(&view, &self.inputs, refused, &found, previous));
        found
    }
}
