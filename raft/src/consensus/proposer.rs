//! Group commit: all waiting transactions become one log entry.
//!
//! openraft waits for one disk sync per entry, so fewer entries mean more transactions per second. While
//! one entry is written, the next transactions are collected.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::Timestamp;
use openraft::error::{ClientWriteError, RaftError};
use store::Txn;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::errors::ProposeError;
use crate::format::raft_types::{Command, Outcome, Raft, ReplicaId};
use crate::latency::Latency;
use crate::status::Contact;

/// Maximum number of transactions in one log entry.
const ENTRY_TXNS_MAX: usize = 256;

/// Maximum size of a log entry, unless a single transaction is larger.
const ENTRY_BYTES_MAX: usize = 1024 * 1024;

/// Maximum size of an encoded transaction. The size is limited because a log entry is sent as one message, and a follower
/// receives no heartbeats while that message is being transferred.
pub(crate) const TXN_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Maximum number of queued transactions. Further writers wait.
const QUEUE_MAX: usize = 1024;

/// A transaction in the queue.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) bytes: Bytes,
    /// The decoded transaction, if this replica has it, so that it need not be decoded again.
    pub(crate) typed: Option<Arc<Txn>>,
    pub(crate) reply: oneshot::Sender<Result<Outcome, ProposeError>>,
}

/// The clock that provides the timestamps of log entries.
pub(crate) type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// Writes transactions to the log.
pub(crate) struct Proposer {
    pub(crate) raft: Raft,
    /// The timeout for committing one log entry.
    pub(crate) timeout: Duration,
    pub(crate) latency: Latency,
    pub(crate) clock: Clock,
    pub(crate) contact: watch::Receiver<Contact>,
}

/// Starts the proposer task and returns its queue. The task ends when the last sender is dropped.
pub(crate) fn start(proposer: Proposer) -> mpsc::Sender<Proposal> {
    let (queue, proposals) = mpsc::channel(QUEUE_MAX);
    tokio::spawn(background::named("Raft proposer", run(proposer, proposals)));
    queue
}

async fn run(proposer: Proposer, mut proposals: mpsc::Receiver<Proposal>) {
    let mut waiting = Vec::new();
    while !waiting.is_empty() || proposals.recv_many(&mut waiting, ENTRY_TXNS_MAX).await > 0 {
        let rest = waiting.split_off(count_fitting(&waiting));
        let entry = std::mem::replace(&mut waiting, rest);
        let start = Instant::now();
        let (replies, result) = proposer.propose(entry).await;
        proposer.latency.record(start.elapsed());
        match result {
            Ok(outcomes) => {
                for (reply, outcome) in replies.into_iter().zip(outcomes) {
                    // The writer may have stopped waiting.
                    drop(reply.send(Ok(outcome)));
                }
            }
            Err(error) => {
                for reply in replies {
                    drop(reply.send(Err(error.clone())));
                }
            }
        }
    }
}

/// How many of the waiting transactions fit into one entry.
fn count_fitting(waiting: &[Proposal]) -> usize {
    let mut bytes = 0;
    let count = waiting
        .iter()
        .take_while(|proposal| {
            bytes += proposal.bytes.len();
            bytes <= ENTRY_BYTES_MAX
        })
        .count();
    count.max(1)
}

type Replies = Vec<oneshot::Sender<Result<Outcome, ProposeError>>>;

impl Proposer {
    async fn propose(&self, entry: Vec<Proposal>) -> (Replies, Result<Vec<Outcome>, ProposeError>) {
        let mut replies = Vec::with_capacity(entry.len());
        let mut txns = Vec::with_capacity(entry.len());
        let mut typed = Some(Vec::with_capacity(entry.len()));
        for proposal in entry {
            replies.push(proposal.reply);
            txns.push(proposal.bytes);
            match (&mut typed, proposal.typed) {
                (Some(typed), Some(txn)) => typed.push(txn),
                _ => typed = None,
            }
        }
        if self.contact.borrow().lost_quorum {
            return (replies, Err(ProposeError::NotLeader(None)));
        }
        let command = match Command::commit((self.clock)(), txns, typed) {
            Ok(command) => command,
            Err(error) => return (replies, Err(ProposeError::TooLarge(error.to_string()))),
        };
        (replies, self.write(command).await)
    }

    async fn write(&self, command: Command) -> Result<Vec<Outcome>, ProposeError> {
        let mut contact = self.contact.clone();
        // This future resolves only when the leader loses its quorum. If the replica stops instead, the `contact` channel
        // closes and the future stays pending, because `client_write` already reports the stop as an error.
        let quorum_loss = async {
            if contact.wait_for(|now| now.lost_quorum).await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            written = tokio::time::timeout(self.timeout, self.raft.client_write(command)) => match written {
                Ok(Ok(response)) => Ok(response.data.outcomes),
                Ok(Err(error)) => Err(propose_error(error)),
                // The entry may still be committed.
                Err(_) => Err(ProposeError::Unknown),
            },
            () = quorum_loss => Err(ProposeError::Unknown),
        }
    }
}

fn propose_error(
    error: RaftError<ReplicaId, ClientWriteError<ReplicaId, crate::format::raft_types::Replica>>,
) -> ProposeError {
    match error {
        // openraft returns `ForwardToLeader` either before it appends the entry, or after it has truncated the entry from
        // the log. In both cases the entry is not committed.
        RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => ProposeError::NotLeader(to.leader_id),
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => ProposeError::Stopped(error.to_string()),
        RaftError::Fatal(fatal) => ProposeError::Stopped(fatal.to_string()),
    }
}
