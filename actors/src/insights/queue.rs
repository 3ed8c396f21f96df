//! The queue of streams whose insights must be written.

use std::collections::{BTreeMap, VecDeque};

use super::StreamInsight;

/// How soon a stream's changes must be written to its DataplaneInsight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    /// The stream has no unwritten changes.
    No,
    /// For message counts.
    Later,
    /// For connects, disconnects, certificates, NACKs and heartbeats.
    Soon,
}

/// The control plane shows that it is alive (its heartbeat) by rewriting the insights of this many streams. One stream would be
/// enough, but the heartbeat would be lost if that stream's Dataplane were deleted.
const HEARTBEAT_STREAMS_MAX: usize = 4;

/// All streams of this process with their current state.
#[derive(Debug, Default)]
pub(super) struct Queue {
    streams: BTreeMap<u64, QueuedStream>,
    /// `soon` and `later` list the streams with unwritten changes, by stream number. An entry is skipped if the stream's
    /// changes were already written.
    soon: VecDeque<u64>,
    later: VecDeque<u64>,
}

#[derive(Clone, Debug)]
struct QueuedStream {
    connection: StreamInsight,
    due: Urgency,
}

impl Queue {
    /// The highest urgency in the queue. The result may be too high, because the queue can contain stale entries for streams
    /// that were already written.
    pub(super) fn most_urgent(&self) -> Urgency {
        match (self.soon.is_empty(), self.later.is_empty()) {
            (false, _) => Urgency::Soon,
            (true, false) => Urgency::Later,
            (true, true) => Urgency::No,
        }
    }

    /// Adds a stream, or adds it again after a failed write.
    pub(super) fn put(&mut self, connection: StreamInsight) {
        let number = connection.stream;
        self.streams.entry(number).or_insert(QueuedStream { connection, due: Urgency::No });
        self.raise(number, Urgency::Soon);
    }

    /// Changes a stream; `change` returns how soon the change must be written.
    pub(super) fn note(&mut self, number: u64, change: impl FnOnce(&mut StreamInsight) -> Urgency) {
        let Some(queued) = self.streams.get_mut(&number) else { return };
        let due = change(&mut queued.connection);
        self.raise(number, due);
    }

    /// Sends a heartbeat: increments the `generation` counter of a few open streams, so that their insights are written again.
    pub(super) fn send_heartbeat(&mut self) {
        let open = self.streams.iter_mut().filter(|(_, queued)| queued.connection.disconnect_time.is_none());
        for (number, queued) in open.take(HEARTBEAT_STREAMS_MAX) {
            queued.connection.generation = queued.connection.generation.wrapping_add(1);
            if queued.due < Urgency::Soon {
                queued.due = Urgency::Soon;
                self.soon.push_back(*number);
            }
        }
    }

    /// Takes at most `count` streams whose urgency is at least `due`. Within each urgency, the streams that have waited longest
    /// are taken first. The result is sorted by stream number. A stream that has ended is forgotten once it is taken.
    pub(super) fn take(&mut self, due: Urgency, count: usize) -> Vec<StreamInsight> {
        let mut taken = Vec::new();
        while taken.len() < count {
            let next = match self.soon.pop_front() {
                Some(number) => Some((number, Urgency::Soon)),
                None if due <= Urgency::Later => self.later.pop_front().map(|number| (number, Urgency::Later)),
                None => None,
            };
            let Some((number, due)) = next else { break };
            let Some(queued) = self.streams.get_mut(&number).filter(|queued| queued.due == due) else { continue };
            queued.due = Urgency::No;
            taken.push(queued.connection.clone());
            if queued.connection.disconnect_time.is_some() {
                self.streams.remove(&number);
            }
        }
        taken.sort_by_key(|connection| connection.stream);
        taken
    }

    fn raise(&mut self, number: u64, due: Urgency) {
        let Some(queued) = self.streams.get_mut(&number).filter(|queued| queued.due < due) else { return };
        queued.due = due;
        match due {
            Urgency::No => {}
            Urgency::Later => self.later.push_back(number),
            Urgency::Soon => self.soon.push_back(number),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::connection::tests::connection;
    use super::*;

    fn queue(streams: std::ops::Range<u64>) -> Queue {
        let mut queue = Queue::default();
        for number in streams {
            queue.put(StreamInsight { stream: number, ..connection(&number.to_string(), 1) });
        }
        queue
    }

    fn numbers(taken: &[StreamInsight]) -> Vec<u64> {
        taken.iter().map(|connection| connection.stream).collect()
    }

    #[test]
    fn what_happens_next_to_an_opening_is_written_with_it() {
        let mut queue = queue(1..3);
        queue.note(1, |connection| {
            connection.generation = 7;
            Urgency::Later
        });
        let taken = queue.take(Urgency::Later, 10);
        assert_eq!((numbers(&taken), taken[0].generation), (vec![1, 2], 7));
        assert!(queue.take(Urgency::Later, 10).is_empty());
        assert_eq!(queue.most_urgent(), Urgency::No);
    }

    #[test]
    fn what_is_urgent_comes_first_and_nobody_starves() {
        let mut queue = queue(1..5);
        queue.take(Urgency::Soon, 10);
        (1..5).for_each(|number| queue.note(number, |_| Urgency::Later));
        queue.note(4, |_| Urgency::Soon);
        assert_eq!(numbers(&queue.take(Urgency::Soon, 10)), [4]);
        assert_eq!(numbers(&queue.take(Urgency::Later, 2)), [1, 2]);
        queue.note(1, |_| Urgency::Later);
        assert_eq!(numbers(&queue.take(Urgency::Later, 1)), [3]);
        assert_eq!(numbers(&queue.take(Urgency::Later, 9)), [1]);
    }

    #[test]
    fn some_streams_show_life_for_all() {
        let mut queue = queue(1..100);
        queue.take(Urgency::Later, 1000);
        queue.send_heartbeat();
        let taken = queue.take(Urgency::Soon, 1000);
        assert_eq!((taken.len(), taken[0].generation), (HEARTBEAT_STREAMS_MAX, 1));
    }

    #[test]
    fn a_stream_that_ended_is_forgotten_when_it_is_taken() {
        let mut queue = queue(1..3);
        queue.note(1, |connection| {
            connection.disconnect_time = connection.opened.connect_time.map(|time| time.0);
            Urgency::Soon
        });
        let taken = queue.take(Urgency::Soon, 9);
        assert_eq!((taken.len(), queue.streams.len()), (2, 1));
        queue.put(taken[0].clone());
        assert_eq!(numbers(&queue.take(Urgency::Soon, 9)), [1]);
    }
}
