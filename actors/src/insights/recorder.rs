//! Records the changes that dataplane actors report, and wakes the insight writer.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use model::Timestamp;
use model::kinds::dataplane::Presence;
use model::kinds::dataplane_insight::DataplaneMtls;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::connection::{LiveStream, StreamInsight};
use super::exchange_log::ExchangeLog;
use super::queue::{Queue, StreamEnd};
use crate::proxy_id::ProxyId;

/// The other replicas of this control plane.
pub trait OtherReplicas: std::fmt::Debug + Send + Sync + 'static {
    /// Whether the control plane has other replicas.
    fn exist(&self) -> bool;

    /// Returns the `proxies` that are connected to a replica that answers.
    fn find_connected(&self, proxies: Vec<ProxyId>) -> BoxFuture<'_, BTreeSet<ProxyId>>;
}

#[derive(Debug, Default)]
pub(crate) struct InsightRecorder {
    queue: Mutex<Queue>,
    /// Not set in a process that cannot have replicas.
    pub(crate) replicas: OnceLock<Box<dyn OtherReplicas>>,
    /// Notified when a stream becomes due, and no other one was.
    pub(super) wake: Notify,
    /// Notified when a stream ends.
    pub(super) stream_lost: Notify,
    /// Cancelled at shutdown, when no further changes will be recorded. The writer then writes the remaining insights.
    pub(super) last_write: CancellationToken,
    /// Cancelled when all insights are written.
    pub(super) all_written: CancellationToken,
}

impl InsightRecorder {
    pub(crate) fn record_connect(&self, connection: StreamInsight) {
        self.change(|queue| queue.put(connection));
    }

    /// Records message counts. Only a NACK is stored, because it tells other replicas and the global control plane to look.
    pub(crate) fn record_counts(&self, stream: u64, log: ExchangeLog) {
        self.note(stream, |connection| {
            let has_rejected = std::mem::replace(&mut connection.log, log).rejected() < log.rejected();
            connection.must_write |= has_rejected;
            has_rejected
        });
    }

    /// Records since when an ingress replica is behind. It is never stored.
    pub(crate) fn record_lag(&self, stream: u64, behind_since: Option<tokio::time::Instant>) {
        self.note(stream, |connection| {
            connection.behind_since = behind_since;
            false
        });
    }

    /// Records the certificate of the proxy.
    pub(crate) fn record_certificate(&self, stream: u64, mtls: Option<DataplaneMtls>) {
        self.note(stream, |connection| {
            let previous = std::mem::replace(&mut connection.mtls, mtls);
            let has_changed = previous != connection.mtls;
            connection.must_write |= has_changed && previous.is_some();
            has_changed
        });
    }

    /// Records whether the proxy can answer calls. `presence` is that of its stored Dataplane.
    pub(crate) fn record_configured(&self, stream: u64, is_configured: bool, presence: Presence) {
        self.note(stream, |connection| {
            let was_configured = std::mem::replace(&mut connection.is_configured, is_configured);
            was_configured != is_configured || presence != Presence::Serving
        });
    }

    /// Records the end of a stream. The returned token is cancelled when the proxy has reconnected, or its disconnect is stored.
    pub(crate) fn record_disconnect(&self, stream: u64, now: Timestamp, end: StreamEnd) -> CancellationToken {
        let forgotten = self.queue().end(stream, now, end);
        self.stream_lost.notify_one();
        forgotten
    }

    /// The open stream of a proxy.
    pub(crate) fn find_stream(&self, id: &ProxyId) -> Option<LiveStream> {
        self.queue().find_open(id).map(StreamInsight::to_live)
    }

    /// The proxies that have an open stream.
    pub(crate) fn list_connected(&self) -> Vec<ProxyId> {
        self.queue().list_open().map(|stream| stream.id.clone()).collect()
    }

    /// The proxies whose streams have just ended.
    pub(crate) fn list_reconnecting(&self) -> Vec<ProxyId> {
        self.queue().list_reconnecting().cloned().collect()
    }

    /// Waits at most `deadline` until the insights of ended streams are written.
    pub(crate) async fn finish_writing(&self, deadline: Duration) {
        self.last_write.cancel();
        // Without a leader nothing can be written. The next leader closes the insights of proxies that do not reconnect.
        drop(tokio::time::timeout(deadline, self.all_written.cancelled()).await);
    }

    /// Changes a stream; `change` returns whether the stream must be compared with the store.
    fn note(&self, stream: u64, change: impl FnOnce(&mut StreamInsight) -> bool) {
        self.change(|queue| queue.note(stream, change));
    }

    /// Changes the queue, and wakes the writer if it has new work.
    pub(super) fn change(&self, change: impl FnOnce(&mut Queue)) {
        let mut queue = self.queue();
        let had_due = queue.has_due();
        change(&mut queue);
        let wakes = queue.has_due() && !had_due;
        drop(queue);
        if wakes {
            self.wake.notify_one();
        }
    }

    pub(super) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
