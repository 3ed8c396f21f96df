//! A queue that serves its keys round-robin, so that a busy user or namespace mostly delays itself.

use std::collections::{BTreeMap, VecDeque};

/// An item of a [`FairQueue`].
pub trait QueueItem: Clone + Ord {
    /// The user, address or namespace that the item belongs to.
    fn queue_key(&self) -> &str;
}

/// A key, and a number that identifies the item.
impl QueueItem for (String, usize) {
    fn queue_key(&self) -> &str {
        &self.0
    }
}

/// The order among the items of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Before all others.
    Critical,
    /// Before normal items.
    High,
    /// The default.
    Normal,
}

/// The priority and the sequence number of an item.
type Position = (Priority, u64);

/// Serves keys round-robin. An item is queued once, however often it is added.
#[derive(Debug)]
pub struct FairQueue<T> {
    positions: BTreeMap<T, Position>,
    by_key: BTreeMap<String, BTreeMap<Position, T>>,
    /// The keys with items, in the order in which they are served.
    keys: VecDeque<String>,
    sequence: u64,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { positions: BTreeMap::new(), by_key: BTreeMap::new(), keys: VecDeque::new(), sequence: 0 }
    }
}

impl<T: QueueItem> FairQueue<T> {
    /// The number of queued items.
    pub fn len(&self) -> usize {
        self.positions.len()
    }

    /// Whether no item is queued.
    pub fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    /// Whether this item is queued.
    pub fn contains(&self, item: &T) -> bool {
        self.positions.contains_key(item)
    }

    /// Adds an item. If it is already queued, its priority can only rise.
    pub fn add(&mut self, item: T, priority: Priority) {
        self.sequence += 1;
        let position = (priority, self.sequence);
        let previous = self.positions.get(&item).copied();
        if previous.is_some_and(|previous| previous < position) {
            return;
        }
        let items = self.by_key.entry(item.queue_key().to_owned()).or_default();
        if items.is_empty() {
            self.keys.push_back(item.queue_key().to_owned());
        }
        if let Some(previous) = previous {
            items.remove(&previous);
        }
        items.insert(position, item.clone());
        self.positions.insert(item, position);
    }

    /// Takes the first item of the next key.
    pub fn pop(&mut self) -> Option<T> {
        self.pop_where(|_, _| true).map(|(item, _)| item)
    }

    /// Like [`Self::pop`], but skips keys whose first item cannot start. They keep their position.
    pub fn pop_where(&mut self, can_start: impl Fn(&str, Priority) -> bool) -> Option<(T, Priority)> {
        let key = self.keys.remove(self.next_key(can_start)?)?;
        let items = self.by_key.get_mut(&key)?;
        let ((priority, _), item) = items.pop_first()?;
        if items.is_empty() {
            self.by_key.remove(&key);
        } else {
            self.keys.push_back(key);
        }
        self.positions.remove(&item);
        Some((item, priority))
    }

    /// Whether [`Self::pop_where`] would return an item.
    pub fn has_next(&self, can_start: impl Fn(&str, Priority) -> bool) -> bool {
        self.next_key(can_start).is_some()
    }

    pub(super) fn len_of(&self, key: &str) -> usize {
        self.by_key.get(key).map_or(0, BTreeMap::len)
    }

    pub(super) fn remove(&mut self, item: &T) {
        let key = item.queue_key();
        let Some((position, items)) = self.positions.remove(item).zip(self.by_key.get_mut(key)) else { return };
        items.remove(&position);
        if items.is_empty() {
            self.by_key.remove(key);
            self.keys.retain(|other| other != key);
        }
    }

    fn next_key(&self, can_start: impl Fn(&str, Priority) -> bool) -> Option<usize> {
        self.keys.iter().position(|key| {
            let first = self.by_key.get(key).and_then(|items| items.keys().next());
            first.is_some_and(|(priority, _)| can_start(key, *priority))
        })
    }
}

impl<T: QueueItem> Extend<T> for FairQueue<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        items.into_iter().for_each(|item| self.add(item, Priority::Normal));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl QueueItem for &str {
        fn queue_key(&self) -> &str {
            &self[..4]
        }
    }

    #[test]
    fn keys_are_served_round_robin_and_their_items_by_priority() {
        let mut queue = FairQueue::default();
        queue.extend(["busy_c", "busy_a", "busy_c", "gone_a", "busy_b", "shop_a"]);
        for item in ["busy_b", "busy_a", "busy_b", "busy_d"] {
            queue.add(item, Priority::High);
        }
        queue.add("busy_d", Priority::Critical);
        queue.extend(["busy_b"]);
        queue.remove(&"gone_a");
        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, ["busy_d", "shop_a", "busy_b", "busy_a", "busy_c"]);
        assert!(queue.is_empty() && queue.keys.is_empty() && queue.by_key.is_empty());
    }
}
