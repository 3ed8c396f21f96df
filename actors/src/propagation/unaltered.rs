//! Tracks the revisions that turned out not to change a proxy's configuration.

use std::collections::VecDeque;

use xds::session::RevisionRange;

/// Maximum number of remembered ranges, which limits the list to 512 bytes per proxy. After a range is evicted, it is unknown
/// whether its revisions changed the configuration.
const RANGES_LEN_MAX: usize = 32;

/// The ranges of revisions that did not change the proxy's configuration, oldest first.
#[derive(Debug, Default)]
pub(super) struct UnalteredRevisions {
    ranges: VecDeque<RevisionRange>,
    forgotten: u64,
}

impl UnalteredRevisions {
    /// Appends a range, merging it with the last range if the two are adjacent. Evicts the oldest range if the list is full.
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
