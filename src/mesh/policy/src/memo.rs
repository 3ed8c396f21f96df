//! Values by the hash of their inputs, kept as long as somebody uses them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use super::{InputsHash, lock};

/// Keys of dropped values are removed when there are twice as many keys as after the last sweep, and this many more.
const SLACK_LEN: usize = 256;

/// The first caller computes a value. Others wait only if they need the same one.
pub(crate) struct Memo<V>(Mutex<Cells<V>>);

struct Cells<V> {
    by_key: BTreeMap<InputsHash, Arc<Mutex<Weak<V>>>>,
    sweep_at: usize,
}

impl<V> Default for Memo<V> {
    fn default() -> Self {
        Self(Mutex::new(Cells { by_key: BTreeMap::new(), sweep_at: SLACK_LEN }))
    }
}

impl<V> Memo<V> {
    pub(crate) fn get(&self, key: InputsHash) -> Option<Arc<V>> {
        let cell = Arc::clone(lock(&self.0).by_key.get(&key)?);
        lock(&cell).upgrade()
    }

    /// `make` must not ask for the same key.
    pub(crate) fn get_or_make(&self, key: InputsHash, make: impl FnOnce() -> V) -> Arc<V> {
        let cell = self.cell(key);
        let mut known = lock(&cell);
        known.upgrade().unwrap_or_else(|| {
            let value = Arc::new(make());
            *known = Arc::downgrade(&value);
            value
        })
    }

    fn cell(&self, key: InputsHash) -> Arc<Mutex<Weak<V>>> {
        let mut cells = lock(&self.0);
        if cells.by_key.len() > cells.sweep_at {
            // A cell without other references is not locked.
            cells.by_key.retain(|_, cell| Arc::strong_count(cell) > 1 || lock(cell).strong_count() > 0);
            cells.sweep_at = 2 * cells.by_key.len() + SLACK_LEN;
        }
        Arc::clone(cells.by_key.entry(key).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_in_use_are_kept() {
        let memo = Memo::default();
        let used = memo.get_or_make(0, || 0);
        (1..10_000).for_each(|key| drop(memo.get_or_make(key, || key)));
        assert_eq!((memo.get_or_make(0, || 1), memo.get(9_999)), (used, None));
        assert!(lock(&memo.0).by_key.len() < 2 * SLACK_LEN);
    }
}
