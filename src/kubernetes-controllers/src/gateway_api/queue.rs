//! The routes that wait to be converted.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Routes by the value of their owner label. Namespaces take turns, so that one with many routes keeps no other waiting.
#[derive(Debug, Default)]
pub(super) struct RouteQueue {
    waiting: BTreeSet<String>,
    by_namespace: BTreeMap<String, VecDeque<String>>,
    turns: VecDeque<String>,
}

impl RouteQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn pop(&mut self) -> Option<String> {
        let namespace = self.turns.pop_front()?;
        let owners = self.by_namespace.get_mut(&namespace)?;
        let owner = owners.pop_front()?;
        if owners.is_empty() {
            self.by_namespace.remove(&namespace);
        } else {
            self.turns.push_back(namespace);
        }
        self.waiting.remove(&owner);
        Some(owner)
    }
}

/// A route that is waiting keeps its place.
impl<T: AsRef<str>> Extend<T> for RouteQueue {
    fn extend<I: IntoIterator<Item = T>>(&mut self, owners: I) {
        for owner in owners {
            let owner = owner.as_ref();
            if self.waiting.insert(owner.to_owned()) {
                let namespace = owner.split_once('_').map_or(owner, |(namespace, _)| namespace);
                let own = self.by_namespace.entry(namespace.to_owned()).or_default();
                if own.is_empty() {
                    self.turns.push_back(namespace.to_owned());
                }
                own.push_back(owner.to_owned());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespaces_take_turns_with_their_routes() {
        let mut queue = RouteQueue::default();
        queue.extend(["evil_c", "evil_a", "evil_c", "evil_b", "shop_a"]);
        assert_eq!(std::iter::from_fn(|| queue.pop()).collect::<Vec<_>>(), ["evil_c", "shop_a", "evil_a", "evil_b"]);
        assert!(queue.is_empty());
    }
}
