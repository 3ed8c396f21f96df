//! The variants of a view without some resources, for the proxies that have rejected these.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use model::Key;

use super::MeshView;

/// A proxy chooses a reduced view by what it rejects, and the full view may stay for hours.
const REDUCED_VIEWS_MAX: usize = 8;

type ByMissingKeys = BTreeMap<BTreeSet<Key>, Arc<OnceLock<Arc<MeshView>>>>;

/// The reduced variants of one view.
#[derive(Clone, Default)]
pub(super) struct ReducedViews(Arc<Mutex<ByMissingKeys>>);

impl ReducedViews {
    /// The view without these resources, made by the first that asks.
    pub(super) fn get_or_make(&self, without: &BTreeSet<Key>, make: impl FnOnce() -> MeshView) -> Arc<MeshView> {
        let cell = {
            let mut views = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if views.len() == REDUCED_VIEWS_MAX && !views.contains_key(without) {
                views.clear();
            }
            Arc::clone(views.entry(without.clone()).or_default())
        };
        Arc::clone(cell.get_or_init(|| Arc::new(make())))
    }
}

impl fmt::Debug for ReducedViews {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReducedViews").finish_non_exhaustive()
    }
}
