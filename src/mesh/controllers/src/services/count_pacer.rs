//! Limits how often the numbers of proxies in the status of MeshServices and Workloads are written.
//!
//! Each proxy that starts changes these numbers three times, and every replica applies each write. The numbers only inform
//! people, so they can wait while many proxies start. The state and the identities of a service never wait.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{Key, Timestamp};

use crate::pass::Pass;
use crate::stale_insights::after;

/// A window lasts at least this long.
const WINDOW: Duration = Duration::from_secs(10);
/// A window with delayed numbers goes on until none has changed for `QUIET_TIME`, and at most for `WINDOW_MAX`.
const QUIET_TIME: Duration = Duration::from_secs(3);
const WINDOW_MAX: Duration = Duration::from_secs(30);
/// So many writes of a window are not delayed, so that the numbers are exact while few proxies change.
const PROMPT_WRITES_MAX: usize = 64;

/// The writes of numbers in the current window.
#[derive(Clone, Debug, Default)]
pub struct CountPacer {
    window_start: Timestamp,
    window_end: Option<Timestamp>,
    written: usize,
    /// The resources to count again in the next window.
    delayed: BTreeSet<Key>,
    /// The resources that were delayed in the previous window. Each may be written once.
    due: BTreeSet<Key>,
}

impl CountPacer {
    /// Starts a new window if the current one is over, and adds the delayed resources to the work set.
    pub(crate) fn begin_pass(&mut self, pass: &mut Pass) {
        if self.window_end.is_none_or(|end| end <= pass.now()) {
            self.window_start = pass.now();
            self.window_end = Some(after(pass.now(), WINDOW));
            self.written = 0;
            self.due = std::mem::take(&mut self.delayed);
            self.due.iter().for_each(|key| pass.recount(key.clone()));
        }
        self.request_next_window(pass);
    }

    /// Whether the changed numbers of a resource may be written in this pass. If not, a later pass counts them again.
    pub(crate) fn allows_write(&mut self, pass: &mut Pass, key: &Key) -> bool {
        let is_due = self.due.remove(key);
        self.written += 1;
        if self.written <= PROMPT_WRITES_MAX && !is_due {
            return true;
        }
        // A due resource is counted again too, because its write may fail.
        self.delayed.insert(key.clone());
        let quiet_at = after(pass.now(), QUIET_TIME).min(after(self.window_start, WINDOW_MAX));
        self.window_end = self.window_end.max(Some(quiet_at));
        self.request_next_window(pass);
        is_due
    }

    fn request_next_window(&self, pass: &mut Pass) {
        if let Some(end) = self.window_end.filter(|_| !self.delayed.is_empty()) {
            pass.wake_at(end);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::registry::WORKLOAD;
    use store::State;

    use super::*;
    use crate::{ControllerSettings, Index, WorkSet};

    #[test]
    fn many_changes_are_written_once_in_each_window() {
        let mut pacer = CountPacer::default();
        let key = Key::new(WORKLOAD, "m", "web");
        let at = |second| Timestamp::from_second(second).unwrap();
        for (second, changes, is_recounted, allowed, next) in [
            (0, 3, false, 3, None),
            (5, 100, false, PROMPT_WRITES_MAX - 3, Some(at(10))),
            (9, 0, false, 0, Some(at(10))),
            (10, 1, true, 1, Some(at(20))),
            (20, 0, true, 0, None),
            (29, 100, false, PROMPT_WRITES_MAX, Some(at(32))),
            (31, 1, false, 0, Some(at(32))),
            (32, 0, false, 0, Some(at(34))),
            (34, 1, true, 1, Some(at(44))),
        ] {
            let index = Index::from_state(&State::new(), &ControllerSettings::default(), &mut WorkSet::default());
            let mut pass = Pass::new(Arc::new(State::new()), index, WorkSet::default(), at(second));
            pacer.begin_pass(&mut pass);
            let written = (0..changes).filter(|_| pacer.allows_write(&mut pass, &key)).count();
            let seen = (pass.work_set().counts.contains(&key), written, pass.finish(1).1);
            assert_eq!(seen, (is_recounted, allowed, next), "after {second} s");
        }
    }
}
