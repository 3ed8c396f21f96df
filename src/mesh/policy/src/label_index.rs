//! Indexes for lookups by label or by name.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::Labels;
use model::meta::LabelPair;

/// Finds items by a selector. The cost depends on the rarest label of the selector.
#[derive(Clone, Debug)]
pub struct LabelIndex<K: Ord + Clone> {
    all: OrdSet<K>,
    by_pair: OrdMap<LabelPair, OrdSet<K>>,
}

impl<K: Ord + Clone> Default for LabelIndex<K> {
    fn default() -> Self {
        Self { all: OrdSet::new(), by_pair: OrdMap::new() }
    }
}

impl<K: Ord + Clone> LabelIndex<K> {
    /// Adds an item with its labels.
    pub fn insert(&mut self, key: &K, labels: &Labels) {
        self.all.insert(key.clone());
        for label in labels.pairs() {
            self.by_pair.entry(Arc::clone(label)).or_default().insert(key.clone());
        }
    }

    /// Removes an item; `labels` must be those with which it was added.
    pub fn remove(&mut self, key: &K, labels: &Labels) {
        self.all.remove(key);
        for label in labels.pairs() {
            remove_from(&mut self.by_pair, label, key);
        }
    }

    /// Items that have all wanted labels; all items if none is wanted.
    pub fn select(&self, wanted: &Labels) -> OrdSet<K> {
        let mut sets = Vec::with_capacity(wanted.len());
        for label in wanted.pairs() {
            match self.by_pair.get(label) {
                Some(set) => sets.push(set),
                None => return OrdSet::new(),
            }
        }
        sets.sort_by_key(|set| set.len());
        let Some((rarest, others)) = sets.split_first() else { return self.all.clone() };
        if others.is_empty() {
            return (*rarest).clone();
        }
        rarest.iter().filter(|key| others.iter().all(|set| set.contains(*key))).cloned().collect()
    }
}

/// Finds selectors by the labels of an item. The cost depends on the number of selectors that want one of
/// these labels. Results may also want other labels, so check them.
#[derive(Clone, Debug)]
pub struct SelectorIndex<K: Ord + Clone> {
    unconditional: OrdSet<K>,
    by_pair: OrdMap<LabelPair, OrdSet<K>>,
}

impl<K: Ord + Clone> Default for SelectorIndex<K> {
    fn default() -> Self {
        Self { unconditional: OrdSet::new(), by_pair: OrdMap::new() }
    }
}

impl<K: Ord + Clone> SelectorIndex<K> {
    /// Adds a selector, under its rarest label.
    pub fn insert(&mut self, key: &K, wanted: &Labels) {
        let count = |label: &&LabelPair| self.by_pair.get(*label).map_or(0, OrdSet::len);
        match wanted.pairs().iter().min_by_key(count) {
            Some(rarest) => self.by_pair.entry(Arc::clone(rarest)).or_default().insert(key.clone()),
            None => self.unconditional.insert(key.clone()),
        };
    }

    /// Removes a selector; `wanted` must be what it was added with.
    pub fn remove(&mut self, key: &K, wanted: &Labels) {
        self.unconditional.remove(key);
        for label in wanted.pairs() {
            remove_from(&mut self.by_pair, label, key);
        }
    }

    /// All selectors that may match an item with these labels.
    pub fn candidates(&self, labels: &Labels) -> impl Iterator<Item = &K> {
        let conditional = labels.pairs().iter().filter_map(|label| self.by_pair.get(label)).flatten();
        self.unconditional.iter().chain(conditional)
    }
}

/// Removes a key from one entry of an index, and the entry if it is empty then.
pub fn remove_from<P, Q, K>(index: &mut OrdMap<P, OrdSet<K>>, at: &Q, key: &K)
where
    P: Ord + Clone + Borrow<Q>,
    Q: Ord + ?Sized,
    K: Ord + Clone,
{
    let Some(keys) = index.get_mut(at) else { return };
    keys.remove(key);
    if keys.is_empty() {
        index.remove(at);
    }
}

/// Moves a key from the entries of its `old` names to those of its `new` ones. Names that stay cost no update.
pub fn replace_names<K: Ord + Clone>(
    index: &mut OrdMap<Arc<str>, OrdSet<K>>,
    key: &K,
    old: &BTreeSet<&str>,
    new: &BTreeSet<&str>,
) {
    old.difference(new).for_each(|name| remove_from(index, *name, key));
    for name in new.difference(old) {
        index.entry(Arc::from(*name)).or_default().insert(key.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
    }

    #[test]
    fn a_selector_finds_what_has_all_its_labels() {
        let mut index = LabelIndex::default();
        index.insert(&1, &labels(&[("app", "a"), ("ns", "x")]));
        index.insert(&2, &labels(&[("app", "a"), ("ns", "y")]));
        index.insert(&3, &labels(&[]));
        let found = |wanted: &[(&str, &str)]| index.select(&labels(wanted)).into_iter().collect::<Vec<_>>();
        assert_eq!(found(&[("app", "a")]), [1, 2]);
        assert_eq!(found(&[("app", "a"), ("ns", "y")]), [2]);
        assert_eq!(found(&[("app", "b")]), [0; 0]);
        assert_eq!(found(&[]), [1, 2, 3]);
        index.remove(&2, &labels(&[("app", "a"), ("ns", "y")]));
        assert_eq!(index.select(&labels(&[("ns", "y")])).len(), 0);
    }

    #[test]
    fn candidates_hold_every_selector_that_selects() {
        let mut index = SelectorIndex::default();
        index.insert(&1, &labels(&[("ns", "x"), ("app", "a")]));
        index.insert(&2, &labels(&[("ns", "x"), ("app", "b")]));
        index.insert(&3, &labels(&[]));
        let candidates: Vec<_> = index.candidates(&labels(&[("ns", "x"), ("app", "b")])).copied().collect();
        assert!(candidates.contains(&2) && candidates.contains(&3));
        index.remove(&2, &labels(&[("ns", "x"), ("app", "b")]));
        assert!(!index.candidates(&labels(&[("ns", "x"), ("app", "b")])).any(|key| *key == 2));
    }
}
