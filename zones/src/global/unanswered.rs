//! Changes that were sent to a zone, until it says that it has them.

use std::collections::{BTreeSet, VecDeque};

/// At most this many are remembered one by one. A zone answers in order, so later ones are remembered as one.
const ENTRIES_MAX: usize = 1024;

/// Changes that were sent.
#[derive(Debug)]
pub(super) struct Shipped {
    /// The revision that they lead to.
    pub(super) revision: u64,
    /// The types of what changed.
    pub(super) types: BTreeSet<&'static str>,
}

/// What was sent and not answered, oldest first, each with the number of revisions that it stands for.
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

    /// The zone has everything up to a revision: takes out the next changes of which that is true.
    pub(super) fn pop(&mut self, revision: u64) -> Option<Shipped> {
        self.0.pop_front_if(|(shipped, _)| shipped.revision <= revision).map(|(shipped, _)| shipped)
    }

    /// How many revisions the zone lacks.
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
