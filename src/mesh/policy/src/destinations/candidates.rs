//! The destinations of which a reference can mean one. A route for many services resolves each backend for each of them, so all
//! destinations are searched only once for a selector.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use model::{Kind, Labels};

use super::PolicyTarget;

/// The cache is emptied when it has about so many bytes.
const BYTES_MAX: usize = 8 << 20;
/// What a selector needs beside its texts, and what each of its labels and candidates needs.
const SELECTOR_BYTES: usize = 1024;
const ITEM_BYTES: usize = 128;

/// The zone and the namespace that a referrer must be related to; each is empty if any referrer can mean the destination.
pub(crate) type Scope = (Arc<str>, Arc<str>);

/// The preferred destination of each scope, ordered by scope.
pub(crate) type Candidates = Arc<[(Scope, Arc<PolicyTarget>)]>;

/// Candidates by selector, for one version of the destinations.
#[derive(Debug, Default)]
pub(crate) struct CandidateCache(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    by_selector: BTreeMap<(Kind, bool), BTreeMap<Labels, Candidates>>,
    bytes: usize,
}

impl CandidateCache {
    /// `is_scoped` says whether zones and namespaces count.
    pub(crate) fn get_or_find(
        &self,
        kind: Kind,
        is_scoped: bool,
        labels: &Labels,
        find: impl FnOnce() -> Candidates,
    ) -> Candidates {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = lock().by_selector.get(&(kind, is_scoped)).and_then(|known| known.get(labels)) {
            return Arc::clone(known);
        }
        let found = find();
        let mut known = lock();
        if known.bytes > BYTES_MAX {
            *known = Known::default();
        }
        let texts: usize = labels.iter().map(|(key, value)| key.len() + value.len()).sum();
        known.bytes += SELECTOR_BYTES + texts + ITEM_BYTES * (labels.len() + found.len());
        known.by_selector.entry((kind, is_scoped)).or_default().insert(labels.clone(), Arc::clone(&found));
        found
    }
}

#[cfg(test)]
mod tests {
    use model::registry::MESH_SERVICE;
    use model::{Key, Meta, Resource, Spec, Timestamp};

    use super::*;
    use crate::PolicyTargets;
    use crate::backend::Referrer;

    #[test]
    fn services_are_searched_once_for_a_selector_until_one_changes() {
        let labels = Labels::from([("app".to_owned(), "web".to_owned())]);
        let meta = Meta { labels: labels.clone(), ..Meta::new(Timestamp::UNIX_EPOCH) };
        let spec = Spec::from_typed(serde_json::json!({})).unwrap();
        let service = Arc::new(Resource { key: Key::new(MESH_SERVICE, "m", "web"), meta, spec, status: None });
        let is_found = |all: &PolicyTargets| Referrer::default().choose(MESH_SERVICE, &labels, all).is_ok();
        let mut all = PolicyTargets::default();
        assert!(!is_found(&all));
        all.put(&service);
        assert!(is_found(&all));
        assert_eq!(all.candidates.get_or_find(MESH_SERVICE, true, &labels, Arc::default).len(), 1);
        let former = all.clone();
        all.remove(&service.key);
        assert!(!is_found(&all) && is_found(&former));
    }
}
