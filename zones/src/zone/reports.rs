//! Reports to the global control plane which of its revisions the zone's proxies run, and how many replicas and proxies there
//! are.

use std::collections::VecDeque;
use std::time::Duration;

use store::Revision;
use tokio::sync::watch;
use wire::zone_link::ZoneReport;

use super::answers::{ZoneAnswers, ZoneFacts};

/// How many revisions are remembered.
const REVISIONS_MAX: usize = 1024;
/// How often the zone checks whether the number of its replicas or proxies has changed.
const FACTS_INTERVAL: Duration = Duration::from_secs(5);

/// Maps each revision received from the global control plane to the local revision at which the zone committed its changes. The
/// oldest revision comes first.
#[derive(Clone, Debug, Default)]
pub(super) struct ReceivedRevisions {
    /// The newest revision that was received before this connection.
    before: u64,
    revisions: VecDeque<(u64, Revision)>,
}

impl ReceivedRevisions {
    /// Starts the list for a connection that resumes after a revision.
    pub(super) fn after(before: u64) -> Self {
        Self { before, revisions: VecDeque::new() }
    }

    pub(super) fn note(&mut self, global: u64, own: Revision) {
        if self.revisions.len() == REVISIONS_MAX {
            self.revisions.pop_front();
        }
        self.revisions.push_back((global, own));
    }

    /// The newest revision of the global control plane; zero when none was received.
    pub(super) fn newest(&self) -> u64 {
        self.revisions.back().map_or(self.before, |(global, _)| *global)
    }

    /// Translates `global`, a revision of the global control plane, to the local revision at which the zone committed its
    /// changes. Returns `None` if `global` was received before this connection, or is no longer remembered.
    pub(super) fn own(&self, global: u64) -> Option<Revision> {
        let at = self.revisions.partition_point(|(received, _)| *received < global);
        self.revisions.get(at).filter(|(received, _)| *received == global).map(|(_, own)| *own)
    }
}

/// Sends a report whenever its content has changed, until the connection is closed.
pub(super) async fn send(
    answers: &dyn ZoneAnswers,
    told: &watch::Sender<Option<ZoneReport>>,
    mut revisions: watch::Receiver<ReceivedRevisions>,
) {
    let mut ticks = tokio::time::interval(FACTS_INTERVAL);
    let mut acknowledged = 0;
    loop {
        let newest = revisions.borrow_and_update().newest();
        tokio::select! {
            // This wait is restarted for each newer revision, so proxies that do not respond cannot block the loop.
            () = answers.settled(), if newest != acknowledged => acknowledged = newest,
            changed = revisions.changed() => if changed.is_err() { return },
            _ = ticks.tick() => {}
        }
        let ZoneFacts { replicas, proxies } = answers.facts();
        let report = Some(ZoneReport { replicas, proxies, acknowledged });
        told.send_if_modified(|told| std::mem::replace(told, report) != report);
    }
}
