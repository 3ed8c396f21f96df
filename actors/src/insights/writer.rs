//! The task that writes insights.

use std::time::Duration;

use model::registry::DATAPLANE;
use store::{CommitError, Op, Store};
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::StreamInsight;
use super::queue::Urgency;
use super::recorder::InsightRecorder;
use super::transaction::build_transaction;
use crate::settings::ActorSettings;

/// Maximum number of streams per transaction.
const BATCH_LEN_MAX: usize = 128;

/// Delay of urgent writes when there are many. The delay lets a single write record both the certificate and the first
/// configuration of a new proxy.
const SOON: Duration = Duration::from_secs(1);

/// Delay of urgent writes when there are few, so that users see a new proxy immediately.
const AT_ONCE: Duration = Duration::from_millis(30);

/// The writer uses the delay [`AT_ONCE`] for up to this many urgent writes per second, and [`SOON`] beyond that.
const FEW: usize = 16;

/// After a batch that only updates message counts, the writer pauses this long for each insight in the batch. This limits such
/// updates to a hundred insights per second, however many proxies there are.
const PACE: Duration = Duration::from_millis(10);

/// The rate limit counts one extra insight for each `INSIGHT_BYTES` bytes in a batch. Size must count, because a proxy can make
/// its own insight large.
const INSIGHT_BYTES: usize = 16 << 10;

/// Pause after a failed write.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Takes the changed streams from the recorder, and writes them to the store.
pub(crate) struct InsightWriter<'a> {
    pub(crate) settings: &'a ActorSettings,
    pub(crate) store: &'a dyn Store,
    pub(crate) insights: &'a InsightRecorder,
}

impl InsightWriter<'_> {
    /// Writes insights until shutdown, then writes the remaining ones.
    pub(crate) async fn run(self) {
        let settings = self.settings;
        let heartbeat_interval = settings.idle_timeout / 3;
        let soon = SOON.min(settings.status_flush_interval);
        let mut heartbeat_at = Instant::now() + heartbeat_interval;
        let mut soon_at: Option<Instant> = None;
        let mut later_at: Option<Instant> = None;
        let mut recent_writes = RecentWrites { since: Instant::now(), written: 0 };
        loop {
            tokio::select! {
                () = self.insights.wake.notified() => {
                    let due = self.insights.queue().most_urgent();
                    if due >= Urgency::Soon {
                        soon_at.get_or_insert_with(|| Instant::now() + soon.min(recent_writes.timeout()));
                    }
                    if due >= Urgency::Later {
                        later_at.get_or_insert_with(|| Instant::now() + settings.status_flush_interval);
                    }
                }
                () = at(soon_at) => {
                    let written = self.flush(Urgency::Soon).await;
                    recent_writes.written += written.weight();
                    let is_left = self.insights.queue().most_urgent() >= Urgency::Soon;
                    let pause = if written.count == BATCH_LEN_MAX { Duration::ZERO } else { soon.min(recent_writes.timeout()) };
                    soon_at = is_left.then(|| Instant::now() + pause);
                    if self.insights.queue().most_urgent() >= Urgency::Later {
                        later_at.get_or_insert_with(|| Instant::now() + settings.status_flush_interval);
                    }
                }
                () = at(later_at) => {
                    let written = self.flush(Urgency::Later).await;
                    let is_left = self.insights.queue().most_urgent() >= Urgency::Later;
                    later_at = is_left.then(|| Instant::now() + PACE * u32::try_from(written.weight()).unwrap_or(u32::MAX));
                }
                () = sleep_until(heartbeat_at) => {
                    heartbeat_at += heartbeat_interval;
                    self.insights.queue().send_heartbeat();
                    // The heartbeat is written before message counts.
                    soon_at.get_or_insert_with(Instant::now);
                }
                () = self.insights.last_write.cancelled() => break,
            }
        }
        while self.flush(Urgency::Later).await.count > 0 {}
        self.insights.all_written.cancel();
    }

    /// Writes a batch of streams whose urgency is at least `due`, and returns the size of the batch. If the write fails, each
    /// insight is retried separately, so that one deleted Dataplane does not block the other insights.
    async fn flush(&self, due: Urgency) -> Written {
        let batch = self.insights.queue().take(due, BATCH_LEN_MAX);
        let mut written = Written { count: batch.len(), bytes: 0 };
        let Err(error) = self.commit(&batch, &mut written).await else { return written };
        let mut still_failed = Vec::new();
        if batch.len() == 1 || error.is_outage() {
            still_failed = batch;
        } else {
            for connection in batch {
                if self.commit(std::slice::from_ref(&connection), &mut written).await.is_err() {
                    still_failed.push(connection);
                }
            }
        }
        if still_failed.is_empty() {
            return written;
        }
        {
            let mut queue = self.insights.queue();
            still_failed.into_iter().for_each(|connection| queue.put(connection));
        }
        self.insights.wake.notify_one();
        tokio::time::sleep(RETRY_PAUSE).await;
        Written::default()
    }

    /// Writes the insights of these streams in one transaction. After an error, the caller must retry the write.
    async fn commit(&self, batch: &[StreamInsight], written: &mut Written) -> Result<(), CommitError> {
        let mut txn = build_transaction(self.settings, &self.store.snapshot(), batch);
        // A Dataplane write resets the health of a restarted instance, so the write must not commit late: a late reset would
        // take a serving instance out of service. A leader that has just lost its quorum would keep the write in its Raft log,
        // and commit it when the quorum returns. So check the quorum first with a read, which leaves nothing in the log if it
        // fails.
        if txn.ops.iter().any(|op| matches!(op, Op::Put(put) if put.key.kind == DATAPLANE)) {
            let state = self.store.caught_up().await.map_err(|error| CommitError::Unavailable(error.to_string()))?;
            txn = build_transaction(self.settings, &state, batch);
        }
        let count = txn.ops.len();
        written.bytes +=
            txn.ops.iter().map(|op| if let Op::Put(put) = op { put.spec.json().len() } else { 0 }).sum::<usize>();
        if count == 0 {
            return Ok(());
        }
        match self.store.commit(txn).await {
            Ok(_) => {
                metrics::counter!("dataplane_insight_writes", "result" => "written").increment(count as u64);
                Ok(())
            }
            Err(error) => {
                metrics::counter!("dataplane_insight_writes", "result" => "failed").increment(count as u64);
                if batch.len() == 1 && !error.is_outage() {
                    warn!(proxy = %batch[0].id, %error, "could not write an insight");
                    // Do not retry: the store would reject this insight every time, and that would delay the insights of
                    // all other proxies.
                    if matches!(error, CommitError::Refused(_)) {
                        return Ok(());
                    }
                }
                Err(error)
            }
        }
    }
}

/// The size of a batch.
#[derive(Clone, Copy, Default)]
struct Written {
    count: usize,
    bytes: usize,
}

impl Written {
    /// The cost of the batch, as a number of insights of the usual size.
    fn weight(self) -> usize {
        self.count + self.bytes / INSIGHT_BYTES
    }
}

/// Number of urgent writes since `since`. The count is reset every second.
struct RecentWrites {
    since: Instant,
    written: usize,
}

impl RecentWrites {
    /// The delay of the next urgent write.
    fn timeout(&mut self) -> Duration {
        if self.since.elapsed() >= SOON {
            *self = Self { since: Instant::now(), written: 0 };
        }
        if self.written < FEW { AT_ONCE } else { SOON }
    }
}

/// Sleeps until `instant`, or forever if it is `None`.
async fn at(instant: Option<Instant>) {
    match instant {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn few_are_written_at_once_and_many_wait_for_each_other() {
        let mut recent_writes = RecentWrites { since: Instant::now(), written: 0 };
        assert_eq!(recent_writes.timeout(), AT_ONCE);
        recent_writes.written += FEW;
        assert_eq!(recent_writes.timeout(), SOON);
        tokio::time::advance(SOON).await;
        assert_eq!(recent_writes.timeout(), AT_ONCE);
    }

    #[tokio::test(start_paused = true)]
    async fn one_large_insight_counts_as_many() {
        let written = Written { count: 1, bytes: 300 << 10 }.weight();
        assert_eq!(RecentWrites { since: Instant::now(), written }.timeout(), SOON);
    }
}
