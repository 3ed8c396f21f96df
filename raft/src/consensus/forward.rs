//! Sends writes and consistent reads to the leader.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{CheckIsLeaderError, RaftError};
use store::{ChangeBatch, CommitError, Committed, Event, Feed, KindFilter, ReadError, Revision, Snapshot, Store, Txn};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::RaftStore;
use crate::consensus::proposer::TXN_BYTES_MAX;
use crate::errors::ProposeError;
use crate::format::raft_types::ReplicaId;
use crate::format::record;
use crate::rpc::client::CallError;
use crate::rpc::message::{Reply, Request};
use crate::status::Contact;

/// Pause before a retry when the leader was not reached.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// A write waits for a leader at least this long, so that a client that retries at once does not spin.
const WAIT_MIN: Duration = Duration::from_millis(100);

/// How long to keep waiting for the response to a forwarded write after the leader has been lost.
const LAST_ANSWER_WAIT: Duration = Duration::from_millis(500);

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The deadlines of one request.
#[derive(Clone, Copy)]
struct Deadlines {
    start: Instant,
    /// The deadline for finding a leader and sending the request to it.
    send_by: Instant,
    /// The deadline for the response.
    respond_by: Instant,
}

impl RaftStore {
    fn leader_wait(&self) -> Duration {
        self.inner().election_timeouts.leader_wait()
    }

    fn deadlines(&self) -> Deadlines {
        let start = Instant::now();
        let send_by = start + self.leader_wait();
        let respond_by = start + self.group().timeout;
        Deadlines { start, send_by, respond_by }
    }

    /// Waits until there is a leader or this replica stops. Returns `false` if neither happens before `deadline`, or if the
    /// group has already been without a leader for longer than `leader_wait`.
    pub(crate) async fn leader_known(&self, deadline: Instant) -> bool {
        let mut metrics = self.raft().metrics();
        let stops = async { drop(metrics.wait_for(|now| now.running_state.is_err()).await) };
        let mut contact = self.group().contact.clone();
        wait_for_leader(&mut contact, stops, self.leader_wait(), deadline).await
    }

    /// Resolves when this replica no longer regards `leader` as the leader.
    async fn leader_lost(&self, leader: ReplicaId) {
        let mut contact = self.group().contact.clone();
        drop(contact.wait_for(|now| now.leader != Some(leader)).await);
    }

    /// Commits a transaction: proposes it locally if this replica is the leader, and otherwise forwards it to the leader.
    pub(crate) async fn write(&self, txn: Txn) -> Result<Committed, CommitError> {
        let deadlines = self.deadlines();
        let bytes: bytes::Bytes = record::encode_txn(&txn, &self.credentials().keys())
            .map_err(|e| CommitError::Refused(e.to_string()))?
            .into();
        if bytes.len() > TXN_BYTES_MAX {
            let size = bytes.len();
            return Err(CommitError::Refused(format!("transaction has {size} bytes, the limit is {TXN_BYTES_MAX}")));
        }
        let txn = Arc::new(txn);
        while Instant::now() < deadlines.send_by && self.leader_known(deadlines.send_by).await {
            match self.group().leader() {
                Some((id, address)) if id != self.id() => {
                    if let Some(result) = self.forward(id, &address, &bytes, deadlines.respond_by).await {
                        return result;
                    }
                }
                _ => match self.propose(bytes.clone(), Some(Arc::clone(&txn))).await {
                    Ok(outcome) => {
                        let batch = outcome?;
                        self.log_author(txn.author.as_deref(), batch.revision);
                        return Ok(Committed { revision: batch.revision, batch });
                    }
                    Err(ProposeError::NotLeader(_)) => {}
                    Err(error) => return Err(error.commit_error(deadlines.start.elapsed())),
                },
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        Err(CommitError::NoLeader { waited_ms: millis(deadlines.start.elapsed()) })
    }

    /// Sends a transaction to the leader. `None` means that the transaction was definitely not committed, so the caller may
    /// retry.
    async fn forward(
        &self,
        leader: ReplicaId,
        address: &str,
        bytes: &[u8],
        deadline: Instant,
    ) -> Option<Result<Committed, CommitError>> {
        let request = Request::Commit(bytes.to_vec().into());
        let left = deadline.saturating_duration_since(Instant::now());
        let abandoned = async {
            self.leader_lost(leader).await;
            tokio::time::sleep(LAST_ANSWER_WAIT + self.inner().election_timeouts.round_trip()).await;
        };
        match run_until(self.group().call(address, &request, left), abandoned).await {
            Some(Ok(Reply::Committed(revision))) => {
                Some(Ok(wait_until_applied(&self.inner().feed, Revision(revision), self.leader_wait()).await))
            }
            Some(Ok(Reply::NotLeader(_))) => None,
            Some(Ok(other)) => Some(Err(other.commit_error())),
            Some(Err(CallError::Lost(error))) => {
                tracing::warn!(%error, "lost the leader after sending it a transaction, the outcome is unknown");
                Some(Err(CommitError::Unknown))
            }
            // All other errors mean that the call was not executed.
            Some(Err(_)) => None,
            None => Some(Err(CommitError::Unknown)),
        }
    }

    /// Returns a state that includes every write that was acknowledged before this call.
    pub(crate) async fn read(&self) -> Result<Snapshot, ReadError> {
        let deadlines = self.deadlines();
        while Instant::now() < deadlines.send_by && self.leader_known(deadlines.send_by).await {
            match timeout_at(deadlines.send_by, self.read_index(deadlines.send_by)).await {
                Ok(Ok(Some(index))) => {
                    let mut metrics = self.raft().metrics();
                    let applied = metrics
                        .wait_for(|m| m.last_applied.map_or(0, |id| id.index) >= index || m.running_state.is_err());
                    let stopped = match timeout_at(deadlines.respond_by, applied).await {
                        Ok(Ok(now)) => now.running_state.is_err(),
                        Ok(Err(_)) => true,
                        Err(_) => break,
                    };
                    return if stopped {
                        Err(ReadError::Stopped(self.group().stop_reason()))
                    } else {
                        Ok(self.snapshot())
                    };
                }
                Ok(Ok(None)) => tokio::time::sleep(RETRY_PAUSE).await,
                Ok(Err(error)) => return Err(error),
                Err(_) => break,
            }
        }
        Err(ReadError::NoLeader { waited_ms: millis(deadlines.start.elapsed()) })
    }

    /// The log index that this replica must apply before it serves a read; `None` means that the caller should retry.
    async fn read_index(&self, deadline: Instant) -> Result<Option<u64>, ReadError> {
        let left = deadline.saturating_duration_since(Instant::now());
        match self.group().leader() {
            Some((id, _)) if id == self.id() => match self.raft().get_read_log_id().await {
                Ok((read, _)) => Ok(Some(read.map_or(0, |id| id.index))),
                Err(RaftError::Fatal(fatal)) => Err(ReadError::Stopped(fatal.to_string())),
                Err(RaftError::APIError(
                    CheckIsLeaderError::ForwardToLeader(_) | CheckIsLeaderError::QuorumNotEnough(_),
                )) => Ok(None),
            },
            Some((id, address)) => {
                match run_until(self.group().call(&address, &Request::ReadIndex, left), self.leader_lost(id)).await {
                    Some(Ok(Reply::ReadIndex(index))) => Ok(Some(index.unwrap_or(0))),
                    Some(_) | None => Ok(None),
                }
            }
            None => Ok(None),
        }
    }
}

/// Waits until there is a leader or the future `stops` resolves. Gives up and returns `false` once the group has been
/// leaderless for `timeout`, but waits at least [`WAIT_MIN`]. Never waits beyond `deadline`.
async fn wait_for_leader(
    contact: &mut watch::Receiver<Contact>,
    stops: impl Future<Output = ()>,
    timeout: Duration,
    deadline: Instant,
) -> bool {
    let end = (contact.borrow_and_update().since + timeout).max(Instant::now() + WAIT_MIN);
    let found = async {
        tokio::select! {
            _ = contact.wait_for(|now| now.leader.is_some()) => {}
            () = stops => {}
        }
    };
    timeout_at(deadline.min(end), found).await.is_ok()
}

/// Waits until this replica has applied a committed transaction, so that the client can read its own write here. The
/// list of changes in the result is empty if `timeout` expires, or if the transaction arrived as part of a snapshot.
async fn wait_until_applied(feed: &Feed, revision: Revision, timeout: Duration) -> Committed {
    let mut watch = feed.watch(Some(Revision(revision.0 - 1)), KindFilter::All);
    let arrives = async {
        loop {
            match watch.next().await {
                Some(Event::Batch(batch)) if batch.revision == revision => return Some(batch),
                Some(Event::Snapshot(state)) if state.revision() >= revision => return None,
                Some(_) => {}
                None => return None,
            }
        }
    };
    let batch = tokio::time::timeout(timeout, arrives).await.unwrap_or_else(|_| {
        tracing::warn!(%revision, "a write was committed, but this replica has not applied it yet");
        None
    });
    let unseen = || Arc::new(ChangeBatch { revision, at: clock::now(), changes: Vec::new() });
    Committed { revision, batch: batch.unwrap_or_else(unseen) }
}

/// Runs `work`, but cancels it and returns `None` if `other` resolves first.
async fn run_until<T>(work: impl Future<Output = T>, other: impl Future<Output = ()>) -> Option<T> {
    tokio::select! {
        done = work => Some(done),
        () = other => None,
    }
}

#[cfg(test)]
mod tests {
    use model::{Key, Labels, Spec, Timestamp, registry};
    use store::State;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(2);

    /// Calls `wait_for_leader`, and returns its result and the elapsed virtual time. `alone` is how long the group has been
    /// leaderless before the call. `comes` is the delay from the call until a leader is elected; `None` means never.
    async fn waited(alone: Duration, comes: Option<Duration>, deadline: Duration) -> (bool, Duration) {
        let (sender, mut contact) = watch::channel(Contact::none());
        tokio::time::advance(alone).await;
        let start = Instant::now();
        let elected = async {
            match comes {
                Some(comes) => tokio::time::sleep(comes).await,
                None => std::future::pending().await,
            }
            sender.send_modify(|known| known.leader = Some(1));
            std::future::pending::<()>().await;
        };
        let stops = std::future::pending();
        tokio::select! {
            found = wait_for_leader(&mut contact, stops, TIMEOUT, start + deadline) => (found, start.elapsed()),
            () = elected => unreachable!("it waits for ever"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_long_time_without_leader_a_write_fails_quickly() {
        let none = Duration::ZERO;
        let second = Duration::from_secs(1);
        let long = Duration::from_secs(60);
        assert_eq!(waited(none, None, long).await, (false, TIMEOUT));
        assert_eq!(waited(second, None, long).await, (false, TIMEOUT - second), "it has waited before");
        assert_eq!(waited(TIMEOUT, None, long).await, (false, WAIT_MIN));
        assert_eq!(waited(long, None, long).await, (false, WAIT_MIN));
        // A leader that is elected in time is found.
        assert_eq!(waited(none, Some(second), long).await, (true, second));
        assert_eq!(waited(long, Some(WAIT_MIN / 2), long).await, (true, WAIT_MIN / 2));
        assert_eq!(waited(long, Some(second), long).await, (false, WAIT_MIN));
        assert_eq!(waited(none, None, second).await, (false, second), "nobody waits beyond his own limit");
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_for_a_leader_ends_when_the_replica_stops() {
        let (_sender, mut contact) = watch::channel(Contact::none());
        let start = Instant::now();
        assert!(wait_for_leader(&mut contact, async {}, TIMEOUT, start + TIMEOUT).await);
        assert_eq!(start.elapsed(), Duration::ZERO);
    }

    fn written(state: &mut State, name: &str) -> Revision {
        let spec = Spec::from_typed(serde_json::json!({ "config": name })).unwrap();
        let txn = Txn::new().put(Key::global(registry::CONFIG, name), Labels::new(), spec);
        state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap().revision
    }

    #[tokio::test(start_paused = true)]
    async fn a_committed_write_is_acknowledged_even_if_it_is_not_applied_here() {
        let mut state = State::new();
        let first = written(&mut state, "a");
        let feed = Feed::new(state.clone());
        let here = wait_until_applied(&feed, first, TIMEOUT).await;
        assert_eq!((here.revision, here.batch.changes.len()), (first, 1));
        let start = Instant::now();
        let second = written(&mut state, "b");
        let arrives = async {
            tokio::time::sleep(TIMEOUT / 2).await;
            feed.publish(state.clone());
        };
        let (later, ()) = tokio::join!(wait_until_applied(&feed, second, TIMEOUT), arrives);
        assert_eq!((later.revision, later.batch.changes.len(), start.elapsed()), (second, 1, TIMEOUT / 2));
        let third = written(&mut state, "c");
        let never = wait_until_applied(&feed, third, TIMEOUT).await;
        assert_eq!((never.revision, never.batch.changes.len()), (third, 0));
        assert!(feed.snapshot().revision() < third);
    }
}
