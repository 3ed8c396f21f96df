//! The streams of this process, and which of them the writer must compare with the store.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::StreamInsight;
use crate::proxy_id::ProxyId;

/// All streams of this process with their current state, by stream number.
#[derive(Debug, Default)]
pub(super) struct Queue {
    streams: BTreeMap<u64, QueuedStream>,
    /// The open stream of each proxy.
    open: BTreeMap<ProxyId, u64>,
    /// The streams to compare with the store, in the order of their changes.
    due: VecDeque<u64>,
    /// The streams to compare later.
    timers: BTreeSet<(Instant, u64)>,
    /// The streams that have ended, oldest first, while their proxies may still reconnect.
    pub(super) lost: VecDeque<LostStream>,
}

#[derive(Debug)]
struct QueuedStream {
    connection: StreamInsight,
    is_due: bool,
    timer: Option<Instant>,
    /// Set when the stream has ended, and dropped when it is forgotten.
    ended: Option<DropGuard>,
}

/// Why a stream has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamEnd {
    /// This replica has sent the proxy to another one, so the proxy is known to run.
    Moved,
    Lost,
}

/// A stream that has ended.
#[derive(Debug)]
pub(super) struct LostStream {
    pub(super) id: ProxyId,
    pub(super) stream: u64,
    pub(super) end: StreamEnd,
    pub(super) ended_at: Instant,
    pub(super) disconnect_time: model::Timestamp,
}

impl Queue {
    pub(super) fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// The open stream of a proxy.
    pub(super) fn find_open(&self, id: &ProxyId) -> Option<&StreamInsight> {
        Some(&self.streams.get(self.open.get(id)?)?.connection)
    }

    pub(super) fn list_open(&self) -> impl Iterator<Item = &StreamInsight> {
        self.open.values().filter_map(|number| Some(&self.streams.get(number)?.connection))
    }

    /// The proxies whose streams have ended, and that are not known to be gone or connected again.
    pub(super) fn list_reconnecting(&self) -> impl Iterator<Item = &ProxyId> {
        let ended = self.streams.values().filter(|it| it.ended.is_some() && it.connection.disconnect_time.is_none());
        ended.map(|queued| &queued.connection.id)
    }

    /// Adds a new stream.
    pub(super) fn put(&mut self, connection: StreamInsight) {
        let number = connection.stream;
        self.open.insert(connection.id.clone(), number);
        self.streams.insert(number, QueuedStream { connection, is_due: false, timer: None, ended: None });
        self.mark_due(number);
    }

    /// Changes a stream; `change` returns whether the stream must be compared with the store.
    pub(super) fn note(&mut self, number: u64, change: impl FnOnce(&mut StreamInsight) -> bool) {
        if self.streams.get_mut(&number).is_some_and(|queued| change(&mut queued.connection)) {
            self.mark_due(number);
        }
    }

    /// Moves a stream to [`Self::lost`]. The returned token is cancelled when the stream is forgotten.
    pub(super) fn end(&mut self, number: u64, disconnect_time: model::Timestamp, end: StreamEnd) -> CancellationToken {
        let forgotten = CancellationToken::new();
        let guard = forgotten.clone().drop_guard();
        if let Some(queued) = self.streams.get_mut(&number) {
            let id = queued.connection.id.clone();
            queued.ended = Some(guard);
            if self.open.get(&id) == Some(&number) {
                self.open.remove(&id);
            }
            self.lost.push_back(LostStream { id, stream: number, end, ended_at: Instant::now(), disconnect_time });
        }
        forgotten
    }

    pub(super) fn forget(&mut self, number: u64) {
        if let Some(at) = self.streams.remove(&number).and_then(|queued| queued.timer) {
            self.timers.remove(&(at, number));
        }
    }

    /// Makes the open stream of a proxy due.
    pub(super) fn recheck(&mut self, id: &ProxyId) {
        if let Some(number) = self.open.get(id) {
            self.mark_due(*number);
        }
    }

    pub(super) fn recheck_all(&mut self) {
        Vec::from_iter(self.open.values().copied()).into_iter().for_each(|number| self.mark_due(number));
    }

    pub(super) fn next_timer(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Makes the streams due whose timers have expired.
    pub(super) fn expire_timers(&mut self, now: Instant) {
        while let Some(&(_, number)) = self.timers.first().filter(|(at, _)| *at <= now) {
            self.timers.pop_first();
            self.mark_due(number);
        }
    }

    /// Takes at most `count` due streams, those that have waited longest first. The result is sorted by stream number. Each must be
    /// passed to [`Self::finish`] or [`Self::retry`]. A lost stream is left out until it has a disconnect time.
    pub(super) fn take(&mut self, count: usize) -> Vec<StreamInsight> {
        let mut taken = Vec::new();
        while taken.len() < count
            && let Some(number) = self.due.pop_front()
        {
            let Some(queued) = self.streams.get_mut(&number) else { continue };
            queued.is_due = false;
            let is_gone = queued.connection.disconnect_time.is_some();
            if is_gone && self.open.contains_key(&queued.connection.id) {
                // The proxy has come back while its disconnect could not be stored.
                self.forget(number);
            } else if is_gone || queued.ended.is_none() {
                taken.push(queued.connection.clone());
                queued.connection.must_write = false;
            }
        }
        taken.sort_by_key(|connection| connection.stream);
        taken
    }

    /// Records that the store is up to date for a taken stream, until `recheck_at`.
    pub(super) fn finish(&mut self, taken: &StreamInsight, recheck_at: Option<Instant>) {
        let number = taken.stream;
        if taken.disconnect_time.is_some() {
            return self.forget(number);
        }
        let Some(queued) = self.streams.get_mut(&number) else { return };
        queued.connection.is_registered = taken.is_registered;
        queued.connection.opened = Arc::clone(&taken.opened);
        if let Some(previous) = std::mem::replace(&mut queued.timer, recheck_at) {
            self.timers.remove(&(previous, number));
        }
        self.timers.extend(recheck_at.map(|at| (at, number)));
    }

    /// Makes a taken stream due again after a failed write.
    pub(super) fn retry(&mut self, taken: &StreamInsight) {
        self.note(taken.stream, |connection| {
            connection.must_write |= taken.must_write;
            true
        });
    }

    fn mark_due(&mut self, number: u64) {
        if self.streams.get_mut(&number).is_some_and(|queued| !std::mem::replace(&mut queued.is_due, true)) {
            self.due.push_back(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::Timestamp;

    use super::super::connection::tests::connection;
    use super::*;

    /// A queue in which no stream is due.
    fn queue(streams: std::ops::Range<u64>) -> Queue {
        let mut queue = Queue::default();
        for number in streams {
            let id = ProxyId { mesh: "m".into(), name: number.to_string().into() };
            queue.put(StreamInsight { id, stream: number, ..connection(&number.to_string(), 1) });
        }
        queue.take(usize::MAX);
        queue
    }

    fn numbers(taken: &[StreamInsight]) -> Vec<u64> {
        taken.iter().map(|connection| connection.stream).collect()
    }

    #[test]
    fn each_changed_stream_is_taken_once_and_in_order() {
        let mut queue = queue(1..5);
        [3, 1, 3, 2].into_iter().for_each(|number| queue.note(number, |_| true));
        queue.note(4, |_| false);
        assert_eq!(numbers(&queue.take(2)), [1, 3]);
        assert_eq!(numbers(&queue.take(9)), [2]);
    }

    #[test]
    fn a_forced_write_survives_a_failure() {
        let mut queue = queue(1..100);
        for number in [1, 2] {
            queue.note(number, |connection| !std::mem::replace(&mut connection.must_write, true));
        }
        let taken = queue.take(1000);
        assert_eq!(numbers(&taken), [1, 2]);
        queue.retry(&taken[0]);
        queue.recheck(&taken[1].id);
        assert_eq!(Vec::from_iter(queue.take(9).iter().map(|it| it.must_write)), [true, false]);
    }

    #[test]
    fn only_the_last_timer_of_a_stream_counts() {
        let mut queue = queue(1..2);
        let now = Instant::now();
        let second = Duration::from_secs(1);
        let stream = queue.list_open().next().unwrap().clone();
        queue.finish(&stream, Some(now + second));
        queue.finish(&stream, Some(now + 2 * second));
        for (at, expected) in [(now + second, 0), (now + 2 * second, 1), (now + 3 * second, 0)] {
            queue.expire_timers(at);
            assert_eq!(queue.take(9).len(), expected);
        }
    }

    #[test]
    fn a_pending_disconnect_is_dropped_when_the_proxy_is_back() {
        let mut queue = queue(1..2);
        let stream = queue.list_open().next().unwrap().clone();
        let forgotten = queue.end(1, Timestamp::UNIX_EPOCH, StreamEnd::Lost);
        queue.note(1, |connection| connection.disconnect_time.replace(Timestamp::UNIX_EPOCH).is_none());
        queue.put(StreamInsight { stream: 2, ..stream });
        assert_eq!((numbers(&queue.take(9)), forgotten.is_cancelled()), (vec![2], true));
    }

    #[test]
    fn a_lost_stream_is_forgotten_when_its_disconnect_is_stored() {
        let mut queue = queue(1..3);
        let forgotten = queue.end(1, Timestamp::UNIX_EPOCH, StreamEnd::Lost);
        queue.note(1, |_| true);
        assert_eq!((queue.take(9).len(), queue.list_open().count()), (0, 1));
        queue.note(1, |connection| connection.disconnect_time.replace(Timestamp::UNIX_EPOCH).is_none());
        let taken = queue.take(9);
        assert!(!forgotten.is_cancelled());
        queue.finish(&taken[0], None);
        assert!(forgotten.is_cancelled() && queue.end(7, Timestamp::UNIX_EPOCH, StreamEnd::Lost).is_cancelled());
    }
}
