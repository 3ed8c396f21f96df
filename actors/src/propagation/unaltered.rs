//! The revisions after which the configuration of one proxy turned out to be the same as before.

use std::collections::VecDeque;

use xds::session::RevisionRange;

/// Keeps the list at 512 bytes for each proxy. Older revisions are treated as if they had altered the configuration.
const RANGES_LEN_MAX: usize = 32;

/// Ranges of revisions, oldest first.
#[derive(Debug, Default)]
pub(super) struct UnalteredRevisions {
    ranges: VecDeque<RevisionRange>,
    forgotten: u64,
}

impl UnalteredRevisions {
    /// Adds a newer range.
    pub(super) fn push(&mut self, range: RevisionRange) {
        if let Some(last) = self.ranges.back_mut().filter(|last| last.upto == range.after) {
            last.upto = range.upto;
            return;
        }
        if self.ranges.len() == RANGES_LEN_MAX {
            self.forgotten = self.ranges.pop_front().map_or(0, |oldest| oldest.upto);
        }
        self.ranges.push_back(range);
    }

    pub(super) fn contains(&self, revision: u64) -> bool {
        self.ranges.iter().any(|range| range.contains(revision))
    }

    pub(super) fn has_forgotten(&self, revision: u64) -> bool {
        revision <= self.forgotten
    }
}
