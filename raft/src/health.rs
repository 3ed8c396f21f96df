//! Defines when a replica is healthy. The same definition is used to answer the readiness probe, to calculate the
//! group's redundancy, and to decide whether the set of voters can safely change.
//!
//! The loss of the quorum alone does not make a replica unhealthy: the replica still serves the newest state available
//! to it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A disk counts as stalled if a sync takes this long. By then, a client's write has exceeded the default commit
/// timeout.
pub(crate) const STALLED_AFTER: Duration = Duration::from_secs(5);

/// How far a replica may fall behind before it counts as lagging. The time is measured from when another replica
/// reports an applied entry that this replica has not applied. The limit is a duration rather than a number of entries,
/// because the number of missing entries depends on the load.
const LAG_MAX: Duration = Duration::from_secs(10);

/// A disk with fewer free bytes counts as full.
pub(crate) const DISK_FREE_BYTES_MIN: u64 = 1 << 20;

/// Why a running replica is unhealthy, and therefore does not count towards the group's redundancy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaProblem {
    /// The current or the last sync of the disk took five seconds or more.
    #[error("its disk has stalled for {seconds} s")]
    DiskStalled { seconds: u64 },
    /// The last sync or probe of the disk failed with this error of the operating system.
    #[error("its disk cannot be written: {0}")]
    DiskFailed(String),
    /// The disk has less than 1 MiB free. The replica is still up to date, but the next write may make it exit.
    #[error("its disk is full")]
    DiskFull,
    /// The replica has not applied entries that another replica applied ten seconds ago.
    #[error("it lags more than {} s behind the other replicas", LAG_MAX.as_secs())]
    Lagging,
}

/// Tracks the disk of this replica and the progress of the other replicas. Clones share the observations.
#[derive(Clone, Debug, Default)]
pub(crate) struct HealthTracker(Arc<Mutex<Observations>>);

#[derive(Debug, Default)]
struct Observations {
    syncing_since: Option<Instant>,
    last_sync: Duration,
    disk_error: Option<String>,
    /// The applied indexes of other replicas, each with the time of its report.
    others: Vec<(Instant, u64)>,
}

impl HealthTracker {
    /// Runs a blocking write to the disk, and records its duration and its result.
    pub(crate) fn track_sync(&self, sync: impl FnOnce() -> std::io::Result<()>) -> std::io::Result<()> {
        let start = Instant::now();
        self.lock().syncing_since = Some(start);
        let result = sync();
        let mut seen = self.lock();
        (seen.syncing_since, seen.last_sync) = (None, start.elapsed());
        seen.disk_error = result.as_ref().err().map(ToString::to_string);
        result
    }

    /// Records the applied index that another replica has reported. Only called if the reporting replica knows who the
    /// leader is.
    pub(crate) fn record_progress(&self, applied_index: u64) {
        self.lock().others.push((Instant::now(), applied_index));
    }

    /// Returns the problem of this replica, if any, given the index of its last applied entry.
    pub(crate) fn problem(&self, applied_index: u64) -> Option<ReplicaProblem> {
        let mut seen = self.lock();
        // Discard old reports. If the other replicas are gone, none of them can serve a newer state, so this replica
        // should no longer count as lagging.
        seen.others.retain(|(at, _)| at.elapsed() < LAG_MAX * 2);
        let sync = seen.syncing_since.map(|since| since.elapsed()).unwrap_or_default().max(seen.last_sync);
        if sync >= STALLED_AFTER {
            return Some(ReplicaProblem::DiskStalled { seconds: sync.as_secs() });
        }
        let lags = seen.others.iter().any(|(at, index)| *index > applied_index && at.elapsed() >= LAG_MAX);
        seen.disk_error.clone().map(ReplicaProblem::DiskFailed).or(lags.then_some(ReplicaProblem::Lagging))
    }

    fn lock(&self) -> MutexGuard<'_, Observations> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn lag_is_a_matter_of_time_and_ends_when_the_others_are_gone() {
        let health = HealthTracker::default();
        health.record_progress(1000);
        assert_eq!(health.problem(0), None);
        advance(LAG_MAX).await;
        health.record_progress(2000);
        assert_eq!((health.problem(999), health.problem(1000)), (Some(ReplicaProblem::Lagging), None));
        advance(LAG_MAX * 2).await;
        assert_eq!(health.problem(0), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_disk_is_a_problem_until_a_sync_succeeds_in_time() {
        let health = HealthTracker::default();
        let stalled = Some(ReplicaProblem::DiskStalled { seconds: 5 });
        let slow_sync = || {
            advance(STALLED_AFTER).now_or_never();
            assert_eq!(health.problem(0), stalled);
            Ok(())
        };
        health.track_sync(slow_sync).unwrap();
        assert_eq!(health.problem(0), stalled);
        health.track_sync(|| Err(std::io::Error::other("read-only"))).unwrap_err();
        assert_eq!(health.problem(0), Some(ReplicaProblem::DiskFailed("read-only".to_owned())));
        health.track_sync(|| Ok(())).unwrap();
        assert_eq!(health.problem(0), None);
    }
}
