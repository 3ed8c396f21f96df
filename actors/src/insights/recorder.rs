//! Records the changes that dataplane actors report, and wakes the insight writer.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model::Timestamp;
use model::kinds::dataplane::Presence;
use model::kinds::dataplane_insight::DataplaneMtls;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::StreamInsight;
use super::exchange_log::ExchangeLog;
use super::queue::{Queue, Urgency};

#[derive(Debug, Default)]
pub(crate) struct InsightRecorder {
    queue: Mutex<Queue>,
    /// Notified when the queue stops being empty, or when its highest urgency rises.
    pub(super) wake: Notify,
    /// Cancelled at shutdown, when no further changes will be recorded. The writer then writes the remaining insights.
    pub(super) last_write: CancellationToken,
    /// Cancelled when all insights are written.
    pub(super) all_written: CancellationToken,
}

impl InsightRecorder {
    pub(crate) fn record_connect(&self, connection: StreamInsight) {
        self.change(|queue| queue.put(connection));
    }

    /// Records message counts.
    pub(crate) fn record_counts(&self, stream: u64, log: ExchangeLog) {
        self.note(stream, |connection| {
            let previous = std::mem::replace(&mut connection.log, log);
            match previous == log {
                true => Urgency::No,
                false if previous.rejected() < log.rejected() => Urgency::Soon,
                false => Urgency::Later,
            }
        });
    }

    /// Records the certificate of the proxy.
    pub(crate) fn record_certificate(&self, stream: u64, mtls: Option<DataplaneMtls>) {
        self.note(stream, |connection| {
            let previous = std::mem::replace(&mut connection.mtls, mtls);
            if previous == connection.mtls { Urgency::No } else { Urgency::Soon }
        });
    }

    /// Records whether the proxy can answer calls. This triggers no write if its Dataplane is already marked as serving.
    pub(crate) fn record_configured(&self, stream: u64, is_configured: bool, presence: Presence) {
        self.note(stream, |connection| {
            connection.is_configured = is_configured;
            if presence == Presence::Serving { Urgency::No } else { Urgency::Soon }
        });
    }

    pub(crate) fn record_disconnect(&self, stream: u64, now: Timestamp) {
        self.note(
            stream,
            |connection| {
                if connection.disconnect_time.replace(now).is_none() { Urgency::Soon } else { Urgency::No }
            },
        );
    }

    /// Waits at most `deadline` until the insights of ended streams are written.
    pub(crate) async fn finish_writing(&self, deadline: Duration) {
        self.last_write.cancel();
        // Without a leader nothing can be written. The insights are corrected when the proxies reconnect.
        drop(tokio::time::timeout(deadline, self.all_written.cancelled()).await);
    }

    /// Changes a stream; `change` returns how soon the change must be written.
    fn note(&self, stream: u64, change: impl FnOnce(&mut StreamInsight) -> Urgency) {
        self.change(|queue| queue.note(stream, change));
    }

    /// Wakes the writer if the queue has become more urgent.
    fn change(&self, change: impl FnOnce(&mut Queue)) {
        let mut queue = self.queue();
        let was_due = queue.most_urgent();
        change(&mut queue);
        let wakes = queue.most_urgent() > was_due;
        drop(queue);
        if wakes {
            self.wake.notify_one();
        }
    }

    pub(super) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
