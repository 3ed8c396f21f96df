//! Reads and writes the ledger. It is one Config, which changes only when a finding starts, ends or is announced.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use model::Resource;
use model::kinds::config::Record;
use store::{CommitError, State, Store, Txn};

use crate::ledger::Ledger;

const LEDGER: Record<Ledger> = Record::fixed("kuma-findings");
/// Without a quorum, a notification must not wait for the store.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads the stored ledger, and parses each version once. Clones share the result.
#[derive(Clone, Default)]
pub struct LedgerReader(Arc<Mutex<Option<ParsedLedger>>>);

struct ParsedLedger {
    record: Arc<Resource>,
    ledger: Arc<Ledger>,
}

impl LedgerReader {
    /// A ledger that is missing or unreadable is empty.
    pub fn read(&self, state: &State) -> Arc<Ledger> {
        let Some(record) = state.get(&LEDGER.key()) else { return Arc::default() };
        let mut parsed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        parsed.take_if(|known| !Arc::ptr_eq(&known.record, record));
        let parse = || ParsedLedger { record: Arc::clone(record), ledger: Arc::new(decode(record)) };
        Arc::clone(&parsed.get_or_insert_with(parse).ledger)
    }
}

fn decode(record: &Resource) -> Ledger {
    let decoded = LEDGER.try_decode(&record.spec).unwrap_or_else(|error| {
        tracing::warn!(%error, "the stored findings are unreadable, so their history begins anew");
        None
    });
    decoded.unwrap_or_default()
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SaveError {
    #[error(transparent)]
    Commit(#[from] CommitError),
    #[error(transparent)]
    Encode(#[from] serde_json::Error),
    #[error("the store did not answer within {WRITE_TIMEOUT:?}")]
    Timeout,
}

/// The ledger of one replica, with the changes that it could not store yet.
#[derive(Default)]
pub(crate) struct WorkingLedger {
    reader: LedgerReader,
    /// The stored version on which `current` is based.
    pub(crate) base: Arc<Ledger>,
    pub(crate) current: Ledger,
}

impl WorkingLedger {
    /// Takes over what other replicas have stored.
    pub(crate) fn refresh(&mut self, state: &State) {
        let stored = self.reader.read(state);
        if stored != self.base {
            let has_changes = self.current != *self.base;
            self.current = if has_changes { self.current.rebase(&self.base, &stored) } else { Ledger::clone(&stored) };
            self.base = stored;
        }
    }

    /// Stores its changes, if it has any. After an error it keeps them for the next call.
    pub(crate) async fn save(&mut self, store: &dyn Store) -> Result<(), SaveError> {
        let state = store.snapshot();
        self.refresh(&state);
        if self.current == *self.base {
            return Ok(());
        }
        self.current.shrink();
        let write = store.commit(Txn::new().require_as_in(&state, LEDGER.key()).put_record(&LEDGER, &self.current)?);
        tokio::time::timeout(WRITE_TIMEOUT, write).await.map_err(|_| SaveError::Timeout)??;
        self.base = self.reader.read(&store.snapshot());
        self.current = Ledger::clone(&self.base);
        Ok(())
    }
}
