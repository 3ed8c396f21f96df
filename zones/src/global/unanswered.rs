//! Tracks the changes that were sent to a zone until the zone acknowledges them.

use std::collections::{BTreeSet, VecDeque};

/// The maximum number of entries in the queue of unacknowledged changes. Further changes are merged into the last entry. Merging
/// is safe because a zone acknowledges changes in order.
const ENTRIES_MAX: usize = 1024;

/// Describes the changes that were sent to the zone for one revision. The task that sends the changes reports them to the zone
/// actor with this message.
#[derive(Debug)]
pub(super) struct Shipped {
    /// The revision that the zone reaches with these changes.
    pub(super) revision: u64,
    /// The kinds of the changed resources.
    pub(super) types: BTreeSet<&'static str>,
}

/// The unacknowledged changes, oldest first. Each entry has the number of revisions that were merged into it.
#[derive(Debug, Default)]
pub(super) struct Unanswered(VecDeque<(Shipped, u64)>);

impl Unanswered {
    pub(super) fn push(&mut self, shipped: Shipped) {
        let is_full = self.0.len() == ENTRIES_MAX;
        match self.0.back_mut().filter(|_| is_full) {
            Some((newest, count)) => {
                newest.revision = shipped.revision;
                newest.types.extend(shipped.types);
                *count += 1;
            }
            None => self.0.push_back((shipped, 1)),
        }
    }

    /// Removes and returns the oldest entry, if an acknowledgment of `revision` covers it.
    pub(super) fn pop(&mut self, revision: u64) -> Option<Shipped> {
        self.0.pop_front_if(|(shipped, _)| shipped.revision <= revision).map(|(shipped, _)| shipped)
    }

    /// How many sent revisions the zone has not acknowledged.
    pub(super) fn revisions(&self) -> u64 {
        self.0.iter().map(|(_, count)| count).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_that_does_not_answer_lets_nothing_gather() {
        let mut unanswered = Unanswered::default();
        (1..=9999).for_each(|revision| unanswered.push(Shipped { revision, types: BTreeSet::new() }));
        assert_eq!((unanswered.0.len(), unanswered.revisions()), (ENTRIES_MAX, 9999));
        assert_eq!(std::iter::from_fn(|| unanswered.pop(9998)).count(), ENTRIES_MAX - 1);
        assert_eq!(unanswered.pop(9999).map(|shipped| shipped.revision), Some(9999));
        assert_eq!(unanswered.revisions(), 0);
    }
}
