//! The resources of one type that a proxy subscribed to.

use std::collections::HashSet;
use std::sync::Arc;

/// The name that stands for all resources.
const WILDCARD: &str = "*";

/// The names that a proxy subscribed to.
#[derive(Clone, Debug, Default)]
pub(super) struct Subscription {
    /// The proxy subscribed to all resources. This ends only when it unsubscribes from `*`; names that it subscribes
    /// to later are kept separately.
    wildcard: bool,
    /// Individual names, whether such resources exist or not.
    names: HashSet<Arc<str>>,
    /// The length of all these.
    name_bytes: usize,
}

impl Subscription {
    /// Processes the lists of a request. An empty first request means all resources.
    pub(super) fn update(&mut self, first: bool, subscribe: &[Arc<str>], unsubscribe: &[Arc<str>]) {
        if first && subscribe.is_empty() {
            self.wildcard = true;
        }
        for name in subscribe {
            if &**name == WILDCARD {
                self.wildcard = true;
            } else if self.names.insert(Arc::clone(name)) {
                self.name_bytes += name.len();
            }
        }
        for name in unsubscribe {
            if &**name == WILDCARD {
                self.wildcard = false;
            } else if self.names.remove(name) {
                self.name_bytes -= name.len();
            }
        }
        if !unsubscribe.is_empty() {
            self.names.shrink_to(2 * self.names.len());
        }
    }

    /// Replaces each name by an equal one.
    pub(super) fn share_names(&mut self, shared: impl Fn(&Arc<str>) -> Arc<str>) {
        self.names = self.names.iter().map(shared).collect();
    }

    /// Whether this name is included.
    pub(super) fn wants(&self, name: &str) -> bool {
        self.wildcard || self.names.contains(name)
    }

    /// Whether all names are included.
    pub(super) fn is_wildcard(&self) -> bool {
        self.wildcard
    }

    /// The length of all individual names.
    pub(super) fn name_bytes(&self) -> usize {
        self.name_bytes
    }

    /// The individual names, in no order.
    pub(super) fn names(&self) -> &HashSet<Arc<str>> {
        &self.names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Vec<Arc<str>> {
        names.iter().map(|n| Arc::from(*n)).collect()
    }

    #[test]
    fn empty_first_request_wants_all_and_a_later_one_changes_nothing() {
        let mut subscription = Subscription::default();
        subscription.update(true, &[], &[]);
        assert!(subscription.wants("a"));

        let mut named = Subscription::default();
        named.update(true, &names(&["a"]), &[]);
        named.update(false, &[], &[]);
        assert!(!named.wants("b"));
    }

    #[test]
    fn a_name_beside_the_wildcard_does_not_end_it() {
        let mut subscription = Subscription::default();
        subscription.update(true, &[], &[]);
        subscription.update(false, &names(&["a"]), &[]);
        subscription.update(false, &[], &names(&["a"]));
        assert!(subscription.wants("a") && subscription.wants("b"));
    }

    #[test]
    fn a_name_counts_once_while_it_is_subscribed() {
        let mut subscription = Subscription::default();
        subscription.update(true, &names(&["*", "a", "bc", "bc"]), &names(&["a", "a", "unknown"]));
        assert_eq!(subscription.name_bytes(), 2);
    }

    #[test]
    fn leaving_the_wildcard_keeps_the_names() {
        let mut subscription = Subscription::default();
        subscription.update(true, &names(&["*", "a"]), &[]);
        subscription.update(false, &[], &names(&["*"]));
        assert!(subscription.wants("a") && !subscription.wants("b"));
    }
}
