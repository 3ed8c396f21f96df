//! A cache that keeps each value only while it is in use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Keys of dropped values are removed when there are twice as many keys as after the last sweep, and this many more.
const SLACK_LEN: usize = 256;

/// The first caller computes a value. Others wait only if they need the same one.
#[derive(Debug)]
pub struct Memo<K, V>(Mutex<Cells<K, V>>);

#[derive(Debug)]
struct Cells<K, V> {
    by_key: BTreeMap<K, Arc<Mutex<Weak<V>>>>,
    sweep_at: usize,
}

impl<K, V> Default for Memo<K, V> {
    fn default() -> Self {
        Self(Mutex::new(Cells { by_key: BTreeMap::new(), sweep_at: SLACK_LEN }))
    }
}

impl<K: Ord, V> Memo<K, V> {
    /// The value, if it is still in use.
    pub fn get(&self, key: K) -> Option<Arc<V>> {
        let cell = Arc::clone(lock(&self.0).by_key.get(&key)?);
        lock(&cell).upgrade()
    }

    /// The value that is in use, or a new one. `make` must not ask for the same key.
    pub fn get_or_make(&self, key: K, make: impl FnOnce() -> V) -> Arc<V> {
        let cell = self.cell(key);
        let mut known = lock(&cell);
        known.upgrade().unwrap_or_else(|| {
            let value = Arc::new(make());
            *known = Arc::downgrade(&value);
            value
        })
    }

    fn cell(&self, key: K) -> Arc<Mutex<Weak<V>>> {
        let mut cells = lock(&self.0);
        if cells.by_key.len() > cells.sweep_at {
            // A cell without other references is not locked.
            cells.by_key.retain(|_, cell| Arc::strong_count(cell) > 1 || lock(cell).strong_count() > 0);
            cells.sweep_at = 2 * cells.by_key.len() + SLACK_LEN;
        }
        Arc::clone(cells.by_key.entry(key).or_default())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
