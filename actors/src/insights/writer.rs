//! The task that writes insights.

use std::time::Duration;

use futures::StreamExt;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{CONFIG, DATAPLANE, DATAPLANE_INSIGHT};
use store::{CommitError, Event, KindFilter, Op, ReconnectPeriod, State, Store};
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::StreamInsight;
use super::disconnects::confirm_disconnects;
use super::queue::Queue;
use super::recorder::InsightRecorder;
use super::staleness::GroupFacts;
use super::transaction::{InsightWrite, build_transaction};
use crate::admission_rate::AdmissionRate;
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;

/// Maximum number of streams per transaction.
const BATCH_LEN_MAX: usize = 128;

/// Delay of writes when there are many, so that they share transactions.
const SOON: Duration = Duration::from_secs(1);

/// Delay of writes when there are few, so that users see a new proxy immediately.
const AT_ONCE: Duration = Duration::from_millis(30);

/// The writer uses the delay [`AT_ONCE`] for up to this many writes per second, and [`SOON`] beyond that.
const FEW: usize = 16;

/// Each `INSIGHT_BYTES` bytes in a batch count as one more write. Size must count, because a proxy can make its own insight large.
const INSIGHT_BYTES: usize = 16 << 10;

/// Pause after a failed write.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Takes the changed streams from the recorder, and writes them to the store.
pub(crate) struct InsightWriter<'a> {
    pub(crate) settings: &'a ActorSettings,
    pub(crate) store: &'a dyn Store,
    pub(crate) insights: &'a InsightRecorder,
    pub(crate) admission_rate: &'a AdmissionRate,
}

impl InsightWriter<'_> {
    /// Writes insights until shutdown, then writes the remaining ones.
    pub(crate) async fn run(self) {
        let (confirmed, is_confirmed) = tokio::sync::oneshot::channel::<()>();
        let confirm = async {
            confirm_disconnects(self.insights).await;
            drop(confirmed);
        };
        tokio::join!(confirm, self.write_until(is_confirmed));
        while self.flush().await.compared > 0 {}
        self.insights.all_written.cancel();
    }

    async fn write_until(&self, mut stop: impl Future + Unpin) {
        let mut write_at: Option<Instant> = None;
        let mut recent_writes = RecentWrites { since: Instant::now(), written: 0 };
        let mut changes =
            self.store.watch(None, KindFilter::Only(vec![DATAPLANE_INSIGHT, CONFIG])).into_stream().boxed().fuse();
        loop {
            let timer = self.insights.queue().next_timer();
            tokio::select! {
                () = self.insights.wake.notified() => {
                    write_at.get_or_insert_with(|| Instant::now() + recent_writes.timeout());
                }
                () = at(write_at) => {
                    let written = self.flush().await;
                    recent_writes.written += written.weight();
                    let pause = if written.compared == BATCH_LEN_MAX { Duration::ZERO } else { recent_writes.timeout() };
                    write_at = self.insights.queue().has_due().then(|| Instant::now() + pause);
                }
                () = at(timer) => self.insights.change(|queue| queue.expire_timers(Instant::now())),
                Some(event) = changes.next() => self.insights.change(|queue| recheck_affected(queue, &event)),
                _ = &mut stop => return,
            }
        }
    }

    /// Compares a batch of due streams with the store, and writes the stale insights. If the write fails, each insight is retried
    /// separately, so that one deleted Dataplane does not block the other insights.
    async fn flush(&self) -> Written {
        let batch = self.insights.queue().take(BATCH_LEN_MAX);
        let mut written = Written { compared: batch.len(), ..Written::default() };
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
        self.insights.change(|queue| still_failed.iter().for_each(|connection| queue.retry(connection)));
        tokio::time::sleep(RETRY_PAUSE).await;
        Written::default()
    }

    fn read_facts(&self, state: &State) -> GroupFacts {
        GroupFacts {
            now: clock::now(),
            reconnect_period: state.get(&ReconnectPeriod::key()).map(|marker| marker.meta.version),
            is_busy: self.admission_rate.is_busy(),
        }
    }

    /// Writes the stale insights of these streams in one transaction. After an error, the caller must retry the write.
    async fn commit(&self, batch: &[StreamInsight], written: &mut Written) -> Result<(), CommitError> {
        let build = |state: &State| build_transaction(self.settings, state, batch, self.read_facts(state));
        let mut write = build(&self.store.snapshot());
        // A Dataplane write resets the health of a restarted instance, so the write must not commit late: a late reset would
        // take a serving instance out of service. A leader that has just lost its quorum would keep the write in its Raft log,
        // and commit it when the quorum returns. So check the quorum first with a read, which leaves nothing in the log if it
        // fails.
        if write.txn.ops.iter().any(|op| matches!(op, Op::Put(put) if put.key.kind == DATAPLANE)) {
            let state = self.store.caught_up().await.map_err(|error| CommitError::Unavailable(error.to_string()))?;
            write = build(&state);
        }
        let InsightWrite { txn, streams } = write;
        let count = txn.ops.len();
        for op in &txn.ops {
            if let Op::Put(put) = op {
                written.insights += usize::from(put.key.kind == DATAPLANE_INSIGHT);
                written.bytes += put.spec.json().len();
            }
        }
        if count > 0 {
            let committed = self.store.commit(txn).await;
            let result = if committed.is_ok() { "written" } else { "failed" };
            metrics::counter!("dataplane_insight_writes", "result" => result).increment(count as u64);
            match committed {
                Ok(_) => {}
                // Do not retry: the store would reject this insight every time, and that would delay the insights of all other
                // proxies.
                Err(error @ CommitError::Refused(_)) if batch.len() == 1 => {
                    warn!(proxy = %batch[0].id, %error, "could not write an insight");
                }
                Err(error) => return Err(error),
            }
        }
        let mut queue = self.insights.queue();
        for (stream, recheck_after) in streams {
            queue.finish(&stream, recheck_after.and_then(|after| Instant::now().checked_add(after)));
        }
        Ok(())
    }
}

/// Makes the open streams due that the store shows as disconnected, or that must show that they have reconnected.
fn recheck_affected(queue: &mut Queue, event: &Event) {
    let Event::Batch(batch) = event else { return queue.recheck_all() };
    for change in &batch.changes {
        let is_online = change.after.as_ref().and_then(|it| it.spec()).is_some_and(DataplaneInsight::is_online);
        if change.key.kind == DATAPLANE_INSIGHT && !is_online {
            queue.recheck(&ProxyId { mesh: change.key.mesh.clone(), name: change.key.name.clone() });
        } else if change.key.kind == CONFIG && change.key == ReconnectPeriod::key() {
            queue.recheck_all();
        }
    }
}

/// The size of a batch.
#[derive(Clone, Copy, Default)]
struct Written {
    /// The streams that were compared with the store.
    compared: usize,
    insights: usize,
    bytes: usize,
}

impl Written {
    /// The cost of the batch, as a number of insights of the usual size.
    fn weight(self) -> usize {
        self.insights + self.bytes / INSIGHT_BYTES
    }
}

/// Number of writes since `since`. The count is reset every second.
struct RecentWrites {
    since: Instant,
    written: usize,
}

impl RecentWrites {
    /// The delay of the next write.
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
        let written = Written { compared: 1, insights: 1, bytes: 300 << 10 }.weight();
        assert_eq!(RecentWrites { since: Instant::now(), written }.timeout(), SOON);
    }
}
