//! The [`Store`] on PostgreSQL.

use std::sync::Arc;

use async_trait::async_trait;
use model::{Fault, Key, Labels, Spec, Timestamp};
use store::{
    CommitError, Committed, KindFilter, Leadership, Op, ReadError, Revision, Snapshot, StatusChange, Store, Txn, Watch,
};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use crate::connection::no_answer;
use crate::error::PostgresError;
use crate::row::{MESH_LEN_MAX, NAME_LEN_MAX};
use crate::settings::PostgresSettings;
use crate::shared::{AdoptionStep, Link, Request, Shared, Write};
use crate::worker::{SILENCE_MAX, Worker};

/// Further callers wait for a place in the queue.
const QUEUE_LEN_MAX: usize = 1024;
/// A larger transaction is refused, as with Raft: it would hold the lock for too long.
const TXN_BYTES_MAX: usize = 8 << 20;
const CLOSED: &str = "the connection to PostgreSQL was closed";

/// One replica of a store on PostgreSQL. Dropping it without [`PostgresStore::close`] is like a crash.
#[derive(Debug)]
pub struct PostgresStore {
    shared: Arc<Shared>,
    requests: mpsc::Sender<Request>,
    stop: CancellationToken,
    tasks: TaskTracker,
    _worker: AbortOnDropHandle<()>,
}

impl PostgresStore {
    /// Reads the database. It waits while the server is unavailable, or Kuma runs on it. `host` names this replica in messages.
    ///
    /// # Errors
    /// [`PostgresError::Setup`] if waiting does not help.
    pub async fn open(settings: PostgresSettings, host: &str, adopt: AdoptionStep) -> Result<Self, PostgresError> {
        let shared = Arc::new(Shared::new());
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let (requests, received) = mpsc::channel(QUEUE_LEN_MAX);
        let own = format!("{host}-{:08x}", uuid::Uuid::new_v4().as_fields().0);
        let worker = Worker { settings, shared: Arc::clone(&shared), own, adopt, stop: stop.clone() };
        let worker = AbortOnDropHandle::new(tasks.spawn(background::named("PostgreSQL store", worker.run(received))));
        tasks.close();
        let mut health = shared.health.subscribe();
        let is_final = |link: &Link| {
            matches!(link, Link::Up | Link::Down(PostgresError::Setup(_) | PostgresError::InvalidData(_)))
        };
        let link = tokio::select! {
            Ok(health) = health.wait_for(|health| is_final(&health.link)) => health.link.clone(),
            () = tasks.wait() => Link::Down(PostgresError::Setup(CLOSED.to_owned())),
        };
        match link {
            Link::Down(error) => Err(error),
            Link::Up | Link::Waiting => Ok(Self { shared, requests, stop, tasks, _worker: worker }),
        }
    }

    /// Why this replica gets no changes; `None` while it does. Anonymous clients may read it.
    pub fn outage(&self) -> Option<String> {
        match &self.shared.health.borrow().link {
            Link::Up => None,
            Link::Waiting => Some(no_answer(SILENCE_MAX).summary()),
            Link::Down(error) => Some(error.summary()),
        }
    }

    /// When this replica last found that the database has returned to an older state.
    pub fn lost_writes(&self) -> Option<Timestamp> {
        self.shared.health.borrow().lost_writes
    }

    /// Waits until the store has stopped for good, and returns the reason. An outage does not stop it.
    pub async fn failed(&self) -> String {
        self.tasks.wait().await;
        CLOSED.to_owned()
    }

    /// Releases the lease, and disconnects.
    pub async fn close(&self) {
        self.stop.cancel();
        self.tasks.wait().await;
    }

    async fn send(&self, request: Request) {
        let link = self.shared.health.borrow().link.clone();
        match link {
            Link::Down(error) => request.fail(&error),
            Link::Up | Link::Waiting => drop(self.requests.send(request).await),
        }
    }
}

#[async_trait]
impl Store for PostgresStore {
    fn snapshot(&self) -> Snapshot {
        self.shared.feed.snapshot()
    }

    async fn consistent(&self) -> Result<Snapshot, ReadError> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Read(reply)).await;
        answer.await.map_err(|_| ReadError::Stopped(CLOSED.to_owned()))?
    }

    async fn commit(&self, txn: Txn) -> Result<Committed, CommitError> {
        store::in_commit_span(async {
            let bytes = checked_size(&txn).map_err(|error| CommitError::Refused(error.to_string()))?;
            let (reply, answer) = oneshot::channel();
            self.send(Request::Write(Write { txn, bytes, reply })).await;
            answer.await.map_err(|_| CommitError::Stopped(CLOSED.to_owned()))?
        })
        .await
    }

    fn watch(&self, from: Option<Revision>, filter: KindFilter) -> Watch {
        self.shared.feed.watch(from, filter)
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.shared.leadership.subscribe()
    }

    fn ignored(&self) -> Vec<Fault> {
        self.shared.health.borrow().faults.unapplied(&self.snapshot())
    }
}

/// Why a transaction does not fit into Kuma's table.
#[derive(Debug, thiserror::Error)]
enum SizeError {
    #[error("{key}: {field}: Kuma's schema for PostgreSQL allows at most {max} characters")]
    Name { key: Key, field: &'static str, max: usize },
    #[error("expected at most {TXN_BYTES_MAX} bytes, got {bytes}")]
    Transaction { bytes: usize },
}

/// The size of a transaction in bytes.
fn checked_size(txn: &Txn) -> Result<usize, SizeError> {
    let labels_len = |labels: &Labels| labels.iter().map(|(label, value)| label.len() + value.len()).sum::<usize>();
    let spec_len = |spec: &Spec| spec.json().len();
    let mut bytes = 0;
    for op in &txn.ops {
        let key = op.key();
        bytes += key.mesh.len() + key.name.len();
        match op {
            Op::Put(put) => {
                for (field, text, max) in [("name", &key.name, NAME_LEN_MAX), ("mesh", &key.mesh, MESH_LEN_MAX)] {
                    if text.chars().count() > max {
                        return Err(SizeError::Name { key: key.clone(), field, max });
                    }
                }
                let status_len = if let StatusChange::Set(status) = &put.status { spec_len(status) } else { 0 };
                bytes += labels_len(&put.labels) + spec_len(&put.spec) + status_len;
            }
            Op::PutStatus { status, .. } => bytes += spec_len(status),
            Op::Delete(_) => {}
        }
    }
    if bytes > TXN_BYTES_MAX { Err(SizeError::Transaction { bytes }) } else { Ok(bytes) }
}
