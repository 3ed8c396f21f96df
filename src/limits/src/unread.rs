//! Memory that clients keep in use: long answers that they have not read, and requests that they have not finished.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tokio_util::sync::CancellationToken;

use crate::gate::{Closed, Gate, lock};
use crate::waiting::Source;

/// So many bytes are kept for the strangers of a server.
pub(crate) const LEN_MAX_OF_STRANGERS: usize = 64 << 20;
/// The same for its users, and proxies that have a valid token and are not admitted yet.
pub(crate) const LEN_MAX_OF_USERS: usize = 256 << 20;

/// Such answers and requests, by age.
#[derive(Debug)]
pub(crate) struct Unread {
    answers: BTreeMap<u64, Answer>,
    /// Bytes of all answers.
    len: usize,
    len_max: usize,
    next: u64,
}

#[derive(Debug)]
struct Answer {
    source: Source,
    len: usize,
    /// Closes the connection of its client.
    end: CancellationToken,
}

impl Unread {
    pub(crate) fn at_most(len_max: usize) -> Self {
        Self { answers: BTreeMap::new(), len: 0, len_max, next: 0 }
    }

    /// Adds an answer and returns its number. As long as there is too much, the connection with the oldest answer of the
    /// address with the most bytes is closed. `closed` is called for each.
    pub(crate) fn enter(&mut self, source: Source, len: usize, end: CancellationToken, closed: impl Fn()) -> u64 {
        while self.len + len > self.len_max && self.end_oldest() {
            closed();
        }
        let number = self.next;
        self.next += 1;
        self.len += len;
        self.answers.insert(number, Answer { source, len, end });
        number
    }

    fn grow(&mut self, number: u64, len: usize, closed: impl Fn()) {
        let Some(answer) = self.answers.get_mut(&number) else { return };
        answer.len += len;
        self.len += len;
        while self.len > self.len_max && self.end_oldest() {
            closed();
        }
    }

    /// Removes an answer that was read, or whose connection has ended.
    pub(crate) fn leave(&mut self, number: u64) {
        self.take(number);
    }

    fn take(&mut self, number: u64) -> Option<Answer> {
        let answer = self.answers.remove(&number)?;
        self.len -= answer.len;
        Some(answer)
    }

    fn end_oldest(&mut self) -> bool {
        let mut by_source: HashMap<Source, usize> = HashMap::new();
        for answer in self.answers.values() {
            *by_source.entry(answer.source).or_default() += answer.len;
        }
        let most = by_source.into_iter().max_by_key(|(_, len)| *len).map(|(source, _)| source);
        let oldest = self.answers.iter().find(|(_, answer)| Some(answer.source) == most).map(|(number, _)| *number);
        oldest.and_then(|number| self.take(number)).map(|answer| answer.end.cancel()).is_some()
    }
}

/// Memory that is counted until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Reservation {
    gate: Gate,
    all: Arc<Mutex<Unread>>,
    number: u64,
}

impl Reservation {
    pub(crate) fn new(
        gate: &Gate,
        all: &Arc<Mutex<Unread>>,
        source: Source,
        len: usize,
        end: &CancellationToken,
    ) -> Self {
        let number = lock(all).enter(source, len, end.clone(), || gate.count(Closed::Displaced));
        Self { gate: gate.clone(), all: Arc::clone(all), number }
    }

    /// Counts so many more bytes.
    pub fn grow(&self, len: usize) {
        lock(&self.all).grow(self.number, len, || self.gate.count(Closed::Displaced));
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        lock(&self.all).leave(self.number);
    }
}

/// A long answer that is counted until it is dropped.
pub(crate) struct Kept {
    pub(crate) answer: Bytes,
    pub(crate) _reservation: Reservation,
}

impl AsRef<[u8]> for Kept {
    fn as_ref(&self) -> &[u8] {
        &self.answer
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn who_keeps_most_gives_way() {
        let mut unread = Unread::at_most(LEN_MAX_OF_STRANGERS);
        let mut enter = |address: &str, len| {
            let end = CancellationToken::new();
            unread.enter(address.parse::<IpAddr>().unwrap().into(), len, end.clone(), || {});
            end
        };
        let slow = enter("10.0.0.1", 30 << 20);
        let strangers: Vec<_> = (0..9).map(|_| enter("10.0.0.2", 11 << 20)).collect();
        let ended = strangers.iter().filter(|end| end.is_cancelled()).count();
        assert_eq!((slow.is_cancelled(), ended, strangers[8].is_cancelled()), (false, 6, false));
        assert!(!enter("10.0.0.3", 100 << 20).is_cancelled(), "one long answer is possible");
        assert!(slow.is_cancelled());
        (0..99).for_each(|number| unread.leave(number));
        assert_eq!((unread.len, unread.answers.len()), (0, 0));
    }
}
