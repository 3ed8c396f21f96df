//! Work that waits. Namespaces take turns, so that a busy one keeps no other waiting.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Something that is done for a namespace.
pub(crate) trait OfNamespace: Clone + Ord {
    fn namespace(&self) -> &str;
}

/// An item waits once, however often it is added.
#[derive(Debug)]
pub(crate) struct FairQueue<T> {
    waiting: BTreeSet<T>,
    by_namespace: BTreeMap<String, VecDeque<T>>,
    turns: VecDeque<String>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { waiting: BTreeSet::new(), by_namespace: BTreeMap::new(), turns: VecDeque::new() }
    }
}

impl<T: OfNamespace> FairQueue<T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        let namespace = self.turns.pop_front()?;
        let items = self.by_namespace.get_mut(&namespace)?;
        let item = items.pop_front()?;
        if items.is_empty() {
            self.by_namespace.remove(&namespace);
        } else {
            self.turns.push_back(namespace);
        }
        self.waiting.remove(&item);
        Some(item)
    }

    /// Adds items before the others of their namespaces.
    pub(crate) fn hurry(&mut self, items: BTreeSet<T>) {
        self.extend(items.iter().cloned());
        for namespace in items.iter().map(T::namespace).collect::<BTreeSet<_>>() {
            if let Some(own) = self.by_namespace.get_mut(namespace) {
                own.make_contiguous().sort_by_key(|item| !items.contains(item));
            }
        }
    }
}

impl<T: OfNamespace> Extend<T> for FairQueue<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        for item in items.into_iter().filter(|item| self.waiting.insert(item.clone())) {
            let own = self.by_namespace.entry(item.namespace().to_owned()).or_default();
            if own.is_empty() {
                self.turns.push_back(item.namespace().to_owned());
            }
            own.push_back(item);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl OfNamespace for &str {
        fn namespace(&self) -> &str {
            &self[..4]
        }
    }

    #[test]
    fn namespaces_take_turns_with_their_work() {
        let mut queue = FairQueue::default();
        queue.extend(["evil_c", "evil_a", "evil_c", "evil_b", "shop_a"]);
        queue.hurry(["evil_b"].into());
        assert_eq!(std::iter::from_fn(|| queue.pop()).collect::<Vec<_>>(), ["evil_b", "shop_a", "evil_c", "evil_a"]);
        assert!(queue.is_empty());
    }
}
