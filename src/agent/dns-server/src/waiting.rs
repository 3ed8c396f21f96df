//! Limits the queries that wait for name servers. The oldest one makes room, so a silent server does not block the others.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use hickory_proto::op::Query;
use tokio_util::sync::CancellationToken;

/// The queries that wait.
#[derive(Clone, Debug)]
pub(crate) struct WaitingQueries {
    len_max: usize,
    by_arrival: Arc<Mutex<BTreeMap<u64, Entry>>>,
}

#[derive(Debug)]
struct Entry {
    question: Option<Query>,
    evicted: CancellationToken,
}

/// The place of one query, until it is dropped.
pub(crate) struct WaitingQuery {
    all: WaitingQueries,
    number: u64,
    /// Cancelled when a newer query needs the place.
    pub(crate) evicted: CancellationToken,
}

impl WaitingQueries {
    pub(crate) fn new(len_max: usize) -> Self {
        Self { len_max, by_arrival: Arc::default() }
    }

    /// Adds a query, and evicts the oldest one if there are too many.
    pub(crate) fn add(&self, question: Option<Query>) -> WaitingQuery {
        let mut all = self.by_arrival.lock().unwrap_or_else(PoisonError::into_inner);
        let number = all.last_key_value().map_or(0, |(last, _)| last + 1);
        let evicted = CancellationToken::new();
        all.insert(number, Entry { question, evicted: evicted.clone() });
        if all.len() > self.len_max
            && let Some((_, oldest)) = all.pop_first()
        {
            oldest.evicted.cancel();
        }
        WaitingQuery { all: self.clone(), number, evicted }
    }
}

impl WaitingQuery {
    /// How many older queries wait with the same question.
    pub(crate) fn count_duplicates(&self) -> usize {
        let all = self.all.by_arrival.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(own) = all.get(&self.number) else { return 0 };
        all.range(..self.number).filter(|(_, older)| older.question == own.question).count()
    }
}

impl Drop for WaitingQuery {
    fn drop(&mut self) {
        let mut all = self.all.by_arrival.lock().unwrap_or_else(PoisonError::into_inner);
        // Another query may have the number of an evicted one.
        if !self.evicted.is_cancelled() {
            all.remove(&self.number);
        }
    }
}
