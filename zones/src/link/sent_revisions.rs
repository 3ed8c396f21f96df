//! Tracks which revisions of a store had changes for one receiver.

use std::collections::VecDeque;

/// How many revisions are remembered.
const SENT_MAX: usize = 1024;

/// The recent revisions that an outbox has processed for one receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SentRevisions {
    /// All revisions up to this one have been sent, or had no changes for the receiver.
    passed: u64,
    /// For revisions up to this one, there is no record of whether they had changes for the receiver.
    unknown: u64,
    /// The revisions after `unknown` that had changes for the receiver, oldest first.
    sent: VecDeque<u64>,
}

/// Whether a revision had changes for a receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Concern {
    Something,
    Nothing,
    /// No exact record exists: the revision was part of a full sync, was split into several messages, or precedes this
    /// connection.
    Unknown,
}

impl SentRevisions {
    /// Forgets all recorded revisions, and continues tracking after `revision`.
    pub(crate) fn restart(&mut self, revision: u64) {
        *self = Self { passed: revision, unknown: revision, sent: VecDeque::new() };
    }

    /// Records that a revision was processed, and whether it had changes for the receiver.
    pub(crate) fn pass(&mut self, revision: u64, concern: Concern) {
        self.passed = revision;
        match concern {
            Concern::Nothing => {}
            Concern::Unknown => self.restart(revision),
            Concern::Something => self.sent.push_back(revision),
        }
        if self.sent.len() > SENT_MAX {
            self.unknown = self.sent.pop_front().unwrap_or(self.unknown);
        }
    }

    /// The revision up to which all changes for the receiver have been sent.
    pub(crate) fn passed(&self) -> u64 {
        self.passed
    }

    /// The last revision that was sent.
    pub(crate) fn newest(&self) -> u64 {
        self.sent.back().copied().unwrap_or(self.unknown)
    }

    /// Whether an already processed revision had changes for the receiver.
    pub(crate) fn concern(&self, revision: u64) -> Concern {
        if revision <= self.unknown {
            Concern::Unknown
        } else if self.sent.binary_search(&revision).is_ok() {
            Concern::Something
        } else {
            Concern::Nothing
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_known_which_of_the_last_revisions_had_something() {
        let mut sent = SentRevisions::default();
        sent.restart(10);
        sent.pass(11, Concern::Something);
        sent.pass(12, Concern::Nothing);
        let concerns = [9, 10, 11, 12].map(|revision| sent.concern(revision));
        assert_eq!(concerns, [Concern::Unknown, Concern::Unknown, Concern::Something, Concern::Nothing]);
        assert_eq!((sent.passed(), sent.newest()), (12, 11));
        sent.pass(13, Concern::Unknown);
        assert_eq!((sent.concern(11), sent.newest()), (Concern::Unknown, 13));
        for revision in 14..14 + SENT_MAX as u64 + 1 {
            sent.pass(revision, Concern::Something);
        }
        assert_eq!((sent.concern(14), sent.concern(15)), (Concern::Unknown, Concern::Something));
    }
}
