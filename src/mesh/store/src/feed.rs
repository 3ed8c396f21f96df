//! The feed of changes and its readers.

use std::sync::Arc;

use model::Kind;
use tokio::sync::watch;

use crate::batch::{ChangeBatch, Revision};
use crate::state::{Snapshot, State};

/// What a reader of the feed receives.
#[derive(Clone, Debug)]
pub enum Event {
    /// A complete state. The reader must forget what it knew.
    Snapshot(Snapshot),
    /// The next transaction that passes the filter. Transactions in between did not change the reader's kinds.
    Batch(Arc<ChangeBatch>),
}

/// The kinds that a reader is interested in. Transactions without any of them are not delivered. Others are
/// delivered whole, so a reader must skip other kinds.
#[derive(Clone, Debug, Default)]
pub enum KindFilter {
    #[default]
    All,
    Only(Vec<Kind>),
}

impl KindFilter {
    fn admits(&self, batch: &ChangeBatch) -> bool {
        match self {
            Self::All => true,
            Self::Only(kinds) => batch.changes.iter().any(|c| kinds.contains(&c.key.kind)),
        }
    }
}

/// The writing end of the feed. A backend publishes each new state here.
#[derive(Debug)]
pub struct Feed {
    sender: watch::Sender<Snapshot>,
}

impl Feed {
    /// A feed that starts at `state`.
    pub fn new(state: State) -> Self {
        Self { sender: watch::Sender::new(Arc::new(state)) }
    }

    /// The newest published state.
    pub fn snapshot(&self) -> Snapshot {
        Arc::clone(&self.sender.borrow())
    }

    /// Publishes the next state and wakes readers.
    pub fn publish(&self, state: State) {
        self.sender.send_replace(Arc::new(state));
    }

    /// A reader of the changes after `from`. Without `from` it starts with a snapshot.
    pub fn watch(&self, from: Option<Revision>, filter: KindFilter) -> Watch {
        let mut receiver = self.sender.subscribe();
        receiver.mark_changed();
        Watch { receiver, cursor: from, filter, shows_effect: false, pending: Vec::new() }
    }
}

/// The reading end of the feed. It has no queue: it reads the history in the newest state. So a slow reader
/// costs nothing, and one that is too far behind gets a snapshot.
#[derive(Debug)]
pub struct Watch {
    receiver: watch::Receiver<Snapshot>,
    cursor: Option<Revision>,
    filter: KindFilter,
    shows_effect: bool,
    /// Batches that were read but not delivered yet, newest first.
    pending: Vec<Arc<ChangeBatch>>,
}

impl Watch {
    /// A reader of [`State::in_effect`], which lacks the changes of policies until their rollouts complete.
    #[must_use]
    pub fn in_effect(self) -> Self {
        Self { shows_effect: true, ..self }
    }

    /// The next event; `None` when the store has stopped. Cancel-safe.
    pub async fn next(&mut self) -> Option<Event> {
        loop {
            if let Some(batch) = self.pending.pop() {
                return Some(Event::Batch(batch));
            }
            self.receiver.changed().await.ok()?;
            let stored = Arc::clone(&self.receiver.borrow_and_update());
            let snapshot = if self.shows_effect { Arc::new(stored.in_effect()) } else { stored };
            let newest = snapshot.revision();
            let from = self.cursor.replace(newest);
            let Some(missed) = from.and_then(|from| self.missed(&snapshot, from)) else {
                return Some(Event::Snapshot(snapshot));
            };
            self.pending = missed;
        }
    }

    /// The batches after `from` that pass the filter, newest first.
    fn missed(&self, snapshot: &State, from: Revision) -> Option<Vec<Arc<ChangeBatch>>> {
        let mut batches: Vec<_> = snapshot.since(from)?.filter(|b| self.filter.admits(b)).cloned().collect();
        batches.reverse();
        Some(batches)
    }

    /// The feed as a stream.
    pub fn into_stream(self) -> impl futures::Stream<Item = Event> + Send {
        futures::stream::unfold(self, |mut watch| async move {
            let event = watch.next().await?;
            Some((event, watch))
        })
    }
}
