//! Work that waits. Namespaces take turns, so that a busy one keeps no other waiting.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

/// A turn that takes longer is followed by a pause.
const LONG_TURN: Duration = Duration::from_millis(10);

/// Something that is done for a namespace.
pub(crate) trait OfNamespace: Clone + Ord {
    fn namespace(&self) -> &str;
}

/// An item waits once, however often it is added.
#[derive(Debug)]
pub(crate) struct FairQueue<T> {
    waiting: BTreeMap<T, Place>,
    by_namespace: BTreeMap<String, BTreeMap<Place, T>>,
    turns: VecDeque<String>,
    /// How many places were given.
    count: u64,
}

/// What comes first within a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// It ends something that harms another namespace now.
    Critical,
    /// It ends something that may do so.
    Urgent,
    Usual,
}

/// The order within a namespace.
type Place = (Urgency, u64);

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new(), by_namespace: BTreeMap::new(), turns: VecDeque::new(), count: 0 }
    }
}

impl<T: OfNamespace> FairQueue<T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        self.pop_where(|_, _| true).map(|(item, _)| item)
    }

    /// Whether [`Self::pop_where`] has an item.
    pub(crate) fn has_next(&self, may_begin: impl Fn(&str, Urgency) -> bool) -> bool {
        self.next_turn(may_begin).is_some()
    }

    fn next_turn(&self, may_begin: impl Fn(&str, Urgency) -> bool) -> Option<usize> {
        self.turns.iter().position(|namespace| {
            let first = self.by_namespace.get(namespace).and_then(|items| items.keys().next());
            first.is_some_and(|(urgency, _)| may_begin(namespace, *urgency))
        })
    }

    /// The first item of the first namespace that may begin one of its urgency. Other namespaces keep their turns.
    pub(crate) fn pop_where(&mut self, may_begin: impl Fn(&str, Urgency) -> bool) -> Option<(T, Urgency)> {
        let namespace = self.turns.remove(self.next_turn(may_begin)?)?;
        let items = self.by_namespace.get_mut(&namespace)?;
        let ((urgency, _), item) = items.pop_first()?;
        if items.is_empty() {
            self.by_namespace.remove(&namespace);
        } else {
            self.turns.push_back(namespace);
        }
        self.waiting.remove(&item);
        Some((item, urgency))
    }

    pub(crate) fn contains(&self, item: &T) -> bool {
        self.waiting.contains_key(item)
    }

    /// Adds an item after those of its namespace that are at least as urgent. One that waits can only move forward.
    pub(crate) fn add(&mut self, item: T, urgency: Urgency) {
        self.count += 1;
        let (place, former) = ((urgency, self.count), self.waiting.get(&item).copied());
        if former.is_some_and(|former| former < place) {
            return;
        }
        let own = self.by_namespace.entry(item.namespace().to_owned()).or_default();
        if own.is_empty() {
            self.turns.push_back(item.namespace().to_owned());
        }
        if let Some(former) = former {
            own.remove(&former);
        }
        own.insert(place, item.clone());
        self.waiting.insert(item, place);
    }
}

impl<T: OfNamespace> Extend<T> for FairQueue<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        items.into_iter().for_each(|item| self.add(item, Urgency::Usual));
    }
}

/// A namespace chooses how long its turns take, and nothing else is done meanwhile. So after a long turn it pauses for the
/// same time, in which the others can take many short ones.
#[derive(Debug, Default)]
pub(crate) struct Pauses {
    ends: BTreeMap<String, Instant>,
}

impl Pauses {
    /// Counts a turn that ends now.
    pub(crate) fn count(&mut self, namespace: &str, began: Instant) {
        let length = began.elapsed();
        if length > LONG_TURN {
            let end = self.ends.entry(namespace.to_owned()).or_insert(began);
            *end = (*end).max(began) + 2 * length;
        }
    }

    /// Whether a turn may begin.
    pub(crate) fn allow(&self, namespace: &str, urgency: Urgency) -> bool {
        urgency == Urgency::Critical || !self.ends.contains_key(namespace)
    }

    /// Ends those that are over, and tells when the next one is.
    pub(crate) fn next_end(&mut self) -> Option<Instant> {
        let now = Instant::now();
        self.ends.retain(|_, end| *end > now);
        self.ends.values().min().copied()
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
        for item in ["evil_b", "evil_a", "evil_b", "evil_d"] {
            queue.add(item, Urgency::Urgent);
        }
        queue.add("evil_d", Urgency::Critical);
        queue.extend(["evil_b"]);
        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, ["evil_d", "shop_a", "evil_b", "evil_a", "evil_c"]);
        assert!(queue.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_namespace_pauses_after_a_long_turn() {
        let (mut pauses, second) = (Pauses::default(), Duration::from_secs(1));
        for (namespace, length) in [("shop", LONG_TURN), ("evil", second)] {
            let began = Instant::now();
            tokio::time::advance(length).await;
            pauses.count(namespace, began);
        }
        assert_eq!(pauses.next_end(), Some(Instant::now() + second));
        assert!(pauses.allow("shop", Urgency::Usual) && pauses.allow("evil", Urgency::Critical));
        assert!(!pauses.allow("evil", Urgency::Urgent));
        tokio::time::advance(second).await;
        assert_eq!((pauses.next_end(), pauses.allow("evil", Urgency::Usual)), (None, true));
    }
}
