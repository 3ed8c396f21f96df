//! What the store and its task exchange.

use std::error::Error;
use std::sync::Arc;

use model::Timestamp;
use store::{CommitError, Committed, Feed, Leadership, Observation, ReadError, Snapshot, State, Txn};
use tokio::sync::{oneshot, watch};

use crate::error::PostgresError;
use crate::mirror::RowFaults;

/// Returns the changes that the data of another program needs before it is served, or why it must not be served. It is called
/// each time that such a program has written to the database. The resources that it wrote last have the version 0.
pub type AdoptionStep = Arc<dyn Fn(&State) -> Result<Vec<Observation>, Box<dyn Error>> + Send + Sync>;

/// What the task publishes.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) feed: Feed,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) health: watch::Sender<Health>,
}

#[derive(Debug, Default)]
pub(crate) struct Health {
    pub(crate) link: Link,
    pub(crate) faults: RowFaults,
    /// When this replica last found that committed writes are missing.
    pub(crate) lost_writes: Option<Timestamp>,
}

/// Whether the database can be used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Link {
    /// No recent answer. Requests wait.
    #[default]
    Waiting,
    Up,
    /// Requests fail at once.
    Down(PostgresError),
}

#[derive(Debug)]
pub(crate) enum Request {
    Write(Write),
    Read(oneshot::Sender<Result<Snapshot, ReadError>>),
}

#[derive(Debug)]
pub(crate) struct Write {
    pub(crate) txn: Txn,
    /// The size of `txn`.
    pub(crate) bytes: usize,
    pub(crate) reply: oneshot::Sender<Result<Committed, CommitError>>,
}

impl Request {
    /// Answers a request that was not sent to the database.
    pub(crate) fn fail(self, error: &PostgresError) {
        let why = error.summary();
        match self {
            Self::Write(write) => write.reply.send(Err(CommitError::Unavailable(why))).ok(),
            Self::Read(reply) => reply.send(Err(ReadError::Unavailable(why))).ok(),
        };
    }
}

impl Shared {
    pub(crate) fn new() -> Self {
        let leadership = watch::Sender::new(Leadership { term: 0, leads: false });
        Self { feed: Feed::new(State::new()), leadership, health: watch::Sender::default() }
    }

    pub(crate) fn set_leadership(&self, new: Leadership) {
        if self.leadership.send_if_modified(|current| std::mem::replace(current, new) != new) {
            tracing::info!(term = new.term, leads = new.leads, "leadership has changed");
        }
    }

    pub(crate) fn step_down(&self) {
        let term = self.leadership.borrow().term;
        self.set_leadership(Leadership { term, leads: false });
    }
}
